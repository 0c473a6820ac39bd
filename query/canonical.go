package query

import (
	"bytes"
	"cmp"
	"slices"

	"ayder/internal/jsonscan"
)

// canonicalDepthMax bounds the work: every level of objects copies what is inside. Deeper values keep their text.
const canonicalDepthMax = 32

// canonicalZerosMax bounds how much longer than its message a key gets: more zeros are written as an exponent.
const canonicalZerosMax = 20

// canonicalizer gives arrays and objects a canonical text, for use as group keys. It reuses its buffers, so that a
// message of a known group allocates nothing.
//
// The text has no spaces, members sorted by name (the last duplicate wins), and one spelling for each number and
// string.
type canonicalizer struct {
	scan    jsonscan.Scanner
	out     []byte
	spare   []byte
	members []memberSpan // of the objects that are open
}

// memberSpan is where `"name":value` is in out.
type memberSpan struct{ from, colon, to int }

// of is the canonical form of valid JSON text. It is valid until the next call.
func (c *canonicalizer) of(text []byte) []byte {
	c.out = c.out[:0]
	c.value(text, 0, 0)
	return c.out
}

// value writes the value at i, and returns where the next token is.
func (c *canonicalizer) value(b []byte, i, depth int) int {
	i = jsonscan.SkipSpace(b, i)
	switch {
	case b[i] == '[' && depth < canonicalDepthMax:
		return jsonscan.SkipSpace(b, c.array(b, i, depth+1))
	case b[i] == '{' && depth < canonicalDepthMax:
		return jsonscan.SkipSpace(b, c.object(b, i, depth+1))
	}
	end := c.scan.Skip(b, i)
	switch b[i] {
	case '"':
		c.spare = jsonscan.AppendText(c.spare[:0], b[i+1:end-1])
		c.out = jsonscan.AppendString(c.out, c.spare)
	case '[', '{', 't', 'f', 'n':
		c.out = appendText(c.out, b[i:end])
	default:
		c.number(b[i:end])
	}
	return jsonscan.SkipSpace(b, end)
}

// number goes by the digits alone: finding the float64 of one such as 1e-320 takes a hundred times as long.
func (c *canonicalizer) number(text []byte) {
	var buf digitBuffer
	if d := readDigits(buf[:0], text); max(d.point, -d.point) <= exponentMax {
		c.out = d.appendTo(c.out, len(d.text)+canonicalZerosMax)
	} else {
		c.out = NumberValue(text).AppendJSON(c.out)
	}
}

func (c *canonicalizer) array(b []byte, i, depth int) (end int) {
	c.out = append(c.out, '[')
	for i = jsonscan.SkipSpace(b, i+1); b[i] != ']'; {
		if i = c.value(b, i, depth); b[i] == ',' {
			c.out = append(c.out, ',')
			i++
		}
	}
	c.out = append(c.out, ']')
	return i + 1
}

func (c *canonicalizer) object(b []byte, i, depth int) (end int) {
	start, outer := len(c.out), len(c.members)
	for i = jsonscan.SkipSpace(b, i+1); b[i] != '}'; {
		from := len(c.out)
		i = c.value(b, i, depth)
		colon := len(c.out)
		c.out = append(c.out, ':')
		if i = c.value(b, i+1, depth); b[i] == ',' {
			i++
		}
		c.members = append(c.members, memberSpan{from, colon, len(c.out)})
	}
	byName := func(m, n memberSpan) int { return bytes.Compare(c.out[m.from:m.colon-1], c.out[n.from:n.colon-1]) }
	members := c.members[outer:]
	slices.SortFunc(members, func(m, n memberSpan) int { return cmp.Or(byName(m, n), n.from-m.from) })
	c.spare = append(c.spare[:0], '{')
	for k, m := range slices.CompactFunc(members, func(m, n memberSpan) bool { return byName(m, n) == 0 }) {
		if k > 0 {
			c.spare = append(c.spare, ',')
		}
		c.spare = append(c.spare, c.out[m.from:m.to]...)
	}
	c.out, c.members = append(append(c.out[:start], c.spare...), '}'), c.members[:outer]
	return i + 1
}
