package sql

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"ayder/query"
)

// declareTables checks the tables and the order of their joins.
func (b *binder) declareTables() {
	lookups := 0
	for i, t := range b.syntax.tables {
		table := query.Table{Name: cmp.Or(t.alias.text, t.topic.text), At: t.topic.at}
		if strings.Contains(t.topic.text, "*") {
			table.Pattern = t.topic.text
		} else {
			table.Topic = t.topic.text
		}
		if t.lookup {
			lookups++
		}
		switch {
		case !t.lookup && lookups > 0:
			b.fail(t.joinAt, "a JOIN within a time interval must come before every JOIN TABLE")
		case !t.lookup && i > 1:
			b.fail(t.joinAt, "a second JOIN within a time interval is not supported: write the first one to a topic "+
				"with CREATE PIPELINE, or write JOIN TABLE for a lookup")
		case lookups > lookupsMax:
			b.fail(t.joinAt, "the statement has more than %d of JOIN TABLE", lookupsMax)
		case t.lookup && t.right:
			b.fail(t.joinAt, "RIGHT and FULL JOIN TABLE are not supported: write JOIN TABLE or LEFT JOIN TABLE")
		case t.lookup && table.Pattern != "":
			b.fail(t.topic.at, "JOIN TABLE needs one compacted topic, not a pattern")
		case slices.ContainsFunc(b.tables, func(o query.Table) bool { return strings.EqualFold(o.Name, table.Name) }):
			b.fail(max(t.topic.at, t.alias.at), "two tables are named %s: give each its own alias", spell(table.Name))
		}
		if b.err != nil {
			return
		}
		b.tables = append(b.tables, table)
		b.tableOptions(&b.tables[i].Source, t.options)
	}
}

// finishTables narrows what is read to what the conditions let through, and puts the tables into the plan. The
// conditions stay in the plan too.
func (b *binder) finishTables(c conditions) {
	streams := len(b.tables) - len(b.plan.Lookups)
	ranges := make([]sourceRange, streams)
	for table := range ranges {
		// These comparisons are never true of NULL, so those of WHERE hold for each side of an outer join too.
		restricting := c.where
		if j := b.plan.Join; j != nil && !j.Sides[table].Outer {
			restricting = slices.Concat(restricting, c.on[1])
		}
		ranges[table] = b.rangeOf(table, restricting)
	}
	if j := b.plan.Join; j != nil && j.Sides[0].Time == nil && j.Sides[1].Time == nil {
		for table, partner := range []sourceRange{ranges[1], ranges[0]} {
			if !j.Sides[table].Outer {
				ranges[table].times.narrowNear(partner.times, j.SizeMs)
			}
		}
	}
	for i := range b.tables {
		t := &b.tables[i]
		if i < streams {
			ranges[i].applyTo(&t.Source)
			t.ExactRange = !b.inPipeline
		}
		if t.AllowedLatenessMs != nil && i >= streams {
			b.fail(t.At, "allowed_lateness does not apply to JOIN TABLE, whose topic is read whole")
		} else if t.AllowedLatenessMs != nil && t.ToTsMs == nil {
			b.fail(t.At, "a table's allowed_lateness applies only with an upper bound on _time. "+
				"That of a pipeline goes after its INTO topic")
		}
		if err := t.Check(); err != nil {
			b.fail(t.At, "%s", strings.TrimPrefix(err.Error(), "source.decode."))
		}
	}
	b.plan.From = b.tables[:streams:streams]
	for i := range b.plan.Lookups {
		b.plan.Lookups[i].Table = b.tables[streams+i]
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

type sourceRange struct{ times, offsets, partitions bounds }

func (r sourceRange) applyTo(s *query.Source) {
	if r.times.from > 0 && s.Start != "latest" { // after the latest message, the bound only filters
		s.FromTsMs, s.Start = new(uint64(r.times.from)), ""
	}
	s.ToTsMs, s.LeastOffset = r.times.end(), uint64(r.offsets.from)
	if p := r.partitions; s.Pattern == "" && p.to == p.from+1 && p.from <= math.MaxUint32 {
		s.GivenPartition = &p.from
	}
	if s.Pattern == "" {
		s.ToOffset = r.offsets.end()
	}
}

// mirrored is each comparison with its operands swapped.
var mirrored = map[string]string{"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

func (b *binder) rangeOf(table int, conditions []*query.Expr) sourceRange {
	all := bounds{0, unbounded}
	r := sourceRange{all, all, all}
	for _, e := range conditions {
		op := e.Op
		if mirrored[op] == "" {
			continue
		}
		column, limit := e.Args[0], e.Args[1]
		if isConstant(column) {
			column, limit = limit, column
			op = mirrored[op]
		}
		v := limit.Value
		isCount := v.Kind() == query.Int && v.Int() < unbounded-1
		switch {
		case !isConstant(limit):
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
