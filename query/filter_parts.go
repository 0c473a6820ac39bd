package query

import (
	"bytes"
	"slices"
)

// part is what a condition tests: a field of the decoded value, or bytes of the message itself.
type part uint8

const (
	partField part = iota
	partKey
	partValue
	partHeader
)

var partNames = map[string]part{"key": partKey, "value": partValue}

// Header is a header of a message.
type Header struct{ Name, Value []byte }

// text is the part as a string, whatever its bytes are. Header names match in any case, and the first one counts.
func (m *Message) text(p part, header []byte) Value {
	switch {
	case p == partValue:
		return StringValue(m.Value)
	case p == partKey && m.HasKey:
		return StringValue(m.Key)
	case p == partHeader:
		for _, h := range m.Headers {
			if bytes.EqualFold(h.Name, header) {
				return StringValue(h.Value)
			}
		}
	}
	return Value{}
}

// subject finds what a condition looks at.
func (c *filterCompiler) subject(node *condition, from *Condition, path string) (err error) {
	switch {
	case from.Field != nil:
		node.place, err = c.fields.add(path+".field", *from.Field)
		node.isTime = node.place == c.tsField
		return err
	case from.Header != nil && (*from.Header == "" || len(*from.Header) > nameBytesMax):
		return badQuery(path+".header", "must be 1 to %d bytes", nameBytesMax)
	case from.Header != nil:
		node.part, node.header = partHeader, []byte(*from.Header)
		return nil
	}
	if node.part = partNames[*from.Part]; node.part == partField {
		return badQuery(path+".part", "is %q: want key or value", *from.Part)
	}
	return nil
}

// forgetTimes has a condition take its operands as text. Two keys that spell the same instant are different keys.
func (c *condition) forgetTimes() {
	c.value.isTime = false
	for i := range c.items {
		c.items[i].isTime = false
	}
}

// Filter is a list of conditions that all have to hold.
type Filter []Condition

// ReadsHeaders reports whether messages have to come with their headers.
func (f Filter) ReadsHeaders() bool {
	return f.has(func(c *Condition) bool { return c.Header != nil })
}

// has reports whether a condition at any depth is of some kind.
func (f Filter) has(is func(*Condition) bool) bool {
	return slices.ContainsFunc(f, func(c Condition) bool {
		return is(&c) || c.Any.has(is) || c.All.has(is) || (c.Not != nil && Filter{*c.Not}.has(is))
	})
}
