package sql

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"ayder/query"
)

// A SELECT with OVER becomes several blocks:
//
//	FROM, WHERE, GROUP BY, HAVING ─▶ one for each kind of OVER ─▶ QUALIFY, the columns, DISTINCT, ORDER BY, LIMIT
//
// All of it is bound in the first, with a leaf for the result of each call. Then the last one lifts what it needs.

// opOver is that leaf. Its Name is the call's column.
const opOver = "#over"

// ranks are the functions that exist only with OVER, and take no arguments. The plan's count gives a row's number.
var ranks = map[string]string{"row_number": "count", "rank": "rank", "dense_rank": "dense_rank"}

func needsOver(function string) bool {
	return ranks[function] != "" || function == "lag" || function == "lead"
}

// overCall binds a call with OVER.
func (b *binder) overCall(n *node, s scope) *query.Expr {
	spec := n.over
	if spec.named.text != "" {
		if spec = b.syntax.overNamed(spec.named.text); spec == nil {
			b.fail(n.over.named.at, "there is no window %s: write it after WINDOW", spell(n.over.named.text))
		}
	}
	_, isAggregate := aggregateNames[n.name]
	switch {
	case s.inOver:
		b.fail(n.at, "OVER cannot be nested: write the inner one in a subquery")
	case !s.allowsOver:
		b.fail(n.at, "OVER cannot be in %s: filter by it in QUALIFY, or write it in a subquery", s.clause)
	case !isAggregate && !needsOver(n.name):
		b.fail(n.at, "%s cannot have OVER: that is for aggregates, row_number, rank, dense_rank, lag and lead",
			brief(n.name))
	case !isAggregate && (n.distinct || n.filter != nil || n.order != nil):
		b.fail(n.at, "DISTINCT, FILTER and ORDER BY apply only to aggregates, and %s is none", n.name)
	case ranks[n.name] != "" && len(n.args) > 0:
		b.fail(n.at, "%s takes no arguments: write what it goes by after ORDER BY in its OVER", n.name)
	case b.syntax.tables[len(b.tables)-1].inSelect:
		b.fail(n.at, "UNNEST after SELECT cannot be combined with OVER: %s", unnestInFrom)
	}
	if b.err != nil {
		return b.null(n.at)
	}
	s.inOver, s.allowsOver = true, false
	over := b.specification(n, spec, s)
	switch {
	case isAggregate:
		over.Whole = spec.frame == wholePartition || (spec.frame == untilPeers && spec.order == nil)
		over.Peers = over.Whole || spec.frame == untilPeers
		return b.addOverCall(n, over, b.aggregateCall(n, s))
	case ranks[n.name] != "":
		return b.addOverCall(n, over, query.AggregateCall{Name: ranks[n.name]})
	}
	return b.lag(n, over, s)
}

// specification binds PARTITION BY and ORDER BY.
func (b *binder) specification(n *node, spec *overSyntax, s scope) query.Over {
	over := query.Over{PartitionBy: b.exprs(spec.partition, s), At: n.at}
	order := spec.order
	if order == nil && b.inPipeline && n.name == "row_number" && !b.hasIntervalJoin() && !b.windowed {
		order = []orderTerm{{expr: n.withSteps([]step{{name: query.MetaTime}}, nil)}}
	}
	for _, term := range order {
		if key := b.keyOfCall(term, s); !isConstant(key.Expr) {
			over.OrderBy = append(over.OrderBy, key)
		}
	}
	if max(len(over.PartitionBy), len(over.OrderBy)) > query.GroupsMax {
		b.fail(spec.at, "PARTITION BY and ORDER BY of OVER can each have at most %d terms", query.GroupsMax)
	}
	// So the last of the messages that have one time is the first by ORDER BY _time DESC.
	over.LastFirst = over.OrderBy != nil && over.OrderBy[0].Descending
	return over
}

// lag binds lag and lead, which is lag in the opposite order.
func (b *binder) lag(n *node, over query.Over, s scope) *query.Expr {
	if len(n.args) < 1 || len(n.args) > 3 {
		b.fail(n.at, "%s takes a value, how many rows away it is, and what to give if there is no such row", n.name)
		return b.null(n.at)
	}
	value, back := b.expr(n.args[0], s), int64(1)
	if len(n.args) > 1 {
		back = b.integer(n.args[1], "the number of rows of "+n.name, query.LagMax)
	}
	if n.name == "lead" {
		if b.inPipeline {
			b.fail(n.at, "lead is not supported in a pipeline, since the next row may never come: write lag, which "+
				"gives that row the value of this one")
		}
		over.LastFirst = !over.LastFirst
		for i, key := range over.OrderBy {
			over.OrderBy[i].Descending, over.OrderBy[i].NullsFirst = !key.Descending, !key.NullsFirst
		}
	}
	if back == 0 {
		return value
	}
	e := b.addOverCall(n, over, query.AggregateCall{Name: "lag", Args: []*query.Expr{value}, Back: int(back)})
	if len(n.args) < 3 {
		return e
	}
	number := b.addOverCall(n, over, query.AggregateCall{Name: "count"})
	return b.apply(n, "case", b.apply(n, ">", number, b.constant(n, query.IntValue(back))), e, b.expr(n.args[2], s))
}

// addOverCall returns the leaf of a call's result. Calls with the same OVER share a block.
func (b *binder) addOverCall(n *node, over query.Over, call query.AggregateCall) *query.Expr {
	if b.err != nil {
		return b.null(n.at)
	}
	i := slices.IndexFunc(b.overs, func(o *query.Over) bool { return b.overKey(o) == b.overKey(&over) })
	if i < 0 {
		b.checkOver(n, &over)
		i, b.overs = len(b.overs), append(b.overs, &over)
	}
	own := b.overs[i]
	key := b.callKey(&call)
	j := slices.IndexFunc(own.Calls, func(c query.OverCall) bool { return b.callKey(&c.AggregateCall) == key })
	if j < 0 {
		j, call.Text = len(own.Calls), b.textOf(n)
		column := "over" + strconv.Itoa(i) + "_" + strconv.Itoa(j)
		own.Calls = append(own.Calls, query.OverCall{AggregateCall: call, Column: column})
	}
	if j == query.AggregatesMax {
		b.fail(n.at, "more than %d functions have this OVER", query.AggregatesMax)
	}
	return b.leaf(n, query.Expr{Op: opOver, Name: own.Calls[j].Column})
}

func (b *binder) overKey(o *query.Over) string {
	key := fmt.Sprint(o.Peers, o.Whole, o.LastFirst)
	for _, e := range o.PartitionBy {
		key += fmt.Sprint(" ", b.facts[e].id)
	}
	for _, k := range o.OrderBy {
		key += fmt.Sprint(",", b.facts[k.Expr].id, k.Descending, k.NullsFirst)
	}
	return key
}

// checkOver refuses what a pipeline could compute only by changing rows that it has written.
func (b *binder) checkOver(n *node, o *query.Over) {
	const byTime = "write OVER (PARTITION BY ... ORDER BY _time), or another time"
	b.allOvers++
	switch {
	case b.allOvers > oversMax:
		b.fail(n.at, "the statement has more than %d different kinds of OVER", oversMax)
	case !b.inPipeline:
	case o.Whole:
		b.fail(n.at, "in a pipeline, an aggregate cannot have the whole partition, which has no end: "+byTime)
	case o.OrderBy == nil:
		b.fail(n.at, "in a pipeline, OVER follows event time: "+byTime)
	case originates(o.OrderBy[0].Expr, query.OpMeta, query.MetaOffset):
		b.fail(o.OrderBy[0].Expr.At, "in a pipeline, OVER follows event time: write ORDER BY _time, _offset")
	case o.OrderBy[0].Descending:
		b.fail(o.OrderBy[0].Expr.At, "in a pipeline, OVER follows event time, so it cannot be DESC. For the last "+
			"row of each key, write into a compacted topic, or arg_max in a window. For the top rows of each window, "+
			"write ORDER BY and LIMIT after its GROUP BY")
	}
}

// originates reports whether e is such a leaf, also through subqueries.
func originates(e *query.Expr, op, name string) bool {
	if e.Origins == nil {
		return e.Op == op && e.Name == name
	}
	return !slices.ContainsFunc(e.Origins, func(o *query.Expr) bool { return !originates(o, op, name) })
}

func (b *binder) bindQualify() {
	if n := b.syntax.qualify; n != nil {
		s := b.resultScope("QUALIFY", columnFirst)
		s.allowsOver = true
		b.qualify = b.condition(n, s)
	}
}

// splitOver finishes the first block, and returns the binder of the last.
func (b *binder) splitOver() *binder {
	last := b.newBlock(&selectSyntax{
		items: b.syntax.items, tables: []tableSyntax{{}}, distinct: b.syntax.distinct, orderBy: b.syntax.orderBy,
	})
	last.syntax.limit, last.syntax.offset = b.syntax.limit, b.syntax.offset
	last.syntax.ties, last.syntax.perWindow = b.syntax.ties, b.syntax.perWindow
	order := b.plan.Order
	b.plan.Order = nil
	b.syntax.distinct, b.syntax.orderBy = token{}, token{}
	b.outermost = false
	b.finishGrouping()
	b.checkContinuous()

	last.base, last.subqueries = b, []*subquery{newSubquery()}
	last.subqueries[0].branches = []*binder{b}
	input := query.Table{Subqueries: []*query.Select{b.plan}}
	for _, over := range b.overs {
		last.liftOver(over)
		input = query.Table{Subqueries: []*query.Select{{From: []query.Table{input}, Over: over}}}
	}
	last.tables = []query.Table{input}
	for _, o := range b.outputs {
		if !o.isStar() {
			o.expr = last.lift(o.expr)
		}
		last.outputs = append(last.outputs, o)
	}
	for _, key := range order {
		key.Expr = last.lift(key.Expr)
		last.plan.Order = append(last.plan.Order, key)
	}
	if b.qualify != nil {
		last.conditions.where = conjuncts(nil, last.lift(b.qualify))
		last.plan.Where = allOf(last.conditions.where)
	}
	return last
}

func (b *binder) liftOver(over *query.Over) {
	for i, e := range over.PartitionBy {
		over.PartitionBy[i] = b.lift(e)
	}
	for i, key := range over.OrderBy {
		over.OrderBy[i].Expr = b.lift(key.Expr)
	}
	for i := range over.Calls {
		call := &over.Calls[i]
		call.Args, call.Order = slices.Clone(call.Args), slices.Clone(call.Order)
		for j, arg := range call.Args {
			call.Args[j] = b.lift(arg)
		}
		for j := range call.Order {
			call.Order[j].Expr = call.Args[1+j]
		}
	}
}

// lift turns an expression of the first block into one of the last.
func (b *binder) lift(e *query.Expr) *query.Expr {
	lifted := *e
	switch {
	case isConstant(e), b.err != nil:
		return e
	case !b.facts[e].over:
		place := &node{at: e.At, end: e.At}
		lifted = *b.export(place, 0, func(*binder) *query.Expr { return e })
		lifted.Text = e.Text
	case e.Op == opOver:
		lifted.Op, lifted.Origins = query.OpField, []*query.Expr{b.note(&query.Expr{Op: query.OpAggregate})}
	default:
		lifted.Args = nil
		for _, arg := range e.Args {
			lifted.Args = append(lifted.Args, b.lift(arg))
		}
	}
	return b.note(&lifted)
}

// finishOvers takes conditions that all rows of the last block must meet.
func (b *binder) finishOvers(conditions []*query.Expr) {
	for _, over := range b.base.overs {
		over.ExpiryMs = cmp.Or(b.expiryMs, b.defaultExpiryMs(over))
	}
	over := b.base.overs[len(b.base.overs)-1] // the others' rows matter to the next
	if call := over.Calls[0]; len(over.Calls) > 1 || call.Name != "count" || len(call.Args) > 0 || over.Peers {
		return
	}
	for _, e := range conditions {
		column, op, limit := comparison(e)
		if column != nil && column.Op == query.OpField && column.Name == over.Calls[0].Column && op[0] != '>' &&
			limit.Value.Kind() == query.Int && !holds(op, query.IntValue(2), limit) && limit.Value.Int() <= 2 {
			over.FirstOnly = true
		}
	}
}

// defaultExpiryMs is seven days, which outlasts a long weekend and the three days for which webhooks are commonly sent
// again. The rows of longer windows are further apart than that, so they get seven of those.
func (b *binder) defaultExpiryMs(over *query.Over) int64 {
	if len(over.PartitionBy) == 0 { // the state cannot grow by keys
		return query.WindowMsMax
	}
	unitMs := int64(24 * 3600 * 1000)
	for _, block := range b.base.plan.Blocks() {
		if w := block.Window; w != nil {
			unitMs = max(unitMs, *cmp.Or(w.SizeMs, w.GapMs))
		}
	}
	return min(7*unitMs, query.WindowMsMax)
}
