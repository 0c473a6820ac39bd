package query

import "ayder/internal/jsonscan"

// builder writes an array or an object behind the texts of a row. Nothing else may compute a text meanwhile.
//
// Each item is written after a comma or a colon, and the opening bracket takes the place of the first comma.
type builder struct {
	*calculator
	b      []byte
	failed bool
}

func (c *calculator) build() builder { return builder{calculator: c, b: c.texts} }

// reserve makes room for an item of about that size, and reports whether it may be written.
func (w *builder) reserve(bytes int) bool {
	if !w.failed && len(w.b)+bytes > w.textsMax {
		w.failed = true
		w.refuseTexts()
	}
	if !w.failed {
		w.b = w.grow(w.b, bytes)
	}
	return !w.failed
}

// add writes a value after that mark.
func (w *builder) add(mark byte, v *Value) {
	w.failed = w.failed || !canNest(&w.scan, v)
	if w.reserve(itemBytes(v) + len(",")) {
		w.b = appendItem(append(w.b, mark), v)
	}
}

// addItem writes an element of another array, or a name of an object, as an element.
func (w *builder) addItem(item []byte) {
	if w.reserve(len(item) + len(",")) {
		w.b = appendCompact(append(w.b, ','), item)
	}
}

// enclose returns what was written, between two brackets. It may return unfit.
func (w *builder) enclose(brackets string) Value {
	if w.failed {
		return unfit
	}
	if len(w.b) == len(w.texts) {
		w.b = append(w.b, ',')
	}
	w.b[len(w.texts)] = brackets[0]
	return w.json(append(w.b, brackets[1]))
}

// json is text for an array or an object.
func (c *calculator) json(texts []byte) Value {
	v := c.text(texts)
	if v.kind == Missing {
		return unfit
	}
	return JSONValue(v.text)
}

// canNest reports whether v is still valid JSON one level deeper.
func canNest(scan *jsonscan.Scanner, v *Value) bool {
	return v.kind != JSON || scan.SkipInside(v.text, 0, 1) >= 0
}

// itemBytes is about how long v is as JSON. Only a long text is measured.
func itemBytes(v *Value) int {
	if len(v.text) > longTextBytes && v.kind == String {
		return quotedBytes(validUTF8(v.text))
	}
	return len(v.text)
}

// appendItem is AppendJSON without spaces.
func appendItem(b []byte, v *Value) []byte {
	if v.kind == JSON {
		return appendCompact(b, v.text)
	}
	return v.AppendJSON(b)
}

// appendCompact appends an item without the spaces between its tokens.
func appendCompact(b, item []byte) []byte {
	for i := 0; i < len(item); {
		end := i + 1
		if item[i] == '"' {
			end, _ = jsonscan.String(item, i)
		}
		b = append(b, item[i:end]...)
		i = jsonscan.SkipSpace(item, end)
	}
	return b
}

func evalListValue(c *calculator, args []Value) Value {
	w := c.build()
	for i := range args {
		w.add(',', &args[i])
	}
	return w.enclose("[]")
}

func prepareJSONObject(e *Expr) (evalFunc, error) {
	if len(e.Args)%2 == 1 {
		return nil, exprError(e, "%s takes a value after each name, as in %[1]s('a', 1, 'b', 2)", e.Op)
	}
	for i := 0; i < len(e.Args); i += 2 {
		if name := e.Args[i]; name.Op == OpConstant && !name.Value.isText() {
			return nil, exprError(name, "a member's name must be text, not %s", name.Text)
		}
	}
	return evalJSONObject, nil
}

func evalJSONObject(c *calculator, args []Value) Value {
	w := c.build()
	for i := 0; i < len(args); i += 2 {
		if !args[i].isText() {
			return c.blame(fault{value: args[i], why: "is no text, and so cannot name a member"})
		}
		w.add(',', new(StringValue(args[i].text)))
		w.add(':', &args[i+1])
	}
	return w.enclose("{}")
}
