package eval

import (
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"ayder/internal/headerjson"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
	"ayder/query"
	"ayder/query/schema"
)

// render rereads a match and adds it to the response, in the format that consumers get. It may have been deleted since.
func (s *search) render(c *searchCursor, offset uint64) error {
	p, m := s.page, &s.message
	p.reset()
	at := c.progress.between(offset, offset+1, true)
	if err := s.fill(p, at, 1, 1); err != nil || len(p.messages) == 0 {
		return err
	}
	p.get(0, m)
	b := s.out
	s.count++
	if s.count > 1 {
		b = append(b, ',')
	}
	b = fmt.Appendf(b, `{"offset":%d,`, offset)
	if s.pattern != nil || s.source.TopicField != "" {
		b = fmt.Appendf(b, `"topic":%q,`, at.name)
	}
	b = fmt.Appendf(b, `"partition":%d,"ts_ms":%d,"size":%d,`, at.stream.Partition, m.TimeMs, len(m.Value))
	shown := cutText(m.Value, *s.request.ValueBytes)
	b = append(appendBytes(b, "key", m.Key, m.HasKey), ',')
	b = appendBytes(b, "value", shown, !p.messages[0].null)
	b = appendHeaders(b, m.Headers)
	b, whole := s.appendDecoded(b, m.Value)
	if !whole || len(shown) < len(m.Value) {
		b = append(b, `,"cut":true`...)
	}
	s.out = append(b, '}')
	return nil
}

// appendDecoded adds the JSON that a value stands for, unless it is plain JSON or text. whole is false if that is too
// long. It is a string, so that a client which rounds large numbers does not have to parse it.
func (s *search) appendDecoded(b, value []byte) (_ []byte, whole bool) {
	if s.request.Decode == nil && !schema.HasHeader(value) {
		return b, true
	}
	text, err := s.matcher.Decode(value, min(*s.request.ValueBytes, s.outputMax))
	switch {
	case err != nil:
		reason := strings.ToValidUTF8(err.Error(), "\uFFFD")
		return appendBytes(append(b, ','), "decode_error", cutText([]byte(reason), searchReasonBytes), true), true
	case text == nil:
		return b, false
	}
	return jsonscan.AppendString(append(b, `,"decoded":`...), text), true
}

// cutText returns the first most bytes, or slightly fewer to avoid splitting a character.
func cutText(b []byte, most int) []byte {
	if len(b) <= most {
		return b
	}
	for n := most; n >= max(0, most-utf8.UTFMax+1); n-- {
		if utf8.RuneStart(b[n]) {
			return b[:n]
		}
	}
	return b[:most]
}

// appendBytes appends `"name":"text"`, `"name_b64":"…"` if the bytes are not UTF-8, or `"name":null`.
func appendBytes(b []byte, name string, v []byte, there bool) []byte {
	if there && !utf8.Valid(v) {
		name, v = name+"_b64", base64.StdEncoding.AppendEncode(nil, v)
	}
	b = append(jsonscan.AppendString(b, []byte(name)), ':')
	if !there {
		return append(b, "null"...)
	}
	return jsonscan.AppendString(b, v)
}

func appendHeaders(b []byte, headers []query.Header) []byte {
	if len(headers) == 0 {
		return b
	}
	var encoded []byte
	for _, h := range headers {
		encoded = record.AppendHeader(encoded, h.Name, h.Value)
	}
	return headerjson.Append(b, encoded)
}

// finish appends what the answer covers, and how many messages lie on either side of that.
func (s *search) finish(limit string) []byte {
	b := jsonscan.AppendUintMember(s.out, "count", uint64(s.count))
	if s.pattern == nil {
		b = jsonscan.AppendUintMember(b, "topic_id", uint64(s.Topic().ID()))
	} else {
		b = jsonscan.AppendUintMember(b, "topics", uint64(len(s.topics)))
	}
	var older, newer uint64
	b = s.appendOffsets(append(b, `,"from_offsets":`...), func(i int) uint64 {
		from, _ := s.covered(&s.cursors[i])
		older += from - s.cursors[i].floor
		return from
	})
	b = s.appendOffsets(append(b, `,"to_offsets":`...), func(i int) uint64 {
		_, to := s.covered(&s.cursors[i])
		newer += s.cursors[i].top - to
		return to
	})
	b = fmt.Appendf(b, `,"older":%d,"newer":%d,"scanned":%d`, older, newer, s.scanned)
	if s.unavailable > 0 {
		b = jsonscan.AppendUintMember(b, "unavailable", s.unavailable)
	}
	return appendTruncated(s.matcher.Fields.AppendMembers(b, ""), limit != "", limit)
}
