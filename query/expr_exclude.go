package query

import "bytes"

// OpExclude is * EXCLUDE. Its first argument is the star's value. Then come pairs of a name and the column of that
// name, which is there only to be counted if no message has it: a misspelt name would leave the member in.
const OpExclude = "* exclude"

// compileExclude matches names in any case, as DuckDB does, and passes on what is no object.
func compileExclude(c *calculator, e *Expr) func() *Value {
	of := c.operand(e.Args[0])
	isExcluded := func(name []byte) bool {
		for i := 1; i < len(e.Args); i += 2 {
			if bytes.EqualFold(name, e.Args[i].Value.text) {
				return true
			}
		}
		return false
	}
	var result Value
	return func() *Value {
		v := of.get()
		if v.kind != JSON || v.text[0] != '{' {
			return v
		}
		b := append(c.grow(c.texts, len(v.text)), '{')
		from := len(b)
		for name, item := range members(v.text) {
			if isExcluded(unquoted(name)) {
				continue
			}
			if len(b) > from {
				b = append(b, ',')
			}
			b = append(append(append(b, name...), ':'), item...)
		}
		result = JSONValue(c.keep(append(b, '}')))
		return &result
	}
}
