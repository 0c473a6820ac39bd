package sql

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"ayder/query"
)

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
			slices.Sorted(maps.Keys(clockTypes)), windowNames, []string{"cast", "try_cast", "extract", "struct_pack"},
			[]string{"row_number", "rank", "dense_rank", "lag", "lead", "unnest", "header", "headers"})
	})
)

func (b *binder) call(n *node, s scope) *query.Expr {
	if n.name == arrayOrField {
		b.outdated(n.at, `ARRAY with one constant may also be a field: leave ARRAY out for a list, or write "ARRAY"`)
		return b.expr(n.args[0], s)
	}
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
	case n.distinct || n.filter != nil || n.order != nil:
		b.fail(n.at, "DISTINCT, ORDER BY and FILTER apply only to aggregates, and %s is none", n.name)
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
