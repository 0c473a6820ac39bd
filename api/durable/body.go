package durable

import (
	"bytes"
	"cmp"
	"errors"
	"strings"
	"unicode/utf8"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// IsJSON reports whether streams of this content type hold messages rather than bytes.
func IsJSON(contentType string) bool { return engine.SameMediaType(contentType, engine.JSONType) }

// isText reports whether events can carry such a stream as it is.
func isText(contentType string) bool {
	return IsJSON(contentType) || (len(contentType) > 5 && strings.EqualFold(contentType[:5], "text/"))
}

// CheckJSON refuses a body that would corrupt the array that readers get.
func CheckJSON(body []byte) error {
	const enclosing = 8 // levels that answers put around a message
	var s jsonscan.Scanner
	end := s.SkipInside(body, jsonscan.SkipSpace(body, 0), enclosing)
	if jsonscan.SkipSpace(body, end) != len(body) || !utf8.Valid(body) {
		return wire.ErrStreamBody.With("the stream is application/json, but the body is not a single JSON value: %v",
			cmp.Or(jsonscan.Explain(body), errors.New("it is not UTF-8, or is nested too deep")))
	}
	return nil
}

// Messages returns the stored form of valid JSON: its messages, separated by commas. An array's elements are its
// messages.
func Messages(body []byte) []byte {
	if body = bytes.TrimSpace(body); body[0] == '[' {
		return bytes.TrimSpace(body[1 : len(body)-1])
	}
	return body
}

// Cut returns the first n bytes of an append, or n messages if it is JSON, and whether it has that many. 0 means all.
func Cut(data []byte, json bool, n uint64) (prefix []byte, ok bool) {
	switch {
	case n == 0:
		return data, true
	case !json:
		return data[:min(n, uint64(len(data)))], n <= uint64(len(data))
	}
	var s jsonscan.Scanner
	for at := 0; at < len(data); at = jsonscan.SkipSpace(data, at) + 1 { // past the comma
		if at = s.Skip(data, jsonscan.SkipSpace(data, at)); at < 0 {
			break
		}
		n--
		if n == 0 {
			return data[:at], true
		}
	}
	return data, false
}

// Body assembles appends into a response body.
type Body struct {
	Appends int
	Out     []byte // so far
	limit   int
	json    bool
}

// NewBody starts a body in buf. It ends with the append that takes it to limit bytes.
func NewBody(buf []byte, contentType string, limit int) *Body {
	b := &Body{Out: buf[:0], limit: limit, json: IsJSON(contentType)}
	if b.json {
		b.Out = append(b.Out, '[')
	}
	return b
}

// Add is for broker.StreamPage.Read.
func (b *Body) Add(m *record.Record, cut uint64) (more bool) {
	if b.json && b.Appends > 0 {
		b.Out = append(b.Out, ',')
	}
	data, _ := Cut(m.Value, b.json, cut)
	b.Out = append(page.Grow(b.Out, len(data)), data...)
	b.Appends++
	return len(b.Out) < b.limit
}

// Finish returns the whole.
func (b *Body) Finish() []byte {
	if b.json {
		return append(b.Out, ']')
	}
	return b.Out
}

// AppendDataEvent renders a finished body as a server-sent event.
func AppendDataEvent(dst, body []byte, contentType string) []byte {
	dst = append(dst, "event: data\n"...)
	if !isText(contentType) {
		return append(page.AppendBase64(append(dst, "data:"...), body), "\n\n"...)
	}
	for { // a line break of any kind must begin a new data line, or the text could forge events
		end := bytes.IndexAny(body, "\r\n")
		dst = append(dst, "data:"...)
		if len(body) > 0 && body[0] == ' ' {
			dst = append(dst, ' ') // readers drop the first
		}
		if end < 0 {
			return append(append(dst, body...), "\n\n"...)
		}
		dst = append(append(dst, body[:end]...), '\n')
		if body = body[end:]; bytes.HasPrefix(body, []byte("\r\n")) {
			body = body[1:]
		}
		body = body[1:]
	}
}
