package sql

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"ayder/query"
)

// declareTables numbers the tables, and binds those that are subqueries.
func (b *binder) declareTables() {
	tables := slices.Clone(b.syntax.tables)
	for i := range tables {
		tables[i].position = i
	}
	others := slices.DeleteFunc(slices.Clone(tables), func(t tableSyntax) bool { return t.list != nil })
	b.syntax.tables = append(others, slices.DeleteFunc(tables, func(t tableSyntax) bool { return t.list == nil })...)
	b.subqueries = make([]*subquery, len(tables))
	for i := 0; i < len(b.syntax.tables) && b.err == nil; i++ {
		b.declareTable(i, &b.syntax.tables[i])
	}
}

func (b *binder) declareTable(i int, t *tableSyntax) {
	table := query.Table{Name: cmp.Or(t.alias.text, t.topic.text), At: t.topic.at}
	switch {
	case t.branches != nil:
		b.subqueries[i] = b.bindSubquery(t)
		table.Subqueries = b.subqueries[i].plans()
	case t.list != nil:
		table.Name = cmp.Or(table.Name, "unnest")
		b.checkUnnest(t)
	case strings.Contains(t.topic.text, "*"):
		table.Pattern = t.topic.text
	default:
		table.Topic = t.topic.text
	}
	switch {
	case b.err != nil:
		return
	case t.lookup && t.right:
		b.fail(t.joinAt, "RIGHT and FULL JOIN TABLE are not supported: write JOIN TABLE or LEFT JOIN TABLE")
	case t.lookup && table.Pattern != "":
		b.fail(t.topic.at, "JOIN TABLE needs one compacted topic, not a pattern")
	case slices.ContainsFunc(b.tableNames(), func(name string) bool { return strings.EqualFold(name, table.Name) }):
		b.fail(max(t.topic.at, t.alias.at), "two tables are named %s: give each its own alias", spell(table.Name))
	}
	b.tables = append(b.tables, table)
	if t.branches != nil {
		b.exportDistinct(i)
	} else {
		b.tableOptions(&b.tables[i].Source, t.options)
	}
}

// inTextOrder lists the tables as FROM has them.
func (b *binder) inTextOrder() []int {
	order := make([]int, len(b.tables))
	for table, t := range b.syntax.tables {
		order[t.position] = table
	}
	return order
}

// tablesBefore has a bit for each that FROM has before that one.
func (b *binder) tablesBefore(table int) (bits uint) {
	for _, earlier := range b.inTextOrder()[:b.syntax.tables[table].position] {
		bits |= 1 << earlier
	}
	return bits
}

// finishTables narrows what is read to what the conditions let through, and puts the tables into the plan. The
// conditions stay in the plan too. more are those that the block which reads this one has for its rows.
func (b *binder) finishTables(more []*query.Expr) {
	streams := len(b.tables) - len(b.plan.Lookups) - len(b.plan.Unnests)
	ranges := make([]sourceRange, streams)
	for table := range ranges {
		// These comparisons are never true of NULL, so those of WHERE hold for each side of an outer join too.
		restricting := slices.Concat(b.conditions.where, more)
		if j := b.plan.Join; j != nil && !j.Sides[table].Outer {
			restricting = append(restricting, b.conditions.on[1]...)
		}
		ranges[table] = b.rangeOf(table, restricting)
		if b.subqueries[table] != nil {
			b.finishSubquery(table, restricting)
		}
		if b.base != nil {
			b.finishOvers(restricting)
		}
	}
	if j := b.plan.Join; j != nil && j.Sides[0].Time == nil && j.Sides[1].Time == nil {
		for table, partner := range []sourceRange{ranges[1], ranges[0]} {
			if !j.Sides[table].Outer {
				ranges[table].times.narrowNear(partner.times, j.SizeMs)
			}
		}
	}
	for i := range streams + len(b.plan.Lookups) {
		t := &b.tables[i]
		if t.Subqueries != nil {
			continue
		}
		if i < streams {
			t.Start = b.start
			ranges[i].applyTo(&t.Source)
			t.ExactRange = !b.inPipeline
		}
		b.checkTopic(t, i >= streams)
	}
	b.plan.From, b.plan.ZoneRules = b.tables[:streams:streams], b.zoneRules
	for i := range b.plan.Lookups {
		b.plan.Lookups[i].Table = b.tables[streams+i]
	}
	for i := 0; b.mixesDigits && i < len(b.subscripted); i++ { // it is stored, and keeps the meaning that it had
		b.subscripted[i].Subscripts = 0
	}
}

func (b *binder) checkTopic(t *query.Table, isLookup bool) {
	if t.AllowedLatenessMs != nil && isLookup {
		b.fail(t.At, "allowed_lateness does not apply to JOIN TABLE, whose topic is read whole")
	} else if t.AllowedLatenessMs != nil && t.ToTsMs == nil {
		b.fail(t.At, "a table's allowed_lateness applies only with an upper bound on _time. "+
			"That of a pipeline goes after its INTO topic")
	}
	if t.Changes && isLookup {
		b.fail(t.At, "changes does not apply to JOIN TABLE, which finds the current row")
	} else if t.Changes && b.inPipeline {
		b.fail(t.At, "changes applies only to a query: a pipeline always reads the changes of a compacted topic")
	}
	if err := t.Check(); err != nil {
		b.fail(t.At, "%s", strings.TrimPrefix(err.Error(), "source.decode."))
	}
}

// bounds are whole numbers from one on, and before another.
type bounds struct{ from, to int64 }

const unbounded = math.MaxInt64

// narrowNear leaves what is no further than a distance from the other bounds.
func (r *bounds) narrowNear(other bounds, distance int64) {
	r.from = max(r.from, other.from-distance)
	if other.to != unbounded {
		r.to = min(r.to, other.to+distance)
	}
}

// end is the upper bound as a source has it.
func (r bounds) end() *uint64 {
	if r.to == unbounded {
		return nil
	}
	return new(uint64(max(r.to, r.from)))
}

type sourceRange struct {
	times, offsets, partitions bounds
	keys                       []query.Value // nil: all
}

func (r sourceRange) applyTo(s *query.Source) {
	if r.times.from > 0 && s.Start != "latest" { // after the latest message, the bound only filters
		s.FromTsMs, s.Start = new(uint64(r.times.from)), ""
	}
	s.ToTsMs, s.LeastOffset = r.times.end(), uint64(r.offsets.from)
	s.OnlyKeys = r.keys
	if p := r.partitions; s.Pattern == "" && p.to == p.from+1 && p.from <= math.MaxUint32 {
		s.GivenPartition = &p.from
	}
	if s.Pattern == "" {
		s.ToOffset = r.offsets.end()
	}
}

// mirrored is each comparison with its operands swapped.
var mirrored = map[string]string{"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

// comparison takes apart one of something with a constant. column is nil for any other condition.
func comparison(e *query.Expr) (column *query.Expr, op string, limit *query.Expr) {
	switch {
	case mirrored[e.Op] == "":
	case isConstant(e.Args[1]):
		return e.Args[0], e.Op, e.Args[1]
	case isConstant(e.Args[0]):
		return e.Args[1], mirrored[e.Op], e.Args[0]
	}
	return nil, "", nil
}

func (b *binder) rangeOf(table int, conditions []*query.Expr) sourceRange {
	all := bounds{0, unbounded}
	r := sourceRange{times: all, offsets: all, partitions: all}
	for _, e := range conditions {
		if keys := wantedKeys(e, table); keys != nil && !b.inPipeline {
			r.keys = keys
		}
		column, op, limit := comparison(e)
		if column == nil {
			continue
		}
		v := limit.Value
		isCount := v.Kind() == query.Int && v.Int() < unbounded-1
		switch {
		case isMeta(column, table, query.MetaTime):
			if ms, ok := v.TimeMs(); ok {
				r.times.narrow(op, ms, holds(op, timeValue(ms), limit))
			}
		case isMeta(column, table, query.MetaOffset) && isCount:
			r.offsets.narrow(op, v.Int(), holds(op, v, limit))
		case isMeta(column, table, query.MetaPartition) && isCount:
			r.partitions.narrow(op, v.Int(), holds(op, v, limit))
		}
		if b.inPipeline && (r.times.to != unbounded || r.offsets.to != unbounded) {
			b.fail(e.At, "an upper bound on %s is not supported in a pipeline, which has no end: leave it out, "+
				"or run a query", column.Name)
		}
	}
	return r
}

// wantedKeys returns the constants of a condition such as _key = 'a' or _key IN ('a', 'b'), if an index finds them.
func wantedKeys(e *query.Expr, table int) (keys []query.Value) {
	column, op, limit := comparison(e)
	wanted := []*query.Expr{limit}
	if e.Op == "in" {
		column, wanted = e.Args[0], e.Args[1:]
	} else if op != "=" {
		return nil
	}
	for _, key := range wanted {
		if !isMeta(column, table, query.MetaKey) || !isConstant(key) || !query.FindsKeys(key.Value) {
			return nil
		}
		keys = append(keys, key.Value)
	}
	return keys
}

// holds reports whether a comparison is true of v.
func holds(op string, v query.Value, limit *query.Expr) bool {
	result, _ := query.Fold(&query.Expr{Op: op, Args: []*query.Expr{{Op: query.OpConstant, Value: v}, limit}})
	return result.Kind() == query.Bool && result.Bool()
}

// narrow applies a comparison with a constant that is n when rounded down. included says whether n itself passes.
func (r *bounds) narrow(op string, n int64, included bool) {
	from, to := n+1, n
	if included {
		from, to = n, n+1
	}
	if op[0] != '<' {
		r.from = max(r.from, from)
	}
	if op[0] != '>' {
		r.to = min(r.to, to)
	}
}
