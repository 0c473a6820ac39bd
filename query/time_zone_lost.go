package query

import (
	"bytes"
	"slices"
)

// AT TIME ZONE converts one way for an instant, and the other way for a time without a zone. Group keys, arrays,
// objects and the states of min, max, arg_min and arg_max keep text as it is, but any Time as an instant. So a
// statement that would need the difference after them is refused.

// zoning is what AT TIME ZONE can know of an expression's times. Of several, the highest counts.
type zoning uint8

const (
	zoneKnown  zoning = iota // it is an instant or a local time, or no time
	zoneInText               // it may be text, which says whether it has a zone
	zoneInTime               // it may be a Time without one
	zoneLost                 // and such a Time has become an instant since
)

// zonings has those that were found, since blocks share their columns.
type zonings map[*Expr]zoning

// CheckZones returns an *ExprError for such a statement.
func (s *Select) CheckZones() (err error) {
	z := zonings{}
	for _, b := range s.Blocks() {
		for _, root := range slices.Concat(b.rowExprs(), b.sideExprs(0), b.sideExprs(1), []*Expr{b.Having}) {
			root.Walk(func(e *Expr) {
				if err == nil && e.Op == "timezone" && z.of(b, e.Args[1]) == zoneLost {
					err = exprError(e, "%s may have had no zone before GROUP BY, an aggregate or an array made it an "+
						"instant: write AT TIME ZONE before that step, or here ::TIMESTAMPTZ AT TIME ZONE if it "+
						"is one", e.Args[1].Text)
				}
			})
		}
	}
	return err
}

func (z zonings) of(block *Select, e *Expr) zoning {
	found, known := z[e]
	if !known {
		found = z.find(block, e)
		z[e] = found
	}
	return found
}

func (z zonings) find(block *Select, e *Expr) (found zoning) {
	switch e.Op {
	case OpConstant:
		return e.Value.zoning()
	case OpField, OpMeta:
		return z.ofColumn(block, e)
	case OpGroup:
		return z.of(block, block.Groups[e.Index].Expr).stored()
	case OpAggregate:
		return z.ofCall(block, &block.Aggregates[e.Index])
	case OpWindowStart, OpWindowEnd, "timezone", "now", "to_timestamp", "epoch_ms", "make_timestamp",
		"make_timestamp_ns", "*", "/":
		return zoneKnown
	case "case", "if", "coalesce", "ifnull", "nullif", "greatest", "least":
		for i, arg := range e.Args {
			if (e.Op != "case" && e.Op != "if") || i%2 == 1 || i == len(e.Args)-1 {
				found = max(found, z.of(block, arg))
			}
		}
		return found
	case "list_value", "json_object", "member", "list_slice", "list_concat", "list_min", "list_max":
		for _, arg := range e.Args {
			found = max(found, z.of(block, arg).stored())
		}
		return found
	case "+", "-", "date_add":
		for _, arg := range e.Args {
			found = max(found, z.of(block, arg).asTime())
		}
		return found
	case "date_trunc", "datetrunc", "time_bucket":
		if zoneArgument(e) >= 0 {
			return zoneKnown
		}
		return z.of(block, e.Args[1]).asTime()
	case "strptime", "try_strptime":
		if bytes.Contains(e.Args[1].Value.text, []byte("%z")) {
			return zoneKnown
		}
		return zoneInTime
	case "cast":
		switch string(e.Args[1].Value.text) {
		case "timestamp", "datetime", "timestamp without time zone":
			return z.of(block, e.Args[0]).asTime()
		case "timestamptz", "timestamp with time zone", "interval":
			return zoneKnown
		}
	}
	return zoneInText
}

func (v Value) zoning() zoning {
	if t, _ := v.toTime(); t.variant != zoneless {
		return zoneKnown
	} else if v.kind == String {
		return zoneInText
	}
	return zoneInTime
}

func (z zonings) ofColumn(block *Select, e *Expr) (found zoning) {
	if e.Table >= block.firstUnnest() {
		return z.of(block, block.Unnests[e.Table-block.firstUnnest()].List)
	}
	if e.Table >= len(block.From) || block.From[e.Table].Subqueries == nil {
		if e.hasOneType() {
			return zoneKnown
		}
		return zoneInText
	}
	for _, branch := range block.From[e.Table].Subqueries {
		found = max(found, z.ofResult(branch, e))
	}
	return found
}

// ofResult is for a column of a block's rows.
func (z zonings) ofResult(block *Select, column *Expr) zoning {
	if block.Over == nil {
		return z.of(block, block.column(column.Name))
	}
	for _, call := range block.Over.Calls {
		if call.Column == column.Name {
			return z.ofCall(block, &call.AggregateCall)
		}
	}
	return z.ofColumn(block, block.origin(column))
}

func (z zonings) ofCall(block *Select, call *AggregateCall) zoning {
	switch call.Name {
	case "min", "max", "arg_min", "arg_max", "list", "list_distinct":
		return z.of(block, call.Args[0]).stored()
	case "first", "last", "lag":
		return z.of(block, call.Args[0])
	}
	return zoneKnown
}

// asTime is for a Time that is computed from the value.
func (z zoning) asTime() zoning {
	if z == zoneInText {
		return zoneInTime
	}
	return z
}

func (z zoning) stored() zoning {
	if z == zoneInTime {
		return zoneLost
	}
	return z
}
