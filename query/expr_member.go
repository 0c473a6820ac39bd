package query

import (
	"bytes"
	"iter"
	"strconv"

	"ayder/internal/jsonscan"
)

// Arrays and objects stay JSON text. An item is the text of one value in them, and nil if there is no such value.

// evalMember is a.name or a[n], which counts from 1, or from the end if n is negative. As in a field, a number is the
// member of an object that has its digits.
func evalMember(c *calculator, args []Value) Value {
	of, key := &args[0], &args[1]
	switch {
	case of.kind != JSON:
		return nullResult
	case key.isText():
		return c.valueOf(itemNamed(of.text, key.text))
	case !of.isArray():
		var digits [len("-9223372036854775808")]byte
		return c.valueOf(itemNamed(of.text, strconv.AppendInt(digits[:0], key.Int(), 10)))
	case key.Int() > 0:
		return c.valueOf(itemAt(of.text, key.Int()-1))
	case key.Int() < 0:
		return c.valueOf(itemAt(of.text, key.Int()))
	}
	return nullResult
}

// valueOf is scalarValue without its allocation for escapes. It may return unfit.
func (c *calculator) valueOf(item []byte) Value {
	switch {
	case item == nil:
		return nullResult
	case item[0] == '"' && bytes.IndexByte(item, '\\') >= 0:
		return c.text(jsonscan.AppendText(c.grow(c.texts, len(item)), item[1:len(item)-1]))
	}
	return scalarValue(item)
}

// items yields the elements of a valid array.
func items(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var scan jsonscan.Scanner
		item, next := scan.Element(array, 0)
		for item != nil && yield(item) {
			item, next = scan.Element(array, next)
		}
	}
}

func countItems(array []byte) (n int64) {
	for range items(array) {
		n++
	}
	return n
}

// itemAt finds an element of any item. The first is 0, and the last -1.
func itemAt(in []byte, index int64) []byte {
	if in == nil || in[0] != '[' {
		return nil
	}
	if index < 0 {
		index += countItems(in)
	}
	for item := range items(in) {
		if index == 0 {
			return item
		}
		index--
	}
	return nil
}

// itemNamed finds a member of any item. If it occurs twice the last one wins, as it does in a message.
func itemNamed(in, name []byte) (found []byte) {
	if in == nil || in[0] != '{' {
		return nil
	}
	for quoted, item := range members(in) {
		if bytes.Equal(unquoted(quoted), name) {
			found = item
		}
	}
	return found
}
