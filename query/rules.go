package query

import "slices"

// rules says whether an operator still runs by the rules of 0.8.0, as it must while it replays the steps of that
// release. All parts of an operator share one, and Windowed.Upgrade switches it between two messages.
//
// Nil is today's rules. Queries have those, and so do operators without a state, whose rows are never made again.
type rules struct{ upgraded bool }

// former reports whether the rules of 0.8.0 apply. Ask for each message: the answer may change after compiling.
func (r *rules) former() bool { return r != nil && !r.upgraded }

// upgrade reports whether it has changed the rules.
func (r *rules) upgrade() bool {
	if !r.former() {
		return false
	}
	r.upgraded = true
	return true
}

// withRules returns a copy for one operator.
func (q Query) withRules(r *rules) *Query {
	q.rules = r
	q.fields = q.fields.withRules(r)
	q.measures = slices.Clone(q.measures)
	for i := range q.measures {
		q.measures[i].rules = r
	}
	return &q
}

func (f fieldSet) withRules(r *rules) *fieldSet {
	f.rules = r
	return &f
}

// withRules may be called on nil.
func (l *tableLayout) withRules(r *rules) *tableLayout {
	if l == nil {
		return nil
	}
	own := *l
	own.fields = l.fields.withRules(r)
	return &own
}

// withRules returns a copy for one operator.
func (j Join) withRules(r *rules) *Join {
	j.rules = r
	for i := range j.sides {
		j.sides[i].rules, j.sides[i].fields = r, j.sides[i].fields.withRules(r)
	}
	return &j
}

// withRules returns a copy for one operator.
func (p Program) withRules(r *rules) *Program {
	p.rules, p.query = r, p.query.withRules(r)
	p.query.program = &p
	p.layouts = slices.Clone(p.layouts)
	p.timeLayout = p.timeLayout.withRules(r)
	p.Order = slices.Clone(p.Order)
	for i := range p.From { // a replay has the rows that its lookups found
		p.layouts[i] = p.layouts[i].withRules(r)
	}
	for i := range p.Order {
		p.Order[i].rules = r
	}
	if p.join != nil {
		p.join = p.join.withRules(r)
		p.join.program = &p
		for i := range p.join.sides {
			p.join.sides[i].program = &p
		}
	}
	return &p
}
