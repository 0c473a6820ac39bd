package sql

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"ayder/query"
)

// subquery is a table that other blocks make.
//
// Its plan gets a column only when the block that reads it asks for one. So a topic's fields are still found by their
// paths, also through *, and what nobody reads is neither decoded nor kept.
type subquery struct {
	branches []*binder
	names    []string // of the items of SELECT; a star has none
	nests    bool     // see tableSyntax

	columns map[string]*query.Expr // by the ids of their origins
	taken   nameSet
}

func (b *binder) bindSubquery(t *tableSyntax) *subquery {
	switch {
	case t.lookup:
		b.fail(t.topic.at, "JOIN TABLE needs a compacted topic, not a query: write the query's conditions in ON")
	case t.options != nil:
		b.fail(t.options[0].at, "options apply only to a topic: write them after its name, inside the query")
	}
	sub := newSubquery()
	sub.nests = t.nests
	for _, s := range t.branches {
		inner := b.bindBlock(s)
		if b.err != nil {
			return sub
		}
		if sub.branches = append(sub.branches, inner); len(sub.branches) == 1 {
			sub.nameColumns(inner, t.columns)
		}
		b.checkBranch(sub.branches[0], inner)
	}
	return sub
}

func newSubquery() *subquery { return &subquery{columns: map[string]*query.Expr{}, taken: nameSet{}} }

func (sub *subquery) nameColumns(first *binder, given []name) {
	for _, o := range first.outputs {
		sub.names = append(sub.names, o.distinctName)
	}
	for i, called := range given {
		if i == len(sub.names) || sub.names[i] == "" {
			first.fail(called.at, "the query has no column for the name %s: those of * cannot be renamed, and it "+
				"has %d others before", spell(called.text), i)
			return
		}
		sub.names[i] = called.text
	}
}

// checkBranch compares a branch of UNION ALL with the first. Columns correspond by their places, and the fields of a
// star by their names.
func (b *binder) checkBranch(first, other *binder) {
	same := func(o, p output) bool { return o.isStar() == p.isStar() }
	switch {
	case slices.EqualFunc(first.outputs, other.outputs, same):
	case slices.ContainsFunc(slices.Concat(first.outputs, other.outputs), output.isStar):
		b.fail(other.syntax.items[0].expr.at, "the branches of UNION ALL must have * in the same places, since "+
			"messages differ in their fields: list the columns in each")
	default:
		b.fail(other.syntax.items[0].expr.at, "this branch of UNION ALL has %d columns, and the first has %d",
			len(other.outputs), len(first.outputs))
	}
}

// plans are those of the branches.
func (sub *subquery) plans() (all []*query.Select) {
	for _, inner := range sub.branches {
		all = append(all, inner.plan)
	}
	return all
}

// exportDistinct exports all columns of a subquery that compares its rows by them.
func (b *binder) exportDistinct(table int) {
	sub := b.subqueries[table]
	if !slices.ContainsFunc(sub.plans(), func(s *query.Select) bool { return s.Distinct }) {
		return
	}
	for i, name := range sub.names {
		if name != "" {
			n := sub.branches[0].syntax.items[i].expr
			b.export(n, table, func(inner *binder) *query.Expr { return inner.outputs[i].expr })
		}
	}
}

// export makes a column of a subquery from an expression of each branch, and returns the leaf that reads it.
//
// The column's name is a hash of those expressions. So a pipeline's state, which names the columns that it keeps, is
// not taken over by a statement that computes them otherwise.
func (b *binder) export(n *node, table int, origin func(inner *binder) *query.Expr) *query.Expr {
	sub := b.subqueries[table]
	var origins []*query.Expr
	var key string
	for _, inner := range sub.branches {
		e := origin(inner)
		origins, key = append(origins, e), fmt.Sprint(key, " ", b.facts[e].id)
	}
	if b.err != nil {
		return b.null(n.at)
	}
	column := sub.columns[key]
	if column == nil {
		column = &query.Expr{Op: query.OpField, Table: table, Origins: origins}
		column.Name, sub.columns[key] = sub.addColumn(origins), column
	}
	return b.leaf(n, *column)
}

func (sub *subquery) addColumn(origins []*query.Expr) (name string) {
	h := fnv.New64a()
	var columns []*query.Expr
	for i, inner := range sub.branches {
		e := inner.afterGrouping(inner.root(origins[i]))
		columns = append(columns, e)
		_, _ = h.Write([]byte(e.Canonical() + ";")) // a hash takes all
	}
	name = sub.taken.add(fmt.Sprintf("c%x", h.Sum64()))
	for i, inner := range sub.branches {
		inner.plan.Columns = append(inner.plan.Columns, query.Column{Name: name, Expr: columns[i]})
	}
	return name
}

// find returns the place of the column with that name, or -1.
func (sub *subquery) find(name string) int {
	if i := slices.Index(sub.names, name); i >= 0 {
		return i
	}
	isOpen := slices.Contains(sub.names, "") // and so may have a field with just that name
	for i, own := range sub.names {
		if strings.EqualFold(own, name) && (!isOpen || sub.branches[0].syntax.items[i].alias.text != "") {
			return i
		}
	}
	return -1
}

// subqueryColumn binds a column of a table that is a subquery.
func (b *binder) subqueryColumn(n *node, table int, steps []step) *query.Expr {
	sub := b.subqueries[table]
	i := sub.find(steps[0].name)
	return b.export(n, table, func(inner *binder) *query.Expr {
		switch {
		case sub.nests:
			return inner.field(n, inner.scope("FROM"))
		case i >= 0:
			return inner.partOfOutput(n, i, steps[1:])
		case slices.Contains(metaNames, steps[0].name):
			return inner.ofMessage(n, steps[0].name, func(b *binder) *query.Expr { return b.columnOf(n, 0, steps) })
		}
		if e := inner.fieldOfStars(n, steps); e != nil {
			return e
		}
		known := slices.DeleteFunc(slices.Clone(sub.names), func(name string) bool { return name == "" })
		b.fail(n.at, "%s has no column %s%s", b.describeTable(table), spell(steps[0].name),
			suggest(steps[0].name, known, "select it there"))
		return b.null(n.at)
	})
}

func (b *binder) describeTable(table int) string {
	if name := b.tables[table].Name; !strings.HasPrefix(name, unnamedSubquery) {
		return spell(name)
	}
	return "the subquery"
}

// partOfOutput is an item of SELECT, or a member or element of it. That of a field is a longer path.
func (b *binder) partOfOutput(n *node, i int, rest []step) *query.Expr {
	e, written := b.outputs[i].expr, b.syntax.items[i].expr
	switch {
	case len(rest) == 0:
		return e
	case b.plan.Grouped:
	case b.base != nil:
		return b.lift(b.base.partOfOutput(n, i, rest))
	case written.op == columnNode && e.At == written.at && e.IsLeaf() && b.facts[e].tables != 0: // so it is no alias
		return b.field(n.withSteps(written.steps, rest), b.scope("SELECT"))
	}
	return b.members(n, e, rest, scope{clause: "a subscript", constant: true})
}

// ofMessage is what bind finds in the message that the block's row is made of. A later block need not select that.
func (b *binder) ofMessage(n *node, name string, bind func(*binder) *query.Expr) *query.Expr {
	switch {
	case b.base != nil && !b.plan.Grouped:
		return b.lift(b.base.ofMessage(n, name, bind))
	case !b.plan.Grouped && !b.hasIntervalJoin():
		return bind(b)
	case name == query.MetaTime && b.plan.Window != nil && !b.plan.Distinct:
		e := query.LastOfWindow()
		return b.apply(n, e.Op, b.leaf(n, *e.Args[0]), b.leaf(n, *e.Args[1]))
	}
	b.fail(n.at, "a row of this subquery is made of several messages, so it has no %s: select one there, "+
		"and give it a name", brief(b.textOf(n)))
	return b.null(n.at)
}

// naturalOrder tells all rows apart, and is the same however they are read: it is the time and the position of each
// message that a row is made of. A lookup adds nothing to that, since it finds at most one.
func (b *binder) naturalOrder(n *node) (keys []*query.Expr) {
	for table, t := range b.syntax.tables {
		names := []string{query.MetaTime, query.MetaTopic, query.MetaPartition, query.MetaOffset}
		switch {
		case t.lookup:
			continue
		case t.branches != nil:
			keys = append(keys, b.orderOfSubquery(n, table)...)
			continue
		case t.list != nil:
			names = []string{query.MetaOffset}
		case b.tables[table].Pattern == "":
			names = slices.Delete(names, 1, 2)
		}
		for _, name := range names {
			keys = append(keys, b.leaf(n, query.Expr{Op: query.OpMeta, Table: table, Name: name}))
		}
	}
	return keys
}

// orderOfSubquery goes by the first key of all branches, which is a time if they have one, and then by the branch.
func (b *binder) orderOfSubquery(n *node, table int) (keys []*query.Expr) {
	sub := b.subqueries[table]
	orders, most := map[*binder][]*query.Expr{}, 0
	for i, inner := range sub.branches {
		order := inner.orderOfRows(n)
		if len(sub.branches) > 1 {
			order = slices.Insert(order, min(len(order), 1), b.constant(n, query.IntValue(int64(i))))
		}
		orders[inner], most = order, max(most, len(order))
	}
	for i := range most {
		keys = append(keys, b.export(n, table, func(inner *binder) *query.Expr {
			if i < len(orders[inner]) {
				return orders[inner][i]
			}
			return b.null(n.at)
		}))
	}
	return keys
}

// orderOfRows is naturalOrder for the rows that the block gives. It is empty if they come in an order of their own.
func (b *binder) orderOfRows(n *node) (keys []*query.Expr) {
	switch {
	case b.plan.Order != nil, b.plan.Distinct:
	case b.plan.Grouped:
		if b.plan.Window != nil {
			keys = append(keys, b.leaf(n, query.Expr{Op: query.OpWindowEnd}))
		}
		for _, g := range b.plan.Groups {
			keys = append(keys, g.Expr)
		}
	case b.base != nil:
		for _, e := range b.base.orderOfRows(n) {
			keys = append(keys, b.lift(e))
		}
	default:
		return b.naturalOrder(n)
	}
	return keys
}

// finishSubquery gives each branch the comparisons of a column with a constant that all rows of the table must meet.
func (b *binder) finishSubquery(table int, conditions []*query.Expr) {
	for branch, inner := range b.subqueries[table].branches {
		var passed []*query.Expr
		if !inner.plan.Grouped && inner.plan.Limit < 0 && inner.plan.Offset == 0 && inner != b.base {
			for _, e := range conditions {
				column, op, limit := comparison(e)
				if column != nil && column.Origins != nil && column.Table == table {
					args := []*query.Expr{column.Origins[branch], limit}
					passed = append(passed, &query.Expr{Op: op, Args: args, At: e.At})
				}
			}
		}
		inner.finishTables(passed)
	}
}
