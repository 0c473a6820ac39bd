package durable

import (
	"bytes"
	"unicode/utf8"
)

// PendingText is the end of a text stream so far, if its meaning depends on the next append: the first bytes of a
// character, which events hold back, or a carriage return, whose line break they have sent. It follows from the
// stream's position alone, so a reader loses nothing by reconnecting.
type PendingText string

// PendingTextBytesMax is also the most appends that pending text can span.
const PendingTextBytesMax = utf8.UTFMax - 1

// HasPendingText reports whether events send such a stream as text that may be cut anywhere.
func HasPendingText(contentType string) bool { return isText(contentType) && !IsJSON(contentType) }

// After returns what is pending once data has been appended.
func (s PendingText) After(data []byte) PendingText {
	end := append([]byte(s), data[max(0, len(data)-PendingTextBytesMax):]...)
	for i := max(0, len(end)-PendingTextBytesMax); i < len(end); i++ {
		if !utf8.FullRune(end[i:]) || string(end[i:]) == "\r" {
			return PendingText(end[i:])
		}
	}
	return ""
}

func (s PendingText) held() []byte { return bytes.TrimPrefix([]byte(s), []byte("\r")) }

// NewBody starts the body of the event that follows s.
func (s PendingText) NewBody(buf []byte, contentType string, limit int) *Body {
	b := NewBody(buf, contentType, limit)
	b.Out = append(b.Out, s.held()...)
	return b
}

// AppendEvent renders what is complete of such a body, if anything, and returns what is pending then.
func (s PendingText) AppendEvent(dst, body []byte, contentType string) (_ []byte, next PendingText) {
	if HasPendingText(contentType) {
		next = next.After(body)
		if s == "\r" {
			body = bytes.TrimPrefix(body, []byte("\n"))
		}
		if body = bytes.TrimSuffix(body, next.held()); len(body) == 0 {
			return dst, next
		}
	}
	return AppendDataEvent(dst, body, contentType), next
}

// AppendRest renders what was held back of a stream that was closed inside a character, or is not UTF-8.
func (s PendingText) AppendRest(dst []byte, contentType string) []byte {
	if rest := s.held(); len(rest) > 0 {
		return AppendDataEvent(dst, rest, contentType)
	}
	return dst
}
