package query

import (
	"math/big"
	"slices"

	"ayder/internal/invariant"
	"ayder/internal/jsonscan"
)

// Limits of the expressions of one row. They count bytes, not time, so a replay meets them in the same rows. What
// exceeds them is NULL, and counted as unusable.
const (
	exprTextBytesMax = rowBytesMax // of the texts that are computed
	exprWorkMax      = 256 << 20   // bytes that functions look through

	foldedBytesMax = 4 << 10 // by which folding may make the constants of an expression longer
)

// Results that all expressions share.
var (
	nullResult = NullValue()
	// unfit is what a function returns if it has no result for its arguments. Unlike NULL, it is counted.
	unfit = Value{}
)

// calculator compiles expressions to functions that read the values of the current row in place. It belongs to one
// goroutine.
type calculator struct {
	values   []Value
	slot     func(leaf *Expr) int
	unusable func(operand *Expr)
	rules    *rules
	uses     *selectUses // may be nil

	texts    []byte // computed for this row; growing it leaves earlier ones where they are
	textsMax int
	overlong bool // a row's texts have exceeded textsMax
	looked   int  // bytes, for this row
	workMax  int
	fault    fault // of the function that has just failed, if it has a why

	// For reuse.
	canonical [2]canonicalizer
	wide      [2]big.Int
	scan      jsonscan.Scanner
}

// newCalculator reads leaves other than constants from values[slot(leaf)]. It calls unusable with an operand whose
// type does not fit, or with an operation that has no result.
func newCalculator(values []Value, slot func(leaf *Expr) int, unusable func(operand *Expr)) *calculator {
	return &calculator{values: values, slot: slot, unusable: unusable, textsMax: exprTextBytesMax, workMax: exprWorkMax}
}

// reset begins a row. The buffer for texts stays, however large: the results of functions point into it until they are
// called again, so with a new one for each row, each branch of a CASE could hold its own.
func (c *calculator) reset() {
	invariant.Spoil(c.texts)
	c.texts, c.looked = c.texts[:0], 0
}

// grow makes room for n more bytes in b, which is c.texts with something appended. It doubles, because earlier texts
// keep the smaller buffers alive, and append would leave five times as much in those.
func (c *calculator) grow(b []byte, n int) []byte {
	if n <= cap(b)-len(b) {
		return b
	}
	return slices.Grow(b, max(n, min(2*cap(b), c.textsMax)-len(b)))
}

// work is the bytes looked through or made since reset.
func (c *calculator) work() int { return c.looked + len(c.texts) }

// value compiles a checked expression. The result is never nil, must not be changed, and is valid until reset or the
// next call. Both Missing and Null are NULL.
func (c *calculator) value(e *Expr) func() *Value {
	if e.IsLeaf() {
		at := c.operand(e).at
		return func() *Value { return at }
	}
	switch f := functions[e.Op]; {
	case f.condition != nil:
		holds := f.condition(c, e)
		return func() *Value { return &truthValues[holds()] }
	case f.compile != nil:
		return f.compile(c, e)
	}
	return c.call(e)
}

// operand is a compiled argument. Reading a leaf costs no call.
type operand struct {
	at      *Value
	compute func() *Value
}

func (o operand) get() *Value {
	if o.at != nil {
		return o.at
	}
	return o.compute()
}

func (c *calculator) operand(e *Expr) operand {
	switch {
	case e.Op == OpConstant:
		return operand{at: &e.Value}
	case e.IsLeaf():
		return operand{at: &c.values[c.slot(e)]}
	}
	return operand{compute: c.value(e)}
}

func (c *calculator) operands(list []*Expr) []operand {
	compiled := make([]operand, len(list))
	for i, e := range list {
		compiled[i] = c.operand(e)
	}
	return compiled
}

// refuse counts e as unusable, and returns NULL.
func (c *calculator) refuse(e *Expr) *Value {
	c.unusable(e)
	return &nullResult
}

// reject is refuse for v, a value of e that is not of the type that an operation wants.
func (c *calculator) reject(u *use, e *Expr, v *Value, want byte) *Value {
	u.refuse(e, v, want)
	return c.refuse(e)
}

// takesTime reports whether v, a value of e, may be read as a time, and else rejects it.
func (c *calculator) takesTime(u *use, e *Expr, v *Value, dated bool) bool {
	if c.rules.misreads(v, dated) {
		c.reject(u, e, v, 't')
		return false
	}
	u.doubt(e, v)
	return true
}

// spend counts work, and reports whether the row may still do it.
func (c *calculator) spend(bytes int) bool {
	c.looked += bytes
	return c.looked <= c.workMax
}

// keep takes c.texts with something appended, and returns that.
func (c *calculator) keep(texts []byte) []byte {
	added := texts[len(c.texts):len(texts):len(texts)]
	c.texts = texts
	return added
}

// text is keep for a text of any length.
func (c *calculator) text(texts []byte) Value {
	if len(texts) > c.textsMax {
		c.refuseTexts()
		return unfit
	}
	return StringValue(c.keep(texts))
}

// refuseTexts notes that the row's texts exceed their limit.
func (c *calculator) refuseTexts() {
	c.overlong = true
	c.looked += c.workMax + 1 // or each function of the row might make as much in vain
}

// fault is a value for which a function has no result, although its arguments have the right types.
type fault struct {
	value       Value
	why         string
	convertible bool // it lacks only a conversion
}

// blame returns unfit. Unlike other failures of a function, these fail a query if they are more than odd ones.
func (c *calculator) blame(f fault) Value {
	if c.looked <= c.workMax { // else it is not the value's fault
		c.fault = f
	}
	return unfit
}

// Fold is the value of a checked expression whose leaves are all constants. It owns its memory. An expression that is
// unusable is not folded, so that it is counted when it runs; nor is one that takes much memory or time.
func Fold(e *Expr) (Value, bool) {
	v, ok, err := fold(e, nil)
	return v, ok && err == nil
}

// FoldOutdated is for an expression that Fold refuses. If 0.8.0 had a value for it, it returns that, and an *ExprError
// which says why there is none today.
func FoldOutdated(e *Expr) (Value, error) {
	v, ok, _ := fold(e, new(rules))
	if !ok {
		return Value{}, nil
	}
	_, _, err := fold(e, nil)
	return v, err
}

// fold returns an error for a value that does not fit its use.
func fold(e *Expr, r *rules) (v Value, ok bool, err error) {
	ok = true
	c := calculator{unusable: func(*Expr) { ok = false }, textsMax: foldedBytesMax, rules: r, uses: new(selectUses)}
	e.Walk(func(e *Expr) {
		ok = ok && (!e.IsLeaf() || e.Op == OpConstant)
		c.textsMax += len(e.Value.text)
	})
	if !ok {
		return Value{}, false, nil
	}
	c.workMax = c.textsMax * (exprWorkMax / exprTextBytesMax)
	v = c.value(e)().clone()
	for _, u := range c.uses.useList {
		if u.check() != nil {
			err = exprError(u.blamed, "%s", u.reason)
		}
	}
	return v, ok, err
}
