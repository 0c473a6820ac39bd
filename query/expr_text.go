package query

import (
	"bytes"
	"math"
	"unicode"
	"unicode/utf8"
)

// Positions in text count code points. A byte that is not UTF-8 counts as one.

func ofTexts(f func(a, b []byte) bool) *function {
	return &function{takes: "ss", eval: func(_ *calculator, args []Value) Value {
		return BoolValue(f(args[0].text, args[1].text))
	}}
}

func evalConcat(c *calculator, args []Value) Value { return c.join(args, &nullResult) }

func evalConcatWith(c *calculator, args []Value) Value {
	if args[0].kind <= Null {
		return nullResult
	}
	return c.join(args[1:], &args[0])
}

// join leaves out what is NULL.
func (c *calculator) join(parts []Value, separator *Value) Value {
	b, before := c.texts, &nullResult
	for i := 0; i < len(parts) && len(b) <= c.textsMax; i++ {
		if parts[i].kind > Null {
			b = c.grow(b, len(before.text)+len(parts[i].text))
			b = appendAsText(appendAsText(b, before), &parts[i])
			before = separator
		}
	}
	return c.text(b)
}

func evalLength(_ *calculator, args []Value) Value {
	if args[0].isText() {
		return IntValue(characters(args[0].text))
	}
	return IntValue(countItems(args[0].text))
}

// evalContains looks for text in text, or for an element of an array.
func evalContains(c *calculator, args []Value) Value {
	text, wanted := args[0].text, &args[1]
	if args[0].isText() {
		if !wanted.isText() {
			return unfit
		}
		return BoolValue(bytes.Contains(text, wanted.text))
	}
	return c.hasElement(text, wanted)
}

func caseMapper(mapping func(rune) rune) evalFunc {
	var ascii [utf8.RuneSelf]byte
	for c := range ascii {
		ascii[c] = byte(mapping(rune(c)))
	}
	return func(c *calculator, args []Value) Value {
		b := c.grow(c.texts, len(args[0].text))
		for text, i := args[0].text, 0; i < len(text); {
			if text[i] < utf8.RuneSelf {
				b = append(b, ascii[text[i]])
				i++
				continue
			}
			r, size := utf8.DecodeRune(text[i:])
			if r == utf8.RuneError {
				b = append(b, text[i:i+size]...)
			} else {
				b = utf8.AppendRune(b, mapping(r))
			}
			i += size
		}
		return c.text(b)
	}
}

func upperCase(r rune) rune {
	if r == 'ß' {
		return 'ẞ' // as in DuckDB
	}
	return unicode.ToUpper(r)
}

// trimmer removes the given characters, or else spaces. Tabs and line breaks are not spaces.
func trimmer(trim func([]byte, func(rune) bool) []byte) evalFunc {
	isSpace := func(r rune) bool { return r == ' ' || (r >= utf8.RuneSelf && unicode.Is(unicode.Zs, r)) }
	return func(c *calculator, args []Value) Value {
		if len(args) == 1 {
			return StringValue(trim(args[0].text, isSpace))
		}
		set := args[1].text
		text := trim(args[0].text, func(r rune) bool { return c.spend(len(set)) && bytes.ContainsRune(set, r) })
		if !c.spend(0) {
			return unfit
		}
		return StringValue(text)
	}
}

// characters is utf8.RuneCount without its copy of the text.
func characters(text []byte) (n int64) {
	for i := 0; i < len(text); n++ {
		if text[i] < utf8.RuneSelf {
			i++
		} else {
			_, size := utf8.DecodeRune(text[i:])
			i += size
		}
	}
	return n
}

// bytesOfFirst is the length of the first n characters, or of as many as there are.
func bytesOfFirst(text []byte, n int64) (end int) {
	for ; n > 0 && end < len(text); n-- {
		_, size := utf8.DecodeRune(text[end:])
		end += size
	}
	return end
}

// position is an integer argument, cut to a range in which sums do not overflow.
func position(v Value) int64 { return max(math.MinInt32, min(v.Int(), math.MaxInt32)) }

// evalSubstring counts a negative start from the end, and takes a negative length before the start.
func evalSubstring(_ *calculator, args []Value) Value {
	text := args[0].text
	from := position(args[1]) - 1
	to := int64(math.MaxInt64)
	if from < -1 {
		from += characters(text) + 1
	}
	if len(args) > 2 {
		to = from + position(args[2])
	}
	return StringValue(text[bytesOfFirst(text, min(from, to)):bytesOfFirst(text, max(from, to))])
}

func evalLeft(_ *calculator, args []Value) Value {
	text, n := args[0].text, position(args[1])
	if n < 0 {
		n += characters(text)
	}
	return StringValue(text[:bytesOfFirst(text, n)])
}

func evalRight(_ *calculator, args []Value) Value {
	text, skipped := args[0].text, -position(args[1])
	if skipped <= 0 {
		skipped += characters(text)
	}
	return StringValue(text[bytesOfFirst(text, skipped):])
}

func evalReplace(c *calculator, args []Value) Value {
	b := c.texts
	text := args[0].text
	old := args[1].text
	if len(old) == 0 {
		return StringValue(text)
	}
	for found := true; found && len(b) <= c.textsMax; {
		var before []byte
		before, text, found = bytes.Cut(text, old)
		b = append(c.grow(b, len(before)), before...)
		if found {
			b = append(c.grow(b, len(args[2].text)), args[2].text...)
		}
	}
	return c.text(b)
}

func evalStrpos(_ *calculator, args []Value) Value {
	before, _, found := bytes.Cut(args[0].text, args[1].text)
	if !found {
		return IntValue(0)
	}
	return IntValue(characters(before) + 1)
}

func evalSplitPart(_ *calculator, args []Value) Value {
	text := args[0].text
	separator := args[1].text
	n := position(args[2])
	if len(separator) == 0 { // each character is a part
		if n < 0 {
			n += characters(text) + 1
		}
		return StringValue(text[bytesOfFirst(text, n-1):bytesOfFirst(text, n)])
	}
	if n < 0 {
		n += int64(bytes.Count(text, separator)) + 2
	}
	var part []byte
	for ; n > 0 && len(text) > 0; n-- {
		part, text, _ = bytes.Cut(text, separator)
	}
	if n > 0 {
		part = nil
	}
	return StringValue(part)
}

func padder(left bool) evalFunc {
	return func(c *calculator, args []Value) Value {
		text := args[0].text
		n := position(args[1])
		fill := args[2].text
		n -= characters(text)
		if n <= 0 {
			return StringValue(text[:bytesOfFirst(text, position(args[1]))])
		}
		if len(fill) == 0 || n > int64(c.textsMax) {
			c.overlong = c.overlong || len(fill) > 0
			return unfit
		}
		each := characters(fill)
		b := c.grow(c.texts, len(text)+int(min((n/each+1)*int64(len(fill)), int64(c.textsMax))))
		if !left {
			b = append(b, text...)
		}
		for ; n > 0 && len(b) <= c.textsMax; n -= each {
			b = append(b, fill[:bytesOfFirst(fill, n)]...)
		}
		if left {
			b = append(b, text...)
		}
		return c.text(b)
	}
}

func evalReverse(c *calculator, args []Value) Value {
	b := c.grow(c.texts, len(args[0].text))
	for text := args[0].text; len(text) > 0; {
		_, size := utf8.DecodeLastRune(text)
		b = append(b, text[len(text)-size:]...)
		text = text[:len(text)-size]
	}
	return c.text(b)
}
