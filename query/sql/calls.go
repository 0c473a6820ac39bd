package sql

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"ayder/query"
)

// aggregateNames gives the name in a plan for each name in a statement.
var aggregateNames = map[string]string{
	"count": "count", "count_star": "count", "count_if": "count_if", "countif": "count_if",
	"sum": "sum", "avg": "avg", "mean": "avg", "min": "min", "max": "max",
	"arg_min": "arg_min", "argmin": "arg_min", "min_by": "arg_min",
	"arg_max": "arg_max", "argmax": "arg_max", "max_by": "arg_max",
	"approx_quantile": "approx_quantile",
}

var ofNumbers = []string{"sum", "avg", "approx_quantile"}

// clockTypes are the functions that read the clock, with the type that each casts it to.
var clockTypes = map[string]string{
	"now": "", "current_timestamp": "", "get_current_timestamp": "", "transaction_timestamp": "",
	"localtimestamp": "timestamp", "current_date": "date", "today": "date",
}

var windowNames = []string{"tumble", "hop", "session"}

func isWindow(n *node) bool { return n.op == callNode && slices.Contains(windowNames, n.name) }

var (
	scalarNames = sync.OnceValue(query.FunctionNames)
	allNames    = sync.OnceValue(func() []string {
		return slices.Concat(slices.Sorted(maps.Keys(aggregateNames)), scalarNames(),
			slices.Sorted(maps.Keys(clockTypes)), windowNames, []string{"cast", "try_cast", "extract"})
	})
)

func (b *binder) call(n *node, s scope) *query.Expr {
	if _, ok := aggregateNames[n.name]; ok {
		return b.aggregate(n, s)
	}
	_, readsClock := clockTypes[n.name]
	switch {
	case isWindow(n):
		b.fail(n.at, "%s can stand only by itself in GROUP BY: elsewhere write window_start or window_end",
			strings.ToUpper(n.name))
	case !readsClock && !slices.Contains(scalarNames(), n.name):
		b.fail(n.at, "unknown function %s%s", brief(n.name), suggest(n.name, allNames(), ""))
	case n.distinct || n.filter != nil:
		b.fail(n.at, "DISTINCT and FILTER apply only to aggregates, and %s is none", n.name)
	case readsClock:
		return b.now(n)
	}
	return b.apply(n, n.name, b.exprs(n.args, s)...)
}

func (b *binder) now(n *node) *query.Expr {
	switch {
	case len(n.args) > 0:
		b.fail(n.at, "%s takes no arguments", n.name)
	case b.inPipeline:
		b.fail(n.at, "%s is not supported in a pipeline, whose rows must be the same in a replay: write _time, "+
			"or a constant", brief(b.textOf(n)))
	}
	e := b.constant(n, timeValue(b.nowMs))
	if to := clockTypes[n.name]; to != "" {
		return b.apply(n, "cast", e, b.constant(n, textValue(to)))
	}
	return e
}

func timeValue(ms int64) query.Value { return query.TimeAt(ms/1000, ms%1000*1e6) }

func (b *binder) aggregate(n *node, s scope) *query.Expr {
	switch {
	case s.inAggregate:
		b.fail(n.at, "aggregates cannot be nested: write the inner ones to a topic with CREATE PIPELINE, and read that")
	case s.clause == "WHERE":
		b.fail(n.at, "an aggregate cannot be in WHERE: write it in HAVING")
	case !s.perGroup:
		b.fail(n.at, "an aggregate cannot be in %s", s.clause)
	}
	s = scope{clause: "an aggregate", tables: s.tables, aliases: s.aliases, inAggregate: true}
	call := b.aggregateCall(n, s)
	if n.filter != nil && b.err == nil {
		if len(call.Args) == 0 {
			call.Args = append(call.Args, b.constant(n, query.IntValue(1)))
		}
		// Every aggregate skips a row whose last argument is null.
		last := &call.Args[len(call.Args)-1]
		*last = b.apply(n, "case", b.expr(n.filter, s), *last, b.null(n.at))
	}
	key := fmt.Sprint(call.Name, " ", call.Fraction)
	for _, arg := range call.Args {
		key += fmt.Sprint(" ", b.facts[arg].id)
	}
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

// aggregateCall binds an aggregate without its FILTER.
func (b *binder) aggregateCall(n *node, s scope) query.AggregateCall {
	call := query.AggregateCall{Name: aggregateNames[n.name], Text: b.textOf(n)}
	args := n.args
	if len(args) == 1 && args[0].op == starNode && args[0].steps == nil && call.Name == "count" {
		args = nil
	}
	wanted, usage := 1, "one argument"
	switch call.Name {
	case "arg_min", "arg_max":
		wanted, usage = 2, "two arguments: the value to show, and the one to rank by"
	case "approx_quantile":
		wanted, usage = 2, "two arguments: the value, and a fraction such as 0.99"
	case "count":
		if len(args) == 0 && !n.distinct {
			return call
		}
	}
	switch {
	case len(args) != wanted || n.name == "count_star":
		b.fail(n.at, "%s takes %s", call.Name, usage)
		return call
	case n.distinct && call.Name == "count":
		call.Name = "count_distinct"
	case n.distinct && call.Name != "min" && call.Name != "max":
		b.fail(n.at, "%s(DISTINCT ...) is not supported: only count, min and max take DISTINCT", n.name)
	case call.Name == "approx_quantile":
		call.Fraction, args = b.fraction(args[1]), args[:1]
	}
	call.Args = b.exprs(args, s)
	switch first := call.Args[0]; {
	case call.Name == "count" && isConstant(first) && first.Value.Kind() > query.Null:
		call.Args = nil
	case isConstant(first) && first.Value.Kind() == query.String && slices.Contains(ofNumbers, call.Name):
		b.fail(first.At, "%s needs numbers, and %s is text: write a column without single quotes",
			n.name, brief(first.Text))
	case call.Name == "count_if", call.Name == "sum" && first.IsCondition():
		// A sum, because it is NULL where no condition is true or false.
		one, zero := b.constant(n, query.IntValue(1)), b.constant(n, query.IntValue(0))
		call.Name = "sum"
		call.Args[0] = b.apply(n, "case", first, one, b.apply(n, "not", first), zero, b.null(n.at))
	}
	return call
}

func (b *binder) fraction(n *node) float64 {
	v := b.value(n, "the fraction of approx_quantile")
	isNumber := v.Kind() == query.Int || v.Kind() == query.Float || v.Kind() == query.Decimal
	if !isNumber || v.Float() < 0 || v.Float() > 1 {
		b.fail(n.at, "the fraction of approx_quantile must be a number from 0 to 1, such as 0.99")
	}
	return v.Float()
}
