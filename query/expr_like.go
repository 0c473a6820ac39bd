package query

import (
	"bytes"
	"unicode"
	"unicode/utf8"
)

// like is LIKE or ILIKE, of a text, a pattern and optionally an escape character.
func like(ignoreCase bool) *function {
	prepare := func(e *Expr) (evalFunc, error) {
		if len(e.Args) > 2 && e.Args[2].Value.kind == String {
			pattern, escape := e.Args[1].Value.text, e.Args[2].Value.text
			if characters(escape) > 1 {
				return nil, exprError(e.Args[2], "the escape of LIKE must be one character")
			}
			if endsInEscape(pattern, escape) {
				return nil, exprError(e.Args[1], "the pattern of LIKE must not end with its escape character")
			}
		}
		return func(c *calculator, args []Value) Value { return c.like(args, ignoreCase) }, nil
	}
	compile := func(c *calculator, e *Expr) func() truth {
		if p := e.Args[1].Value; ignoreCase || len(e.Args) > 2 || p.kind != String || bytes.ContainsRune(p.text, '_') {
			return c.truth(e, operand{compute: c.call(e)})
		}
		return c.likeParts(e)
	}
	return &function{takes: "ss|s", prepare: prepare, condition: compile}
}

// likeParts compiles the usual LIKE, whose pattern is a constant with no wildcard but %.
func (c *calculator) likeParts(e *Expr) func() truth {
	o, parts := c.operand(e.Args[0]), bytes.Split(e.Args[1].Value.text, []byte("%"))
	u := c.uses.useOf(e, 0)
	return func() truth {
		v := o.get()
		if v.kind <= Null {
			return isUnknown
		}
		u.values++
		switch {
		case !v.isText():
			c.reject(u, e.Args[0], v, 's')
		case c.spend(len(v.text)):
			return truthOf(hasParts(v.text, parts))
		default:
			c.unusable(e.Args[0])
		}
		return isUnknown
	}
}

// hasParts reports whether text is the parts with anything between them.
func hasParts(text []byte, parts [][]byte) bool {
	text, ok := bytes.CutPrefix(text, parts[0])
	if !ok || len(parts) == 1 {
		return ok && len(text) == 0
	}
	for _, part := range parts[1 : len(parts)-1] {
		if _, text, ok = bytes.Cut(text, part); !ok {
			return false
		}
	}
	return bytes.HasSuffix(text, parts[len(parts)-1])
}

func endsInEscape(pattern, escape []byte) bool {
	odd := false
	for len(escape) > 0 && bytes.HasSuffix(pattern, escape) {
		pattern, odd = pattern[:len(pattern)-len(escape)], !odd
	}
	return odd
}

// like goes back only to the last %: whatever an earlier one could match more, that one can too.
func (c *calculator) like(args []Value, ignoreCase bool) Value {
	text, pattern := args[0].text, args[1].text
	var escape []byte
	if len(args) > 2 {
		escape = args[2].text
	}
	if characters(escape) > 1 || endsInEscape(pattern, escape) {
		return unfit
	}
	retryText, retryPattern := -1, 0
	for t, p := 0, 0; c.spend(1); {
		from := p
		escaped := len(escape) > 0 && bytes.HasPrefix(pattern[p:], escape)
		if escaped {
			from += len(escape)
		}
		want, wantSize := utf8.DecodeRune(pattern[from:])
		got, size := utf8.DecodeRune(text[t:])
		switch {
		case want == '%' && !escaped:
			p++
			retryText, retryPattern = t, p
		case size == 0:
			return BoolValue(wantSize == 0)
		case wantSize > 0 && (got == want || (want == '_' && !escaped) ||
			(ignoreCase && unicode.ToLower(got) == unicode.ToLower(want))):
			t, p = t+size, from+wantSize
		case retryText < 0 || retryPattern == len(pattern):
			return BoolValue(retryText >= 0)
		default:
			retryText += bytesOfFirst(text[retryText:], 1)
			if first := pattern[retryPattern]; len(escape) == 0 && first < utf8.RuneSelf && first != '_' {
				skipped := unlikeBytes(text[retryText:], first)
				retryText += skipped
				c.looked += skipped
			}
			t, p = retryText, retryPattern
		}
	}
	return unfit
}

// unlikeBytes counts the ASCII at the beginning of text that is not c, in either case.
func unlikeBytes(text []byte, c byte) (n int) {
	for n < len(text) && text[n] < utf8.RuneSelf && text[n]|0x20 != c|0x20 {
		n++
	}
	return n
}
