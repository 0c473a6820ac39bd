package query

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// selectUses know what became of the values of a statement's operations. They are found by their expressions, so they
// outlive the calculators, which an idle pipeline makes again.
type selectUses struct {
	uses  map[useKey]*use
	ranks map[*Expr]*rankCounts

	// The same, in the order in which they were compiled.
	useList  []*use
	rankList []*rankCounts
}

// useKey is an operation, or an expression in a role outside of one.
type useKey struct {
	expr *Expr
	role byte // 0, or the letter of the type that it needs
}

// useOf may be called on nil, and then returns one that nobody looks at.
func (s *selectUses) useOf(e *Expr, role byte) *use {
	if s == nil {
		return new(use)
	}
	u := s.uses[useKey{e, role}]
	if u == nil {
		u = new(use)
		if s.uses == nil {
			s.uses = map[useKey]*use{}
		}
		s.uses[useKey{e, role}], s.useList = u, append(s.useList, u)
	}
	return u
}

func (s *selectUses) ranksOf(p *Program, e *Expr) *rankCounts {
	c := s.ranks[e]
	if c == nil {
		c = &rankCounts{expr: e, isField: p.passesField(e)}
		if s.ranks == nil {
			s.ranks = map[*Expr]*rankCounts{}
		}
		s.ranks[e], s.rankList = c, append(s.rankList, c)
	}
	return c
}

// ranksOfKey is for the i-th term of an order. It is nil if nothing in that can be unusable.
func (s *selectUses) ranksOfKey(p *Program, order []SortKey, i int) *rankCounts {
	e := order[i].Expr
	if order[i].Implied || e.hasOneType() {
		return nil
	}
	ranks := s.ranksOf(p, e)
	ranks.asText = order[i].asText
	ranks.breaksTies = order[0].Expr != e
	return ranks
}

// passesField reports whether a value of e may be that of a field, unchanged. p is nil for a subquery's expression,
// whose aggregates have judged their values themselves.
func (p *Program) passesField(e *Expr) bool {
	if e.Origins != nil {
		return slices.ContainsFunc(e.Origins, (*Program)(nil).passesField)
	}
	switch e.Op {
	case OpGroup:
		return p.passesField(p.Groups[e.Index].Expr)
	case OpAggregate:
		return p != nil && p.query.measures[e.Index].op.passesValue() && p.passesField(p.Aggregates[e.Index].Args[0])
	case "case", "if":
		for i, arg := range e.Args {
			if (i%2 == 1 || i == len(e.Args)-1) && p.passesField(arg) {
				return true
			}
		}
	case "coalesce", "ifnull", "greatest", "least":
		return slices.ContainsFunc(e.Args, p.passesField)
	case "nullif":
		return p.passesField(e.Args[0])
	}
	return e.Op == OpField || e.takesItem()
}

// markTextKeys finds the terms of ORDER BY that the statement has cast to text.
func (p *Program) markTextKeys() {
	p.Order = slices.Clone(p.Order)
	for i, k := range p.Order {
		e := k.Expr
		if e.Op == OpGroup {
			e = p.Groups[e.Index].Expr
		} else if e.Op == OpAggregate && len(p.Aggregates[e.Index].Args) > 0 {
			e = p.Aggregates[e.Index].Args[0]
		}
		p.Order[i].asText = e.isCastToText()
	}
}

// usesBytes is about what they hold.
func (s *selectUses) usesBytes() int { return 128*len(s.useList) + 1024*len(s.rankList) }

// restartRanks is for when a pipeline has closed a window.
func (s *selectUses) restartRanks() {
	for _, c := range s.rankList {
		c.restart()
	}
}

// newCalculator is for the expressions of p. counts may be nil.
func (p *Program) newCalculator(values []Value, slot func(leaf *Expr) int, counts *selectCounts) *calculator {
	c := newCalculator(values, slot, func(*Expr) {})
	c.rules = p.rules
	if counts != nil {
		c.unusable, c.uses = counts.noteUnusable, &counts.selectUses
	}
	return c
}

// sortKey compiles the i-th term of ORDER BY.
func (c *calculator) sortKey(p *Program, i int) func() *Value {
	value, ranks := c.value(p.Order[i].Expr), c.uses.ranksOfKey(p, p.Order, i)
	if ranks == nil {
		return value
	}
	return func() *Value {
		v := value()
		ranks.note(v)
		return v
	}
}

func (e *Expr) hasOneType() bool {
	if e.Op == OpMeta {
		return e.Name == MetaTopic || e.Name == MetaPartition || e.Name == MetaOffset || e.Name == MetaTime
	}
	return len(e.Origins) == 1 && e.Origins[0].hasOneType()
}

// errProse ends a run that has taken a column of text for one of times. See withProse.
var errProse = errors.New("a column is to be ranked as text")

func (r *selectRun) checkProse() error {
	if r.out.streamed || r.result.TruncatedBy == "time" ||
		!slices.ContainsFunc(r.sql.counts.rankList, (*rankCounts).isProse) {
		return nil
	}
	return errProse
}

// withProse returns a copy that ranks as text what these counts have shown to be that. A run cannot change its mind
// on the way, since it has dropped the values that lost.
func (p *Program) withProse(c *selectCounts) *Program {
	p = p.withRules(nil)
	p.orderAsText(c)
	for i, ranks := range c.ofMeasures {
		if ranks != nil && ranks.isProse() {
			p.query.measures[i].asText = true
		}
	}
	for i, k := range p.Order {
		if ranks := c.ranks[k.Expr]; ranks != nil && ranks.isProse() {
			p.Order[i].asText = true
		}
	}
	return p
}

// outranks reports whether an aggregate of a query has found only unusable values in these cells, of which it shows v.
// A pipeline cannot know what its other windows will have.
func (r *groupRow) outranks(a *aggregation, cells []int32, measure int, v *Value) bool {
	ranks := r.counts.ofMeasures[measure]
	if ranks == nil || ranks.outranked == 0 || a.continuous {
		return false
	}
	if s, ok := a.cells.columns[measure].collector.(*rankedValues); ok {
		v = &s.winner(cells, &a.q.measures[measure]).rank
	}
	return classOf(v) < ranks.top
}

// check fails a query whose unusable values are more than odd ones among good ones. The error is an *ExprError.
func (c *selectCounts) check() error {
	for _, u := range c.allUses() {
		if err := u.check(); err != nil {
			return err
		}
	}
	for _, ranks := range c.rankList {
		if err := ranks.check(); err != nil {
			return err
		}
	}
	return nil
}

// allUses adds those of the fields that are declared times.
func (c *selectCounts) allUses() (all []*use) {
	for _, t := range c.tables {
		for _, column := range t.columns {
			u := column.asTime
			u.values = t.messages - column.missing - column.nulls
			all = append(all, &u)
		}
	}
	return slices.Concat(all, c.useList)
}

// unusableWarnings give the count of each expression with unusable values, and the reason for one of them.
func (c *selectCounts) unusableWarnings() (list []string) {
	reasons := map[string]string{}
	for _, t := range c.tables {
		for _, column := range t.columns {
			if column.notFinite > 0 {
				reasons[column.name] = "it is infinite, or not a number"
			}
		}
	}
	for _, u := range c.allUses() {
		if u.refused > 0 {
			reasons[u.blamed.Text] = cmp.Or(reasons[u.blamed.Text], u.reason)
		} else if err := u.check(); err != nil {
			list = append(list, fmt.Sprintf("%s may be misread: %s", u.blamed.Text, u.reason))
		}
	}
	for _, ranks := range c.rankList {
		reason := ranks.misrank
		if ranks.unusable() > 0 {
			reason, _ = ranks.reason()
		}
		reasons[ranks.expr.Text] = cmp.Or(reasons[ranks.expr.Text], reason)
		if err := ranks.checkSpelling(); err != nil {
			list = append(list, err.Error())
		}
	}
	unusable := c.unusableByText()
	for _, text := range sortedNames(unusable) {
		warning := fmt.Sprintf("%s has an unusable value in %s, which counts as null",
			text, plural(unusable[text], "row"))
		if reasons[text] != "" {
			warning += ": " + reasons[text]
		}
		list = append(list, warning)
	}
	return slices.Compact(list)
}
