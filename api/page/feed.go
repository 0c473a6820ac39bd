package page

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"ayder/broker"
	"ayder/internal/headerjson"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// allHeaders is the name by which a feed's client asks for every header.
const allHeaders = "_all"

// appendFeedEvent renders a message as an event.
func (pg *Page) appendFeedEvent(b []byte, m *record.Record) []byte {
	b = append(b, '{')
	if pg.Dialect == FeedV1 {
		b = append(b, pg.partitionText[1:]...)
	}
	b = append(b, `"data":`...)
	if pg.isObject(m.Value) {
		b = jsonscan.AppendOnOneLine(b, m.Value)
	} else {
		b = appendFeedString(b, m.Value)
	}
	if pg.Headers != nil {
		b = pg.appendWanted(b, m.Headers)
	}
	return append(b, '}')
}

// isObject reports whether v is a JSON object in UTF-8, which can be put into another JSON text as it is.
func (pg *Page) isObject(v []byte) bool {
	i := jsonscan.SkipSpace(v, 0)
	return i < len(v) && v[i] == '{' && pg.scan().Valid(v) && utf8.Valid(v)
}

// appendFeedString appends a message that is not a JSON object, as a string.
func appendFeedString(b, v []byte) []byte {
	if utf8.Valid(v) {
		return jsonscan.AppendString(b, v)
	}
	b = AppendBase64(append(b, '"'), v)
	return append(b, `","encoding":"base64"`...)
}

// appendWanted appends the headers that the client has asked for.
func (pg *Page) appendWanted(b, headers []byte) []byte {
	b = append(b, `,"headers":{`...)
	more := false
	for name, value, rest, ok := record.NextHeader(headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		if !pg.wants(name) {
			continue
		}
		if more {
			b = append(b, ',')
		}
		b, more = headerjson.AppendMember(b, name, value), true
	}
	return append(b, '}')
}

func (pg *Page) wants(header []byte) bool {
	for _, name := range pg.Headers {
		if string(name) == allHeaders || bytes.EqualFold(name, header) {
			return true
		}
	}
	return false
}

// AppendCheckpoint appends the line that tells a feed's client where it is.
func (s *Source) AppendCheckpoint(b []byte, offset uint64) []byte {
	b = append(b, '{')
	if s.Dialect == FeedV1 {
		b = append(strconv.AppendUint(append(b, `"partition":`...), uint64(s.Stream.Partition), 10), ',')
	}
	return append(AppendCursor(append(b, `"cursor":"`...), s.Stream, offset, s.History), "\"}\n"...)
}

// AppendCursor appends the cursor of an offset.
func AppendCursor(b []byte, s record.Stream, offset uint64, h broker.History) []byte {
	for _, n := range [...]uint64{uint64(s.Topic), uint64(s.Partition)} {
		b = append(strconv.AppendUint(b, n, 10), '-')
	}
	return h.AppendSuffix(strconv.AppendUint(b, offset, 10))
}
