package query

import (
	"bytes"
	"cmp"
	"slices"
)

// compareSorted is the total order of ORDER BY, min and max. It agrees with `<` on values of one type, except that it
// has to place times in text among other text: see orderTexts.
func compareSorted(v, w *Value) int {
	if v.kind == Int && w.kind == Int {
		return cmp.Compare(int64(v.bits), int64(w.bits))
	}
	return v.Order(*w)
}

// comparand is an operand of a comparison.
type comparand struct {
	operand
	constant bool
	quoted   Value // what else a text constant can be: see readQuoted
}

func (c *calculator) comparand(e *Expr) *comparand {
	return &comparand{c.operand(e), e.Op == OpConstant, readQuoted(e.Value)}
}

func (c *calculator) comparands(list []*Expr) []*comparand {
	compiled := make([]*comparand, len(list))
	for i, e := range list {
		compiled[i] = c.comparand(e)
	}
	return compiled
}

// beside returns v, the value of o, as it is compared with other.
func (o *comparand) beside(v, other *Value) *Value {
	if o.quoted.kind != Missing && !other.isText() {
		return &o.quoted
	}
	return v
}

// asTime reads v, a text that is the value of o.
func (o *comparand) asTime(v *Value) (Value, bool) {
	if o.constant {
		return o.quoted, o.quoted.kind == Time
	}
	return parseTime(v.text)
}

// compare orders the values of two operands, which are not NULL; ok is false if their types do not fit.
func (c *calculator) compare(a *comparand, v *Value, b *comparand, w *Value) (order int, ok bool) {
	v, w = a.beside(v, w), b.beside(w, v)
	switch {
	case v.isText() && w.isText():
		if t, ok := b.asTime(w); ok {
			if s, ok := a.asTime(v); ok {
				return s.compare(t)
			}
		}
		return bytes.Compare(v.text, w.text), c.spend(min(len(v.text), len(w.text)))
	case v.kind == JSON && w.kind == JSON:
		if !c.spend(canonicalDepthMax * (len(v.text) + len(w.text))) {
			return 0, false
		}
		return bytes.Compare(c.canonical[0].of(v.text), c.canonical[1].of(w.text)), true
	case v.kind == Time && w.kind != Time:
		t, ok := w.toTime()
		order, _ = v.compare(t)
		return order, ok
	case v.kind != Time && w.kind == Time:
		t, ok := v.toTime()
		order, _ = t.compare(*w)
		return order, ok
	}
	return v.compare(*w)
}

// culprit is what is counted if the operands of e do not fit each other: the only one that is not a constant, or e.
func culprit(e *Expr) *Expr {
	varies := func(arg *Expr) bool { return arg.Op != OpConstant }
	if i := slices.IndexFunc(e.Args, varies); i >= 0 && !slices.ContainsFunc(e.Args[i+1:], varies) {
		return e.Args[i]
	}
	return e
}

// comparison is the operator that has these results.
func comparison(less, equal, greater truth) *function {
	compile := func(c *calculator, e *Expr) func() truth {
		a := c.comparand(e.Args[0])
		b := c.comparand(e.Args[1])
		results := [3]truth{less, equal, greater}
		if a.constant {
			a, b = b, a
			results = [3]truth{greater, equal, less}
		}
		return c.compareOperands(a, b, results, culprit(e))
	}
	return &function{takes: "aa", condition: compile, prepare: checkComparedTime}
}

// compareOperands has shortcuts for the usual filters, in which b is a constant.
func (c *calculator) compareOperands(a, b *comparand, results [3]truth, blamed *Expr) func() truth {
	general := func(v, w *Value) truth {
		if v.kind <= Null || w.kind <= Null {
			return isUnknown
		}
		order, ok := c.compare(a, v, b, w)
		if !ok {
			c.unusable(blamed)
			return isUnknown
		}
		return results[order+1]
	}
	left, right := a.operand, b.operand
	if b.constant && b.at.kind == String && b.quoted.kind != Time {
		text, onlyEquality := b.at.text, results[0] == results[2]
		return func() truth {
			switch v := left.get(); {
			case v.kind != String:
				return general(v, right.at)
			case !onlyEquality:
				return results[bytes.Compare(v.text, text)+1]
			case string(v.text) == string(text):
				return results[1]
			}
			return results[0]
		}
	}
	return func() truth {
		v, w := left.get(), right.get()
		if v.kind == Int && w.kind == Int {
			return results[cmp.Compare(int64(v.bits), int64(w.bits))+1]
		}
		// Rounding keeps order, so floats that differ decide.
		switch x, y := v.nearestFloat(), w.nearestFloat(); {
		case x < y:
			return results[0]
		case x > y:
			return results[2]
		}
		return general(v, w)
	}
}

// checkComparedTime refuses a constant that is no time beside something that is always one.
func checkComparedTime(e *Expr) (evalFunc, error) {
	for i, arg := range e.Args {
		other := e.Args[1-i]
		isTime := other.Op != OpConstant && alwaysTime(other)
		if _, fits := convertConstant(arg.Value, 't'); isTime && !fits && !arg.Value.isNumber() {
			return nil, notATimeError(arg)
		}
	}
	return nil, nil
}

// same reports whether two values are equal or both NULL. Those of different types just differ.
func (c *calculator) same(a *comparand, v *Value, b *comparand, w *Value) bool {
	if v.kind <= Null || w.kind <= Null {
		return v.kind <= Null && w.kind <= Null
	}
	order, ok := c.compare(a, v, b, w)
	return ok && order == 0
}

func compileIsDistinct(c *calculator, e *Expr) func() truth {
	a, b := c.comparand(e.Args[0]), c.comparand(e.Args[1])
	return func() truth { return truthOf(!c.same(a, a.get(), b, b.get())) }
}

func compileNullIf(c *calculator, e *Expr) func() *Value {
	a, b := c.comparand(e.Args[0]), c.comparand(e.Args[1])
	return func() *Value {
		if v := a.get(); !c.same(a, v, b, b.get()) {
			return v
		}
		return &nullResult
	}
}

// extremeOf compiles greatest (1) or least (-1), which ignore NULL.
func extremeOf(sign int) func(*calculator, *Expr) func() *Value {
	return func(c *calculator, e *Expr) func() *Value {
		operands, blamed := c.comparands(e.Args), culprit(e)
		return func() *Value {
			best, owner := &nullResult, operands[0]
			for _, o := range operands {
				v := o.get()
				if v.kind <= Null {
					continue
				}
				if best.kind <= Null {
					best, owner = v, o
					continue
				}
				switch order, ok := c.compare(o, v, owner, best); {
				case !ok:
					return c.refuse(blamed)
				case order == sign:
					best, owner = o.beside(v, best), o
				default:
					best = owner.beside(best, v)
				}
			}
			return best
		}
	}
}
