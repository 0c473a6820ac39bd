package sql

import (
	"slices"

	"ayder/query"
)

func (b *binder) bindGroups() {
	for i, n := range b.syntax.groups {
		switch {
		case b.err != nil:
		case i == query.ColumnsMax:
			b.fail(n.at, "GROUP BY has more than %d terms", query.ColumnsMax)
		case isWindow(n):
			b.window(n)
		case b.windowed && isWindowBound(n.bareName()): // as Flink has it; the window says so already
		default:
			b.addGroup(n.at, b.groupTerm(n), b.nameOf(n))
		}
	}
	if all := b.syntax.groupAll; all.given() {
		for _, o := range b.outputs {
			if f := b.facts[o.expr]; f.tables != 0 && !f.perGroup() && !f.over {
				b.addGroup(all.at, o.expr, o.name)
			}
		}
	}
}

func (b *binder) groupTerm(n *node) *query.Expr {
	if e := b.ordinal(n, "GROUP BY"); e != nil {
		return e
	}
	if name := n.bareName(); name != "" {
		e := b.aliased(name, len(b.outputs))
		if e == nil {
			e = b.named(n)
		} else if b.isShown(name) {
			e = nil
		}
		if e != nil {
			return e
		}
	}
	return b.expr(n, b.scope("GROUP BY"))
}

func (b *binder) addGroup(at int, e *query.Expr, name string) {
	f := b.facts[e]
	_, known := b.groups[f.id]
	switch {
	case f.aggregate:
		b.fail(at, "GROUP BY cannot name an aggregate, such as %s", brief(e.Text))
	case f.over:
		b.fail(at, "GROUP BY cannot name a function with OVER, such as %s: write that in a subquery", brief(e.Text))
	case f.window && f.tables != 0:
		b.fail(at, "GROUP BY cannot name an expression of both the window and a field")
	case f.window, known:
	case len(b.plan.Groups) == query.GroupsMax:
		b.fail(at, "rows can be grouped, or made DISTINCT, by at most %d expressions", query.GroupsMax)
	default:
		if i := slices.IndexFunc(b.outputs, func(o output) bool { return b.facts[o.expr].id == f.id }); i >= 0 {
			name = b.outputs[i].name
		}
		names := make(nameSet)
		for _, g := range b.plan.Groups {
			names.add(g.Name)
		}
		b.groups[f.id] = len(b.plan.Groups)
		b.plan.Groups = append(b.plan.Groups, query.Column{Name: names.add(name), Expr: b.root(e)})
	}
}

func isMeta(e *query.Expr, table int, name string) bool {
	return e.Op == query.OpMeta && e.Table == table && e.Name == name
}

// finishGrouping decides whether the rows are groups, and if so makes the expressions after grouping read those.
func (b *binder) finishGrouping() {
	s, plan := b.syntax, b.plan
	plan.Grouped = plan.Groups != nil || plan.Window != nil || plan.Aggregates != nil || plan.Having != nil
	if i := slices.IndexFunc(b.outputs, output.isStar); i >= 0 &&
		(plan.Grouped || s.distinct.given() || s.groupAll.given()) {
		b.fail(s.items[i].expr.at, "* cannot be combined with GROUP BY, aggregates or DISTINCT: list the columns")
		return
	}
	if s.distinct.given() {
		b.distinct()
	}
	if !plan.Grouped {
		return
	}
	for _, o := range b.outputs { // also those that nothing reads must be valid
		b.ofGroups(o.expr)
	}
	if plan.Having != nil {
		plan.Having = b.ofGroups(plan.Having)
	}
	for i := range plan.Order {
		plan.Order[i].Expr = b.ofGroups(plan.Order[i].Expr)
	}
}

func (b *binder) distinct() {
	selected := make(map[int]bool)
	for _, o := range b.outputs {
		selected[b.facts[o.expr].id] = true
	}
	var follows func(e *query.Expr) bool
	follows = func(e *query.Expr) bool {
		if selected[b.facts[e].id] || isConstant(e) {
			return true
		}
		return !e.IsLeaf() && !slices.ContainsFunc(e.Args, func(arg *query.Expr) bool { return !follows(arg) })
	}
	for _, key := range b.plan.Order {
		if !follows(key.Expr) {
			b.fail(key.Expr.At, "with DISTINCT, ORDER BY can use only what is selected, and %s is not",
				brief(key.Expr.Text))
		}
	}
	b.plan.Distinct = b.plan.Grouped
	if !b.plan.Grouped {
		b.plan.Grouped = true
		for i, o := range b.outputs {
			b.addGroup(b.syntax.items[i].expr.at, o.expr, o.name)
		}
	}
}

// afterGrouping is an expression as the block's columns have it.
func (b *binder) afterGrouping(e *query.Expr) *query.Expr {
	if b.plan.Grouped {
		return b.ofGroups(e)
	}
	return e
}

// ofGroups is e with a reference in place of each expression that the rows are grouped by.
func (b *binder) ofGroups(e *query.Expr) *query.Expr {
	f := b.facts[e]
	if f.tables == 0 || b.err != nil {
		return e
	}
	if index, ok := b.groups[f.id]; ok {
		return &query.Expr{Op: query.OpGroup, Index: index, Text: e.Text, At: e.At}
	}
	if e.IsLeaf() {
		b.ungrouped(e)
	}
	rewritten := *e
	rewritten.Args = make([]*query.Expr, len(e.Args))
	for i, arg := range e.Args {
		rewritten.Args[i] = b.ofGroups(arg)
	}
	return &rewritten
}

func (b *binder) ungrouped(e *query.Expr) {
	text := brief(e.Text)
	if isWindowBound(text) {
		b.fail(e.At, "%s needs a window: %s", text, addWindow)
	}
	var known []string
	for _, g := range b.plan.Groups {
		known = append(known, g.Expr.Text)
	}
	for _, item := range b.syntax.items {
		known = append(known, item.alias.text)
	}
	if b.windowed {
		known = append(known, "window_start", "window_end")
	}
	known = slices.DeleteFunc(known, func(k string) bool { return k == "" || k == text || len(k) > shownBytesMax })
	b.fail(e.At, "%s must be in GROUP BY or in an aggregate%s", text,
		suggest(text, known, "for its latest value, write arg_max("+text+", _time)"))
}
