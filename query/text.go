package query

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"ayder/internal/jsonscan"
	"ayder/internal/textfile"
)

// contains looks for text in text, or for an element of an array.
func (m *matcher) contains(c *condition, v Value) bool {
	m.charge(len(v.text)) // a filter may look through a large message a thousand times
	switch {
	case m.stopped:
		return false
	case v.kind == String:
		return m.hasText(c, v.text) || (c.part != partField && m.unescape(v.text) && m.hasText(c, m.unescaped))
	case v.kind != JSON || v.text[0] != '[':
		return false
	}
	for item, i := m.scan.Element(v.text, 0); item != nil; item, i = m.scan.Element(v.text, i) {
		if (&condition{}).equal(m.inCaseOf(c, scalarValue(item)), &c.value) {
			return true
		}
	}
	return false
}

func (m *matcher) hasText(c *condition, text []byte) bool {
	wanted := &c.value.value
	return wanted.kind == String && bytes.Contains(m.inCaseOf(c, StringValue(text)).text, wanted.text)
}

// unescape reports whether a part of a message is JSON with escapes, and then leaves its text in m.unescaped. Each
// library escapes other characters, and whoever searches knows only what they stand for.
func (m *matcher) unescape(part []byte) bool {
	const schemaIDBytes = 5 // that Confluent's serializers put first, beginning with a zero
	if part = textfile.TrimBOM(part); len(part) > schemaIDBytes && part[0] == 0 {
		part = part[schemaIDBytes:]
	}
	if bytes.IndexByte(part, '\\') < 0 || !m.scan.Valid(part) {
		return false
	}
	m.unescaped = jsonscan.AppendText(m.unescaped[:0], part)
	return true
}

// inCaseOf returns v as c compares it. The result is valid until the next call.
func (m *matcher) inCaseOf(c *condition, v Value) Value {
	if !c.ignoreCase || v.kind != String || m.stopped {
		return v
	}
	m.charge(len(v.text))
	m.folded = appendFolded(m.folded[:0], v.text)
	return StringValue(m.folded)
}

func (c *condition) foldOperands() {
	fold := func(v *Value) {
		if v.kind == String {
			*v = StringValue(appendFolded(nil, v.text))
		}
	}
	fold(&c.value.value)
	for i := range c.items {
		fold(&c.items[i].value)
	}
}

// appendFolded appends text in upper case, in which a time is still one. Bytes that are not UTF-8 stay as they are.
func appendFolded(b, text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case size > 1:
			b = utf8.AppendRune(b, unicode.ToUpper(unicode.ToLower(r))) // some letters have two forms in a case
		case 'a' <= r && r <= 'z':
			b = append(b, text[0]-'a'+'A')
		default:
			b = append(b, text[0])
		}
		text = text[size:]
	}
	return b
}
