package sql

import (
	"fmt"
	"slices"
	"strings"

	"ayder/query"
)

// aggregateNames gives the name in a plan for each name in a statement. aggregateCall rewrites some of them further.
var aggregateNames = map[string]string{
	"count": "count", "count_star": "count", "count_if": "count_if", "countif": "count_if",
	"sum": "sum", "avg": "avg", "mean": "avg", "min": "min", "max": "max",
	"arg_min": "arg_min", "argmin": "arg_min", "min_by": "arg_min",
	"arg_max": "arg_max", "argmax": "arg_max", "max_by": "arg_max",
	"bool_and": "bool_and", "bool_or": "bool_or",
	"approx_quantile": "approx_quantile",
	"median":          "median", "quantile_cont": "quantile_cont", "quantile_disc": "quantile_disc",
	"variance": "var_samp", "var_samp": "var_samp", "var_pop": "var_pop",
	"stddev": "stddev_samp", "stddev_samp": "stddev_samp", "stddev_pop": "stddev_pop",
	"first": "first", "first_value": "first", "any_value": "first", "last": "last", "last_value": "last",
	"list": "list", "array_agg": "list", "string_agg": "string_agg",
}

var (
	ofNumbers = wordSet(`sum avg approx_quantile quantile_cont quantile_disc var_samp var_pop stddev_samp stddev_pop`)
	inOrder   = wordSet(`first last list string_agg`)
)

func (b *binder) aggregate(n *node, s scope) *query.Expr {
	switch {
	case s.inAggregate:
		b.fail(n.at, "aggregates cannot be nested: write the inner ones in a subquery")
	case s.clause == "WHERE":
		b.fail(n.at, "an aggregate cannot be in WHERE: write it in HAVING")
	case !s.perGroup:
		b.fail(n.at, "an aggregate cannot be in %s", s.clause)
	}
	call := b.aggregateCall(n, scope{clause: "an aggregate", tables: s.tables, aliases: s.aliases, inAggregate: true})
	key := b.callKey(&call)
	index, known := b.aggregates[key]
	if !known {
		if index = len(b.plan.Aggregates); index == query.AggregatesMax {
			b.fail(n.at, "the statement has more than %d aggregates", query.AggregatesMax)
		}
		for i, arg := range call.Args {
			call.Args[i] = b.root(arg)
		}
		b.aggregates[key] = index
		b.plan.Aggregates = append(b.plan.Aggregates, call)
	}
	return b.leaf(n, query.Expr{Op: query.OpAggregate, Index: index})
}

// callKey is the same for calls that differ only in how they are spelt.
func (b *binder) callKey(call *query.AggregateCall) string {
	key := call.Signature()
	for _, arg := range call.Args {
		key += fmt.Sprint(" ", b.facts[arg].id)
	}
	return key
}

// aggregateCall binds an aggregate with its DISTINCT, ORDER BY and FILTER. Its arguments are no roots yet.
func (b *binder) aggregateCall(n *node, s scope) query.AggregateCall {
	call := query.AggregateCall{Name: aggregateNames[n.name], Text: b.textOf(n)}
	call.Args = b.exprs(b.takeConstants(n, &call), s)
	if b.err != nil {
		return call
	}
	if inOrder[call.Name] {
		b.addOrder(n, s, &call)
	} else {
		b.rewriteCall(n, &call)
	}
	b.addDistinct(n, &call)
	if n.filter != nil && b.err == nil {
		b.addFilter(n, b.expr(n.filter, s), &call)
	}
	return call
}

// takeConstants checks the number of arguments, moves those that are settings into call, and returns the others.
func (b *binder) takeConstants(n *node, call *query.AggregateCall) []*node {
	args := n.args
	takes := func(count int, usage string) bool {
		if len(args) != count || n.name == "count_star" {
			b.fail(n.at, "%s takes %s", n.name, usage)
		}
		return b.err == nil
	}
	switch call.Name {
	case "count":
		isStar := len(args) == 1 && args[0].op == starNode && args[0].steps == nil
		if (isStar || len(args) == 0) && !n.distinct {
			return nil
		}
	case "arg_min", "arg_max":
		takes(2, "two arguments: the value to show, and the one to rank by")
		return args
	case "median":
		call.Name, call.Fraction = "quantile_cont", 0.5
	case "approx_quantile", "quantile_cont", "quantile_disc":
		if takes(2, "two arguments: the value, and a fraction such as 0.99") {
			call.Fraction, args = b.fraction(n.name, args[1]), args[:1]
		}
	case "string_agg":
		call.Separator = ","
		if len(args) != 1 && takes(2, "the value, and a separator such as ', '") {
			call.Separator, args = b.separator(args[1]), args[:1]
		}
	}
	takes(1, "one argument")
	return args
}

func (b *binder) fraction(function string, n *node) float64 {
	v := b.value(n, "the fraction of "+function)
	isNumber := v.Kind() == query.Int || v.Kind() == query.Float || v.Kind() == query.Decimal
	if !isNumber || v.Float() < 0 || v.Float() > 1 {
		b.fail(n.at, "the fraction of %s must be a number from 0 to 1, such as 0.99", function)
	}
	return v.Float()
}

func (b *binder) separator(n *node) string {
	v := b.value(n, "the separator of string_agg")
	if v.Kind() != query.String || len(v.Text()) > query.SeparatorBytesMax {
		b.fail(n.at, "the separator of string_agg must be text of at most %d bytes", query.SeparatorBytesMax)
	}
	return string(v.Text())
}

// rewriteCall checks a call that has no order, and says it with a simpler one if there is such.
func (b *binder) rewriteCall(n *node, call *query.AggregateCall) {
	if n.order != nil {
		b.fail(n.at, "%s takes no ORDER BY: only first, last, list and string_agg do", n.name)
	}
	if len(call.Args) == 0 {
		return
	}
	switch first := call.Args[0]; {
	case call.Name == "count" && !n.distinct && isConstant(first) && first.Value.Kind() > query.Null:
		call.Args = nil
	case isConstant(first) && first.Value.Kind() == query.String && ofNumbers[call.Name]:
		b.fail(first.At, "%s needs numbers, and %s is text: write a column without single quotes",
			n.name, brief(first.Text))
	case call.Name == "count_if", call.Name == "sum" && first.IsCondition():
		// A sum, because it is NULL where no condition is true or false.
		one, zero := b.constant(n, query.IntValue(1)), b.constant(n, query.IntValue(0))
		call.Name = "sum"
		call.Args[0] = b.apply(n, "case", first, one, b.apply(n, "not", first), zero, b.null(n.at))
	case call.Name == "bool_and":
		call.Name, call.Args[0] = "min", b.apply(n, "and", first) // for which what is no condition is unusable
	case call.Name == "bool_or":
		call.Name, call.Args[0] = "max", b.apply(n, "and", first)
	}
}

// addOrder gives a call that has only its value the other arguments of one in order. See query.AggregateCall.
func (b *binder) addOrder(n *node, s scope, call *query.AggregateCall) {
	value := call.Args[0]
	if len(n.order) > query.GroupsMax {
		b.fail(n.at, "ORDER BY in a function has more than %d terms", query.GroupsMax)
	}
	for _, term := range n.order {
		key := b.keyOfCall(term, s)
		key.ByInstant = !n.distinct // or nothing would order its two values
		switch {
		case n.distinct && b.facts[key.Expr].id != b.facts[value].id:
			b.fail(term.expr.at, "with DISTINCT, %s can be ordered only by its value", n.name)
		case term.expr.op == literalNode:
			b.fail(term.expr.at, "ORDER BY a constant has no effect in a function: repeat the value")
		}
		call.Order = append(call.Order, key)
	}
	if !n.distinct && n.over == nil { // OVER has put the rows in order already
		for _, e := range b.naturalOrder(n) {
			call.Order = append(call.Order, query.SortKey{Expr: e, Implied: true})
		}
	}
	for _, key := range call.Order {
		call.Args = append(call.Args, key.Expr)
	}
	counts := value
	if call.Name != "string_agg" && n.name != "any_value" { // as in DuckDB, the others take nulls too
		counts = b.constant(n, query.BoolValue(true))
	}
	call.Args = append(call.Args, counts)
}

// keyOfCall binds a term of ORDER BY in an aggregate or in OVER.
func (b *binder) keyOfCall(term orderTerm, s scope) query.SortKey {
	return query.SortKey{
		Expr: b.expr(term.expr, s), Descending: term.descending, NullsFirst: term.nullsFirst, ByInstant: true,
	}
}

func (b *binder) addDistinct(n *node, call *query.AggregateCall) {
	takers := []string{"count", "list", "string_agg"}
	switch {
	case !n.distinct || call.Name == "min" || call.Name == "max":
	case slices.Contains(takers, call.Name):
		call.Name += "_distinct"
	default:
		b.fail(n.at, "%s(DISTINCT ...) is not supported: only %s, min and max take DISTINCT",
			n.name, strings.Join(takers, ", "))
	}
}

// addFilter relies on every aggregate skipping a row whose last argument is null.
func (b *binder) addFilter(n *node, condition *query.Expr, call *query.AggregateCall) {
	if len(call.Args) == 0 {
		call.Args = append(call.Args, b.constant(n, query.IntValue(1)))
	}
	filter := func(i int) { call.Args[i] = b.apply(n, "case", condition, call.Args[i], b.null(n.at)) }
	filter(len(call.Args) - 1)
	if inOrder[aggregateNames[n.name]] { // or the rows that it skips would be counted as unusable
		for i := range 1 + len(n.order) {
			filter(i)
		}
	}
}
