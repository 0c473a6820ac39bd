package query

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
	return &q
}

// withRules returns a copy for one operator.
func (j Join) withRules(r *rules) *Join {
	j.rules = r
	for i := range j.sides {
		j.sides[i].rules = r
	}
	return &j
}

// withRules returns a copy for one operator.
func (p Program) withRules(r *rules) *Program {
	p.rules, p.query = r, p.query.withRules(r)
	p.query.program = &p
	if p.join != nil {
		p.join = p.join.withRules(r)
		p.join.program = &p
		for i := range p.join.sides {
			p.join.sides[i].program = &p
		}
	}
	return &p
}
