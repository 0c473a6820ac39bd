package sql

import (
	"math"
	"slices"

	"ayder/query"
)

func (b *binder) hasIntervalJoin() bool { return len(b.tables) > 1 && b.syntax.tables[1].isStream() }

// conditions are those of a statement, each cut at its ANDs.
type conditions struct {
	where []*query.Expr
	on    [][]*query.Expr // by table
}

func (b *binder) bindConditions() {
	c := &b.conditions
	c.on = make([][]*query.Expr, len(b.tables))
	for i, t := range b.syntax.tables {
		if t.on != nil {
			c.on[i] = conjuncts(nil, b.condition(t.on, scope{clause: "ON", tables: b.tablesBefore(i) | 1<<i}))
		}
	}
	if n := b.syntax.where; n != nil {
		s := b.scope("WHERE")
		s.aliases = len(b.outputs)
		c.where = conjuncts(nil, b.condition(n, s))
	}
}

func (b *binder) condition(n *node, s scope) *query.Expr {
	e := b.root(b.expr(n, s))
	if kind := e.Value.Kind(); isConstant(e) && kind != query.Bool && kind > query.Null {
		b.fail(n.at, "%s needs a condition, and %s is a constant that is neither TRUE nor FALSE",
			s.clause, brief(e.Text))
	}
	return e
}

func conjuncts(all []*query.Expr, e *query.Expr) []*query.Expr {
	switch {
	case e.Op == "and":
		for _, arg := range e.Args {
			all = conjuncts(all, arg)
		}
	case !isConstant(e) || e.Value.Kind() != query.Bool || !e.Value.Bool():
		all = append(all, e)
	}
	return all
}

// allOf joins conditions by AND. It is nil for none.
func allOf(conditions []*query.Expr) *query.Expr {
	switch len(conditions) {
	case 0:
		return nil
	case 1:
		return conditions[0]
	}
	return &query.Expr{Op: "and", Args: conditions, Text: conditions[0].Text + " AND ...", At: conditions[0].At}
}

// placeConditions gives each condition to the earliest step of the plan that keeps its meaning.
func (b *binder) placeConditions() {
	c, where := b.conditions, b.conditions.where
	if b.hasIntervalJoin() {
		where = b.intervalJoin(c.on[1], where)
	}
	b.plan.Where = allOf(where)
	for i, t := range b.syntax.tables {
		if t.lookup {
			b.lookup(i, c.on[i])
		} else if t.list != nil {
			b.plan.Unnests[i-len(b.tables)+len(b.plan.Unnests)].On = allOf(c.on[i])
		}
	}
}

func (b *binder) lookup(table int, on []*query.Expr) {
	t := b.syntax.tables[table]
	for i, e := range on {
		for side := 0; side < 2 && e.Op == "="; side++ {
			if key := e.Args[1-side]; isMeta(e.Args[side], table, query.MetaKey) && !b.reads(key, table) {
				others := slices.Concat(on[:i], on[i+1:])
				b.plan.Lookups = append(b.plan.Lookups, query.Lookup{Key: key, On: allOf(others), Left: t.left})
				return
			}
		}
	}
	if b.lookupByFields(table, on) {
		return
	}
	b.fail(t.on.at, "JOIN TABLE finds a row by its message's key: write ON %s = ...", b.qualified(table, query.MetaKey))
}

func (b *binder) reads(e *query.Expr, table int) bool { return b.facts[e].tables&(1<<table) != 0 }

// The tables of an interval join, as in facts.
const (
	leftTable  = 1
	rightTable = 2
	bothTables = leftTable | rightTable
)

// intervalJoin makes the join of the first two tables, and returns what is left of where.
func (b *binder) intervalJoin(on, where []*query.Expr) (rest []*query.Expr) {
	t := b.syntax.tables[1]
	j := &query.IntervalJoin{Sides: [2]query.JoinedSide{{Outer: t.left}, {Outer: t.right}}}
	var filters [2][]*query.Expr
	on = slices.Clone(on)
	for _, e := range where {
		switch tables := b.facts[e].tables; {
		case tables == leftTable && !t.right, tables == rightTable && !t.left: // that side is never filled with nulls
			filters[tables-1] = append(filters[tables-1], e)
		case tables == bothTables && !t.left && !t.right:
			on = append(on, e)
		default:
			rest = append(rest, e)
		}
	}
	var others []*query.Expr
	for _, e := range on {
		tables := b.facts[e].tables
		if (tables == leftTable && !t.left) || (tables == rightTable && !t.right) {
			filters[tables-1] = append(filters[tables-1], e)
		} else if !b.addKey(j, e) {
			others = append(others, e)
		}
	}
	j.On = allOf(others)
	j.Sides[0].Filter, j.Sides[1].Filter = allOf(filters[0]), allOf(filters[1])
	if j.Sides[0].Keys == nil {
		b.fail(t.on.at, "a join without a key is not supported: add a condition such as %s = %s, with AND",
			b.qualified(0, "id"), b.qualified(1, "id"))
	}
	b.joinInterval(j, others)
	b.plan.Join = j
	return rest
}

// addKey takes a condition that compares the two sides for equality.
func (b *binder) addKey(j *query.IntervalJoin, e *query.Expr) bool {
	if e.Op != "=" || len(j.Sides[0].Keys) == query.JoinKeysMax {
		return false
	}
	left, right := e.Args[0], e.Args[1]
	if b.facts[left].tables == rightTable {
		left, right = right, left
	}
	if b.facts[left].tables != leftTable || b.facts[right].tables != rightTable {
		return false
	}
	j.Sides[0].Keys, j.Sides[1].Keys = append(j.Sides[0].Keys, left), append(j.Sides[1].Keys, right)
	return true
}

// span is what the conditions say of the right side's time minus the left side's.
type span struct {
	times          [2]*query.Expr
	leastMs, maxMs int64
	hasInterval    bool
}

// joinInterval finds the times of a join, and how far they may be apart.
func (b *binder) joinInterval(j *query.IntervalJoin, on []*query.Expr) {
	spans := make(map[[2]int]*span)
	var best *span
	for _, e := range on {
		d, ok := b.difference(e)
		if !ok {
			continue
		}
		key := [2]int{b.facts[d.times[0]].id, b.facts[d.times[1]].id}
		s := spans[key]
		if s == nil {
			s = &span{times: d.times, leastMs: -math.MaxInt64, maxMs: math.MaxInt64}
			spans[key] = s
		}
		if d.signs[1] > 0 {
			s.maxMs = min(s.maxMs, -d.leastMs)
		} else {
			s.leastMs = max(s.leastMs, d.leastMs)
		}
		s.hasInterval = s.hasInterval || d.hasInterval
		if s.hasInterval && s.sizeMs() < math.MaxInt64 && (best == nil || s.sizeMs() < best.sizeMs()) {
			best = s
		}
	}
	for i, left := range j.Sides[0].Keys { // the rows of windows that are the same
		if right := j.Sides[1].Keys[i]; best == nil && isBoundOfWindows(left) && isBoundOfWindows(right) {
			best = &span{times: [2]*query.Expr{left, right}}
		}
	}
	at := b.syntax.tables[1].on.at
	switch {
	case best == nil && slices.ContainsFunc(on, hasMonths):
		b.fail(at, "the interval of a join"+needsFixedLength)
	case best == nil && b.joinsGroups():
		b.fail(at, "a join without a time interval is not supported: give both subqueries the same window, and add "+
			"AND %s = %s to ON. Without windows, write UNION ALL and then GROUP BY the key, or an aggregate with OVER",
			b.qualified(0, "window_start"), b.qualified(1, "window_start"))
	case best == nil:
		b.fail(at, "a join without a time interval is not supported: add AND %s BETWEEN %s - INTERVAL '1 minute' AND "+
			"%[2]s + INTERVAL '1 minute' to ON, or write JOIN TABLE to look up a compacted topic",
			b.qualified(1, query.MetaTime), b.qualified(0, query.MetaTime))
	case best.sizeMs() > query.WindowMsMax:
		b.fail(at, "the interval of a join can be at most 100 years")
	case best.leastMs > best.maxMs:
		b.fail(at, "the interval of this join is empty: write the earlier bound first")
	default:
		j.SizeMs = best.sizeMs()
		j.Sides[0].BoundMs, j.Sides[1].BoundMs = max(best.maxMs, 0), max(-best.leastMs, 0)
		for side, time := range best.times {
			if !isMeta(time, side, query.MetaTime) {
				j.Sides[side].Time = time
			}
		}
	}
}

// joinsGroups reports whether a side is a subquery with groups, whose rows have no time of a message.
func (b *binder) joinsGroups() bool {
	isGrouped := func(s *query.Select) bool { return s.Grouped }
	return slices.ContainsFunc(b.subqueries[:2], func(sub *subquery) bool {
		return sub != nil && slices.ContainsFunc(sub.plans(), isGrouped)
	})
}

func isBoundOfWindows(e *query.Expr) bool {
	return originates(e, query.OpWindowStart, "") || originates(e, query.OpWindowEnd, "")
}

func (s *span) sizeMs() int64 { return max(s.maxMs, -s.maxMs, s.leastMs, -s.leastMs) }

// difference is a comparison in the form: one side's time, minus the other's, plus intervals, is at most zero.
type difference struct {
	times       [2]*query.Expr
	signs       [2]int64
	leastMs     int64 // the sum of the intervals, rounded down
	hasInterval bool
}

func (b *binder) difference(e *query.Expr) (d difference, ok bool) {
	sign := int64(1)
	switch e.Op {
	case "<", "<=":
	case ">", ">=":
		sign = -1
	default:
		return d, false
	}
	ok = b.addTerm(&d, e.Args[0], sign) && b.addTerm(&d, e.Args[1], -sign)
	return d, ok && d.signs[0]*d.signs[1] < 0
}

func (b *binder) addTerm(d *difference, e *query.Expr, sign int64) bool {
	isInterval := func(e *query.Expr) bool { return e.Value.Kind() == query.Duration }
	tables := b.facts[e].tables
	switch {
	case isInterval(e):
		ms, whole := e.Value.DurationMs()
		ms = min(max(ms, -2*query.WindowMsMax), 2*query.WindowMsMax) // too long anyway, and the sum cannot overflow
		if sign < 0 && !whole {
			ms++
		}
		d.leastMs += sign * ms
		d.hasInterval = true
		return true
	case (e.Op == "+" || e.Op == "-") && (tables == bothTables || slices.ContainsFunc(e.Args, isInterval)):
		second := sign
		if e.Op == "-" {
			second = -sign
		}
		return b.addTerm(d, e.Args[0], sign) && b.addTerm(d, e.Args[1], second)
	case (tables == leftTable || tables == rightTable) && d.times[tables-1] == nil:
		d.times[tables-1], d.signs[tables-1] = e, sign
		return true
	}
	return false
}
