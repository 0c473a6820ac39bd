package sql

import (
	"cmp"
	"slices"
	"strconv"

	"ayder/query"
)

// output is an item of SELECT before grouping. A star has no expression.
type output struct {
	name         string
	distinctName string
	expr         *query.Expr
}

func (b *binder) bindItems() {
	names := make(nameSet)
	for _, item := range b.syntax.items {
		var o output
		if item.star == nil {
			s := b.resultScope("SELECT", refuseAlias)
			s.allowsOver = true
			o.name, o.expr = cmp.Or(item.alias.text, b.nameOf(item.expr)), b.root(b.expr(item.expr, s))
			o.distinctName = names.add(o.name)
		}
		if b.outputs = append(b.outputs, o); len(b.outputs) > query.ColumnsMax {
			b.fail(item.expr.at, "the statement has more than %d columns", query.ColumnsMax)
		}
		if b.err != nil {
			return
		}
	}
}

// showOutputs gives the outermost block its columns.
func (b *binder) showOutputs() {
	for i, o := range b.outputs {
		if o.isStar() {
			c := b.starColumn(i)
			c.Expr = b.root(c.Expr)
			b.plan.Columns = append(b.plan.Columns, c)
		} else {
			b.plan.Columns = append(b.plan.Columns, query.Column{Name: o.distinctName, Expr: b.afterGrouping(o.expr)})
		}
	}
}

// nameSet makes names distinct.
type nameSet map[string]bool

func (s nameSet) add(name string) string {
	distinct := name
	for i := 1; s[distinct]; i++ {
		distinct = name + "_" + strconv.Itoa(i)
	}
	s[distinct] = true
	return distinct
}

// ordinal returns the item of SELECT that a term of GROUP BY or ORDER BY names by its number, or nil if the term is no
// literal.
func (b *binder) ordinal(n *node, clause string) *query.Expr {
	switch v := n.value; {
	case n.op == paramNode:
		b.fail(n.at, "a parameter is a value, so it cannot name a column in %s", clause)
	case n.op != literalNode:
		return nil
	case v.Kind() == query.String:
		b.fail(n.at, "%s a constant text has no effect: write the column without single quotes", clause)
	case v.Kind() != query.Int:
		b.fail(n.at, "%s a constant has no effect", clause)
	case v.Int() > 0 && slices.ContainsFunc(b.outputs[:min(v.Int(), int64(len(b.outputs)))], output.isStar):
		b.fail(n.at, "a column cannot be named by its number at or after *, since messages differ in their fields")
	case v.Int() < 1 || v.Int() > int64(len(b.outputs)):
		b.fail(n.at, "%s %d is out of range: the columns are 1 to %d", clause, v.Int(), len(b.outputs))
	default:
		return b.outputs[v.Int()-1].expr
	}
	return b.null(n.at)
}

func (o output) isStar() bool { return o.expr == nil }

// named returns the item of SELECT that is a field whose last name is this bare name, or nil.
func (b *binder) named(n *node) (found *query.Expr) {
	name := n.bareName()
	for i, item := range b.syntax.items {
		if item.alias.text != "" || item.expr.op != columnNode || b.outputs[i].name != name {
			continue
		}
		e := b.outputs[i].expr
		if item.expr.bareName() != "" {
			return e
		}
		if b.isShown(name) && !isColumn(e, name) { // a nested field, beside a column of that name
			continue
		}
		if found != nil && b.facts[found].id != b.facts[e].id {
			b.fail(n.at, "%s is ambiguous: write %s or %s", spell(name), brief(found.Text), brief(e.Text))
		}
		found = e
	}
	return found
}

func (b *binder) bindHaving() {
	if n := b.syntax.having; n != nil {
		b.plan.Having = b.condition(n, b.resultScope("HAVING", groupFirst))
	}
}

func (b *binder) bindOrder() {
	for _, term := range b.syntax.order {
		add := func(e *query.Expr) {
			key := query.SortKey{Expr: b.root(e), Descending: term.descending, NullsFirst: term.nullsFirst}
			if b.plan.Order = append(b.plan.Order, key); len(b.plan.Order) > query.ColumnsMax {
				b.fail(b.syntax.orderBy.at, "ORDER BY has more than %d terms", query.ColumnsMax)
			}
		}
		switch {
		case b.err != nil:
		case term.expr != nil:
			add(b.orderTerm(term.expr))
		case len(b.syntax.order) > 1 || slices.ContainsFunc(b.outputs, output.isStar):
			b.fail(b.syntax.orderBy.at, "ORDER BY ALL cannot be combined with other terms, or with *")
		default:
			for _, o := range b.outputs {
				add(o.expr)
			}
		}
	}
}

func (b *binder) orderTerm(n *node) *query.Expr {
	if e := b.ordinal(n, "ORDER BY"); e != nil {
		return e
	}
	if name := n.bareName(); name != "" {
		if e := b.aliased(name, len(b.outputs)); e != nil {
			return e
		}
		if e := b.named(n); e != nil {
			return e
		}
	}
	s := b.resultScope("ORDER BY", columnFirst)
	s.allowsOver = true
	return b.expr(n, s)
}

func (b *binder) bindLimits() {
	s, plan := b.syntax, b.plan
	plan.Limit = b.rowCount(s.limit, "LIMIT", -1)
	plan.Offset = b.rowCount(s.offset, "OFFSET", 0)
	plan.WithTies, plan.PerWindow = s.ties.given() && plan.Limit >= 0, s.perWindow.given()
	switch {
	case s.ties.given() && plan.Order == nil:
		b.fail(s.ties.at, "WITH TIES needs ORDER BY")
	case plan.PerWindow && b.base != nil:
		b.fail(s.perWindow.at, "PER WINDOW cannot be combined with OVER: write one of them in a subquery")
	case plan.PerWindow && (plan.Window == nil || plan.Window.GapMs != nil):
		b.fail(s.perWindow.at, "PER WINDOW needs TUMBLE or HOP in GROUP BY")
	}
}

func (b *binder) rowCount(n *node, clause string, none int) int {
	if n == nil {
		return none
	}
	v := b.value(n, clause)
	if v.Kind() == query.Null {
		return none
	}
	return int(b.integerOf(n, v, clause, rowCountMax))
}
