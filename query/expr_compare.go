package query

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
)

// comparand is an operand of a comparison.
type comparand struct {
	operand
	constant     bool
	quoted       Value // what else a text constant can be: see readQuoted
	isMarker     bool  // it is a text constant such as 'n/a', which no number or time is a spelling of
	isCastToText bool  // so it is meant to be compared by its bytes
	expr         *Expr
}

func (c *calculator) comparand(e *Expr) *comparand {
	isMarker := e.Value.kind == String && !hasDigit(e.Value.text)
	return &comparand{c.operand(e), e.Op == OpConstant, readQuoted(e.Value), isMarker, e.isCastToText(), e}
}

func (e *Expr) isCastToText() bool {
	return e.originsAre((*Expr).isCastToText) ||
		(e.Op == "cast" && slices.Contains(strings.Split(textTypes, ","), string(e.Args[1].Value.text)))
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

// differsFrom reports whether o is a marker that stands where v is absent.
func (o *comparand) differsFrom(v *Value) bool {
	return o.isMarker && (v.isNumber() || v.kind == Time || (v.kind == Bool && o.quoted.kind != Bool))
}

// asTime reads v, a text that is the value of o.
func (o *comparand) asTime(v *Value) (Value, bool) {
	if o.constant {
		return o.quoted, o.quoted.kind == Time
	}
	return parseTime(v.text)
}

// compare orders the values of two operands, which are not NULL; ok is false if their types do not fit. Unless ordered,
// it is only asked whether they are equal.
func (c *calculator) compare(a *comparand, v *Value, b *comparand, w *Value, ordered bool) (order int, ok bool) {
	if !ordered && (b.differsFrom(v) || a.differsFrom(w)) && !c.rules.former() {
		return 1, true
	}
	v, w = a.beside(v, w), b.beside(w, v)
	switch {
	case v.isText() && w.isText():
		s, first := a.asTime(v)
		t, second := b.asTime(w)
		switch {
		case first && second:
			return s.compare(t)
		case !c.spend(min(len(v.text), len(w.text))):
			return 0, false
		case c.rules.former(), a.isCastToText || b.isCastToText:
			return bytes.Compare(v.text, w.text), true
		}
		return orderSpellings(v.text, w.text, first || second, ordered)
	case v.kind == JSON && w.kind == JSON:
		if !c.spend(canonicalDepthMax * (len(v.text) + len(w.text))) {
			return 0, false
		}
		s, t := c.canonical[0].of(v.text), c.canonical[1].of(w.text)
		if ordered && !c.rules.former() {
			return orderJSON(s, t), s[0] == t[0]
		}
		return bytes.Compare(s, t), true
	case v.kind == Time && w.kind != Time:
		t, ok := w.toTime()
		order, _ = v.compare(t)
		return order, ok && !c.rules.misreads(w, v.isDated())
	case v.kind != Time && w.kind == Time:
		t, ok := v.toTime()
		order, _ = t.compare(*w)
		return order, ok && !c.rules.misreads(v, w.isDated())
	}
	return v.compare(*w)
}

// noteMisfit counts two values that cannot be compared, under the name of blamed.
func (c *calculator) noteMisfit(u *use, blamed *Expr, a *comparand, v *Value, b *comparand, w *Value) {
	c.unusable(blamed)
	if c.looked > c.workMax { // which is not their fault
		return
	}
	second, want := misfit(a.beside(v, w), b.beside(w, v))
	if second {
		a, v = b, w
	}
	first := u.reason
	u.refuse(a.expr, v, want)
	if u.reason != first {
		u.blamed = blamed
	}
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
		isText := b.expr.Value.kind == String && !a.expr.IsLeaf() // beside date(), whose result is text
		if t, ok := constantNumber(b.expr).toTime(); ok && alwaysTime(a.expr) && !isText {
			b.quoted = t // CheckTimeConstants has seen it, or the pipeline is older than that
		}
		return c.compareOperands(a, b, results, e)
	}
	return &function{takes: "aa", condition: compile, prepare: checkComparedTime}
}

// compareOperands has shortcuts for the usual filters, in which b is a constant.
func (c *calculator) compareOperands(a, b *comparand, results [3]truth, e *Expr) func() truth {
	u := c.uses.useOf(e, 0)
	blamed := culprit(e)
	onlyEquality := results[0] == results[2]
	general := func(v, w *Value) truth {
		if v.kind <= Null || w.kind <= Null {
			u.values--
			return isUnknown
		}
		order, ok := c.compare(a, v, b, w, !onlyEquality)
		if !ok {
			c.noteMisfit(u, blamed, a, v, b, w)
			return isUnknown
		}
		return results[order+1]
	}
	left, right := a.operand, b.operand
	if b.constant && b.at.kind == String && b.quoted.kind != Time && isPlainText(b.at.text) {
		text, mayMisread := b.at.text, !onlyEquality || !b.isMarker
		return func() truth {
			u.values++
			switch v := left.get(); {
			case v.kind != String, mayMisread && mayBeTime(v.text):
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
		u.values++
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
	order, ok := c.compare(a, v, b, w, false)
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
		operands := c.comparands(e.Args)
		blamed := culprit(e)
		u := c.uses.useOf(e, 0)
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
				u.values++
				switch order, ok := c.compare(o, v, owner, best, true); {
				case !ok:
					c.noteMisfit(u, blamed, o, v, owner, best)
					return &nullResult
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
