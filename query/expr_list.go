package query

import (
	"bytes"

	"ayder/internal/jsonscan"
)

// evalSlice is x[from:to], of text or an array. Both bounds are included, and count from 1, or from the end if they are
// negative.
func evalSlice(c *calculator, args []Value) Value {
	text := args[0].text
	first, last := position(args[1]), position(args[2])
	if first < 0 || last < 0 {
		length := evalLength(c, args).Int()
		first, last = fromEnd(first, length), fromEnd(last, length)
	}
	if args[0].isText() {
		text = text[:bytesOfFirst(text, last)]
		return StringValue(text[bytesOfFirst(text, first-1):])
	}
	w, n := c.build(), int64(0)
	for item := range items(text) {
		n++
		if n > last {
			break
		}
		if n >= first {
			w.addItem(item)
		}
	}
	return w.enclose("[]")
}

func fromEnd(n, length int64) int64 {
	if n < 0 {
		return length + n + 1
	}
	return n
}

// evalListConcat leaves out the arrays that are NULL.
func evalListConcat(c *calculator, args []Value) Value {
	w := c.build()
	for i := range args {
		if args[i].kind <= Null {
			continue
		}
		for item := range items(args[i].text) {
			w.addItem(item)
		}
	}
	return w.enclose("[]")
}

// evalStringSplit takes each character for a part if the separator is empty.
func evalStringSplit(c *calculator, args []Value) Value {
	w := c.build()
	for part := range bytes.SplitSeq(args[0].text, args[1].text) {
		w.add(',', new(StringValue(part)))
		if w.failed {
			break
		}
	}
	return w.enclose("[]")
}

// evalArrayToString leaves out the elements that are null. If there are only those, it is NULL.
func evalArrayToString(c *calculator, args []Value) Value {
	b, separator := c.texts, args[1].text
	shown, nulls := false, false
	for item := range items(args[0].text) {
		if len(b) > c.textsMax {
			break
		}
		if item[0] == 'n' {
			nulls = true
			continue
		}
		b = c.grow(b, len(separator)+len(item))
		if shown {
			b = append(b, separator...)
		}
		b, shown = appendItemText(b, item), true
	}
	if nulls && !shown {
		return nullResult
	}
	return c.text(b)
}

// appendItemText appends what a string says, and any other item as JSON.
func appendItemText(b, item []byte) []byte {
	if item[0] == '"' {
		return jsonscan.AppendText(b, item[1:len(item)-1])
	}
	return appendCompact(b, item)
}

// evalAny is x = ANY(array), which is what an OR of equalities would be.
func evalAny(c *calculator, args []Value) Value {
	wanted, array := &args[0], &args[1]
	switch {
	case array.kind <= Null || itemAt(array.text, 0) == nil:
		return BoolValue(false)
	case wanted.kind <= Null:
		return nullResult
	}
	found := c.hasElement(array.text, wanted)
	if found.kind == Bool && !found.Bool() && c.hasElement(array.text, &nullResult).Bool() {
		return nullResult
	}
	return found
}

// hasElement gives a truth value, or unfit.
func (c *calculator) hasElement(array []byte, wanted *Value) Value {
	var field comparand
	for item := range items(array) {
		v, mark := StringValue(nil), len(c.texts)
		if item[0] == '"' {
			v.text = c.keep(appendItemText(c.texts, item))
		} else {
			v = jsonValue(item)
		}
		same := c.same(&field, &v, &field, wanted)
		c.texts = c.texts[:mark]
		if same {
			return BoolValue(true)
		}
		if !c.spend(len(wanted.text)) {
			return unfit
		}
	}
	return BoolValue(false)
}

// listTotal is sum or avg of an array's elements.
func listTotal(op measureOp) evalFunc {
	return func(c *calculator, args []Value) Value {
		var sum accumulator
		for item := range items(args[0].text) {
			switch v := scalarValue(item); {
			case v.isNumber():
				sum.tally.add(&v)
			case v.kind > Null:
				const why = "is an element that is no number: unnest the array, and CAST each"
				return c.blame(fault{v, why, lacksConversion(&v, 'n')})
			}
		}
		c.looked += wideWork
		if v, fits := sum.result(op, new([]byte)); fits {
			return v
		}
		return unfit
	}
}

// listExtreme is greatest (1) or least (-1) of an array's elements.
func listExtreme(sign int) evalFunc {
	return func(c *calculator, args []Value) Value {
		var field comparand
		var best Value
		var bestItem []byte
		for item := range items(args[0].text) {
			v := scalarValue(item)
			if v.kind <= Null {
				continue
			}
			order, ok := sign, true
			if bestItem != nil {
				order, ok = c.compare(&field, &v, &field, &best, true)
			}
			if !ok {
				return c.blame(fault{value: v, why: "is an element that cannot be compared with " + example(&best)})
			}
			if order == sign {
				best, bestItem = v, item
			}
		}
		return c.valueOf(bestItem)
	}
}
