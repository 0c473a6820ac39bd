package query

// A topic may have events of several kinds, in bursts. Those that a filter rules out need not have its other fields,
// nor a row in its lookups.

// screener tells whether the filter is false for the message at hand, and not just null for lack of a field.
type screener interface{ rulesOut() bool }

// screen is the screener of a statement. It has a calculator of its own, so that it changes no count and no limit.
type screen struct {
	calc  *calculator
	terms []*Expr
	tests []func() truth // nil until they are needed
}

// screenBytesMax bounds a screen's work on a row, which nobody meters. Beyond it, a condition is null.
const screenBytesMax = 4 << 10

// newScreen takes the terms of a filter that need only so many tables.
func (p *Program) newScreen(filter *Expr, tables int, values []Value, slot func(*Expr) int) *screen {
	s := &screen{calc: p.newCalculator(values, slot, nil)}
	s.calc.textsMax, s.calc.workMax = screenBytesMax, screenBytesMax
	for _, e := range termsOf(filter) {
		if !e.reads(func(leaf *Expr) bool { return leaf.Table >= tables }) {
			s.terms = append(s.terms, e)
		}
	}
	return s
}

func (s *screen) rulesOut() bool {
	if len(s.tests) < len(s.terms) {
		s.tests = s.calc.conditions(s.terms)
	}
	s.calc.reset()
	for _, holds := range s.tests {
		if holds() == isFalse {
			return true
		}
	}
	return false
}

// termsOf lists what must all hold for a filter, which may be nil.
func termsOf(filter *Expr) []*Expr {
	switch {
	case filter == nil:
		return nil
	case filter.Op == "and":
		return filter.Args
	}
	return []*Expr{filter}
}

// reads reports whether e, which may be nil, has such a column.
func (e *Expr) reads(is func(leaf *Expr) bool) (found bool) {
	e.Walk(func(e *Expr) { found = found || (e.isColumn() && is(e)) })
	return found
}

// rulesOut implements screener for the JSON form, which has no null: a comparison with what is not there stands for it.
func (e *evaluator) rulesOut() bool {
	comparesAbsent := func(c *condition) bool {
		return c.part == partField && c.op != opExists && e.values[c.place].kind <= Null
	}
	for i := range e.q.filter {
		if c := &e.q.filter[i]; !c.has(comparesAbsent) && !e.matcher.holds(c, e.values) {
			return true
		}
	}
	return false
}

// has reports whether c is or contains such a test.
func (c *condition) has(is func(*condition) bool) bool {
	for i := range c.inner {
		if c.inner[i].has(is) {
			return true
		}
	}
	return c.op > opNot && is(c)
}
