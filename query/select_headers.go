package query

import (
	"bytes"
	"slices"
	"strings"

	"ayder/internal/jsonscan"
)

// ReadsHeaders reports whether the statement needs the headers of messages.
func (s *Select) ReadsHeaders() bool {
	isHeader := func(e *Expr) bool {
		return e.Op == OpMeta && (e.Name == MetaHeaders || strings.HasPrefix(e.Name, MetaHeader))
	}
	for _, b := range s.Blocks() {
		exprs := slices.Concat(b.rowExprs(), b.sideExprs(0), b.sideExprs(1))
		if slices.ContainsFunc(exprs, func(e *Expr) bool { return e.reads(isHeader) }) {
			return true
		}
	}
	return false
}

// header is the value of one as a column. As with keys, what is no text is bytes.
func (m *Message) header(name string) Value {
	switch v := m.text(partHeader, []byte(name)); {
	case v.kind == Missing:
		return NullValue()
	case isBinary(v.text):
		return BytesValue(v.text)
	default:
		return v
	}
}

// appendHeaders appends an object with the first header of each name.
func appendHeaders(b []byte, headers []Header) []byte {
	b = append(b, '{')
	from := len(b)
	for i, h := range headers {
		if slices.ContainsFunc(headers[:i], func(o Header) bool { return bytes.EqualFold(o.Name, h.Name) }) {
			continue
		}
		if len(b) > from {
			b = append(b, ',')
		}
		b = append(jsonscan.AppendString(b, validUTF8(h.Name)), ':')
		if isBinary(h.Value) {
			b = BytesValue(h.Value).AppendJSON(b)
		} else {
			b = jsonscan.AppendString(b, h.Value)
		}
	}
	return append(b, '}')
}
