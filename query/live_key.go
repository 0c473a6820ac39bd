package query

import (
	"bytes"
	"cmp"
	"fmt"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// No two groups of a live table have the same key, and a key is what a user would look up:
//
//	no GROUP BY            all
//	one expression         17   oven   2026-03-10T08:00:00Z   null
//	several, or a window   {"shop":17,"sku":"tea","window_start":"2026-03-10T00:00:00Z"}
//
// Values of different types may be spelt alike, such as 17 and '17'. Either is common, and a mix is rare. So the first
// type that an expression has had gets the plain spelling. Any other is in quotes and followed by spaces, which readers
// of JSON pass over. The spellings are stored in topics, so they must not change.

// keyType is the number of those spaces, plus one. It is 0 for NULL.
type keyType = byte

const (
	textKey keyType = 1 + iota
	numberKey
	wallTimeKey
	otherKey // plus the Kind
)

// keyOfAll is that of the one row of a statement without GROUP BY.
const keyOfAll = "all"

func keyTypeOf(v *Value) keyType {
	switch {
	case v.kind <= Null:
		return 0
	case v.kind == String:
		return textKey
	case v.isNumber():
		return numberKey
	case v.kind == Time && v.variant == wallTime:
		return wallTimeKey
	}
	return otherKey + keyType(v.kind)
}

// appendKey appends the key of the row of a group, and of its window if p has one.
func (l *liveRows) appendKey(b []byte, p *Program, group []byte, startMs int64) []byte {
	values := codec.NewReader(group)
	switch {
	case p.Window == nil && len(p.Groups) == 0:
		return p.appendKeyOfAll(b)
	case p.Window == nil && len(p.Groups) == 1:
		return l.appendOnly(b, readValue(&values))
	}
	for i, g := range p.Groups {
		b = l.appendMember(append(append(b, ','), memberLabel(g.Name)...), i, readValue(&values))
	}
	if p.Window != nil {
		b = timeOfMs(startMs).AppendJSON(append(b, `,"window_start":`...))
	}
	b[0] = '{' // in place of the first comma
	return append(b, '}')
}

func (p *Program) appendKeyOfAll(b []byte) []byte {
	if e := p.column(MetaKey); e != nil {
		return appendAsText(b, &e.Value)
	}
	return append(b, keyOfAll...)
}

// isUsual reports whether a type is the first that an expression of GROUP BY has had.
func (l *liveRows) isUsual(i int, t keyType) bool {
	l.types[i] = cmp.Or(l.types[i], t)
	return l.types[i] == t
}

func (l *liveRows) appendOnly(b []byte, v Value) []byte {
	t := keyTypeOf(&v)
	if t == 0 {
		return append(b, "null"...)
	}
	if v.kind == JSON { // with the bytes that are no UTF-8
		b = append(b, v.text...)
	} else {
		b = v.appendText(b)
	}
	if l.isUsual(0, t) && (v.kind == JSON || (len(b) > 0 && string(b) != "null" && !mayBeStructured(b))) {
		return b
	}
	return appendSpaces(jsonscan.AppendString(b[:0], bytes.Clone(b)), t-1)
}

// appendMember needs spaces only among the types that JSON has in quotes.
func (l *liveRows) appendMember(b []byte, i int, v Value) []byte {
	from := len(b)
	switch v.kind { // AppendJSON would replace the bytes that are no UTF-8
	case String:
		b = jsonscan.AppendString(b, v.text)
	case JSON:
		b = append(b, v.text...)
	default:
		b = v.AppendJSON(b)
	}
	if t := keyTypeOf(&v); b[from] == '"' && !l.isUsual(i, t) {
		return appendSpaces(b, t)
	}
	return b
}

func appendSpaces(b []byte, n byte) []byte { return fmt.Appendf(b, "%*s", int(n), "") }

// keysMeaning is what the keys depend on besides the values of the groups.
func (p *Program) keysMeaning() string {
	if p.Window == nil && len(p.Groups) == 0 {
		return string(p.appendKeyOfAll(nil))
	}
	var names []string
	for i := 0; i < len(p.Groups) && (p.Window != nil || len(p.Groups) > 1); i++ {
		names = append(names, p.Groups[i].Name)
	}
	return fmt.Sprintf("%q", names)
}
