package page

import (
	"strconv"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/headerjson"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// appendMessage renders a message as a JSON object, the same in pages and in streams.
func (pg *Page) appendMessage(b []byte, offset uint64, m *record.Record) []byte {
	b = append(b, `{"offset":`...)
	b = strconv.AppendUint(b, offset, 10)
	b = append(b, pg.partitionText...)
	between := pg.keyPrefix(m.HasKey)
	switch {
	case m.Null && pg.Base64:
		b, between = append(b, `"value_b64":null,"null":true`...), between[1:] // there is no quote to close
	case m.Null:
		b = append(b, `"value":null,"null":true`...) // so that it is a tombstone again as an envelope
	case pg.Base64:
		b = append(b, `"value_b64":"`...)
		b = AppendBase64(b, m.Value)
	default:
		b = AppendBytes(b, "value", m.Value, false)
	}
	b = append(b, between...)
	if m.HasKey {
		b = AppendBytes(b, "key", m.Key, pg.Base64)
	}
	b = append(b, pg.timeMember(m.TimeMs)...)
	return append(appendExtra(b, m), '}')
}

// appendExtra appends the members that most messages lack.
func appendExtra(b []byte, m *record.Record) []byte {
	if m.DeliverAtMs != 0 {
		b = jsonscan.AppendUintMember(b, "deliver_at_ms", m.DeliverAtMs)
	}
	if len(m.Headers) > 0 {
		b = headerjson.Append(b, m.Headers)
	}
	return b
}

// AppendDelivery renders a message that a queue group hands out: as in a page, with its id, attempt and receipt.
func AppendDelivery(b []byte, d *broker.Delivery, b64 bool) []byte {
	pg := Page{Source: Source{Style: Style{Base64: b64}, Stream: record.Stream{Partition: d.Partition}}}
	text := make([]byte, 0, 64)
	pg.partitionText = text[:0:32]
	pg.timeText = text[32:32]
	pg.timeMs = ^d.Message.TimeMs
	pg.namePartition()
	b = pg.appendMessage(b, d.Offset, d.Message)
	b = append(b[:len(b)-1], `,"id":"`...)
	b = d.Message.AppendID(b, record.Place{Name: d.Topic, Partition: d.Partition, Offset: d.Offset})
	b = jsonscan.AppendUintMember(append(b, '"'), "attempt", uint64(d.Attempt))
	return append(d.Receipt.AppendTo(append(b, `,"receipt":"`...)), '"', '}')
}

// keyPrefix is the text between the value and the key, or in place of the key. In base64 it includes the value's
// closing quote.
func (pg *Page) keyPrefix(hasKey bool) string {
	switch {
	case pg.Base64 && hasKey:
		return `",`
	case pg.Base64:
		return `","key_b64":null`
	case hasKey:
		return `,`
	}
	return `,"key":null`
}

// timeMember renders a message's time, once for all messages of the same millisecond: a page
// mostly holds few batches, and a batch has one time.
func (pg *Page) timeMember(timeMs uint64) []byte {
	if pg.timeText == nil || pg.timeMs != timeMs {
		pg.timeMs = timeMs
		pg.timeText = jsonscan.AppendUintMember(pg.timeText[:0], "ts_ms", timeMs)
	}
	return pg.timeText
}

// AppendBytes appends `"name":"text"`, or `"name_b64":"base64"` when asked to or when the bytes
// are not UTF-8, so that nothing is ever altered.
func AppendBytes(b []byte, name string, v []byte, b64 bool) []byte {
	b = append(b, '"')
	b = append(b, name...)
	if b64 || !utf8.Valid(v) {
		b = append(b, `_b64":"`...)
		b = AppendBase64(b, v)
		return append(b, '"')
	}
	b = append(b, '"', ':')
	return jsonscan.AppendString(b, v)
}

// pageEndBytes is the most that finishNative appends, apart from resets.
const pageEndBytes = len(`],"count":1000,"next_offset":18446744073709551615,"committed_offset":18446744073709551615,`+
	`"truncated":false,"history":""`+followerMember+"}\n") + broker.HistoryBytesMax

// Within reports whether a page whose messages are complete would also keep to another limit of bytes.
func (pg *Page) Within(bytes int) bool { return pg.Size()+pageEndBytes <= bytes }

// WithCount returns the messages, and the first of the members that follow them.
func (pg *Page) WithCount() []byte {
	opening := `],"count":`
	if pg.Form == Binary {
		opening = `{"count":`
	}
	return strconv.AppendInt(append(pg.Out, opening...), int64(pg.Count), 10)
}

// ContentType is that of a Native page. It is empty for JSON, which is the default.
func (pg *Page) ContentType() string {
	if pg.Form == Binary {
		return wire.PageType
	}
	return ""
}

// finishNative closes the page.
func (pg *Page) finishNative() []byte {
	b := jsonscan.AppendUintMember(pg.WithCount(), "next_offset", pg.Next)
	if pg.NoCommit {
		b = append(b, `,"committed_offset":null`...)
	} else {
		b = jsonscan.AppendUintMember(b, "committed_offset", pg.Committed)
	}
	if pg.Next < pg.End {
		b = append(b, `,"truncated":true`...)
	} else {
		b = append(b, `,"truncated":false`...)
	}
	b = wire.AppendResets(pg.History.AppendMember(b), pg.Resets)
	return append(AppendFollower(b, pg.Follower), '}')
}

const followerMember = `,"role":"follower"`

// AppendFollower warns that a response comes from a follower, which may be behind its leader.
func AppendFollower(b []byte, follower bool) []byte {
	if follower {
		b = append(b, followerMember...)
	}
	return b
}

// tagVersion changes whenever pages are rendered differently.
const tagVersion = 'd'

// Tag is the strong entity tag of a Native page that has messages. Within a log epoch the message at an offset never
// changes, so the request and a few numbers determine the page, except that its history may reach further. The tag of a
// page at the end changes when the partition grows, which lets a client ask "anything new?" for the price of a head.
func (pg *Page) Tag() string {
	b := append(make([]byte, 0, 96), '"', tagVersion)
	topic, partition := uint64(pg.Stream.Topic), uint64(pg.Stream.Partition)
	for _, n := range [...]uint64{topic, partition, pg.First, pg.Next, pg.Committed, uint64(pg.Count)} {
		b = append(strconv.AppendUint(b, n, 36), '.')
	}
	if !pg.History.IsZero() {
		epoch := pg.History.EpochID()
		b = append(append(b, epoch[:]...), '.')
	}
	if pg.Next < pg.End {
		b = append(b, 't')
	}
	if pg.NoCommit {
		b = append(b, 'n')
	}
	if pg.Follower {
		b = append(b, 'f')
	}
	if pg.Form == Binary {
		b = append(b, 'b')
	}
	if pg.Decodes.binaryExtra {
		b = append(b, 'x')
	}
	if pg.saved > 0 {
		b = strconv.AppendInt(b, int64(pg.saved), 10)
	}
	return string(append(b, '"'))
}
