package sql

import (
	"slices"
	"strings"

	"ayder/query"
)

// star is what an item of SELECT has that stands for all members of a message or of an object.
type star struct {
	nested   bool   // see query.Column
	prefix   string // likewise
	place    int    // of the star that it repeats among the columns of a subquery
	excluded []exclusion
}

type exclusion struct {
	*node
	checked bool // the star should have such a member
}

func (e exclusion) name() string { return e.steps[len(e.steps)-1].name }

// expandStars puts an item for each column that is known in place of * and t.*, and a star for each message.
func (b *binder) expandStars() {
	var items []item
	for _, it := range b.syntax.items {
		if it.expr.op != starNode {
			items = append(items, it)
			continue
		}
		items = append(items, b.exclude(b.expand(it.expr), it.excluded)...)
		if len(items) > query.ColumnsMax {
			b.fail(it.expr.at, "the statement has more than %d columns", query.ColumnsMax)
		}
		if b.err != nil {
			return
		}
	}
	if len(items) == 0 && len(b.syntax.items) > 0 {
		b.fail(b.syntax.items[0].expr.at, "EXCLUDE leaves no column")
	}
	messages := slices.DeleteFunc(slices.Clone(items), func(it item) bool { return it.star == nil || it.star.nested })
	for _, it := range messages {
		if len(messages) > 1 && it.star.prefix == "" { // without a schema, nothing tells which names they share
			it.star.prefix = it.expr.steps[0].name + "."
		}
	}
	b.syntax.items = items
}

func (b *binder) expand(n *node) (items []item) {
	if n.steps == nil {
		for _, table := range b.inTextOrder() {
			items = append(items, b.expandTable(n, table)...)
		}
		return items
	}
	switch table := b.tableOfStar(n); {
	case table < 0:
		b.isNew = true
		return []item{{expr: n, star: &star{nested: true}}}
	case b.syntax.tables[table].nests:
		return b.subqueries[table].branches[0].expand(n)
	default:
		return b.expandTable(n, table)
	}
}

// tableOfStar returns -1 for the star of an object.
func (b *binder) tableOfStar(n *node) int {
	table, rest := b.cutTable(append(slices.Clone(n.steps), step{}))
	if table < 0 || b.syntax.tables[table].namesElement() || (len(rest) > 1 && !b.syntax.tables[table].nests) {
		return -1
	}
	return table
}

func (b *binder) expandTable(n *node, table int) (items []item) {
	t, sub := &b.syntax.tables[table], b.subqueries[table]
	own := []step{{name: b.tables[table].Name}}
	column := func(name string) item { return item{expr: n.withSteps(own, []step{{name: name}})} }
	all := *n
	all.steps = own
	switch {
	case t.nests:
		return sub.branches[0].expand(n)
	case t.inSelect:
	case t.list != nil:
		for _, name := range t.elementNames() {
			items = append(items, column(name))
		}
	case sub == nil:
		items = append(items, item{expr: &all, star: new(star)})
	default:
		for i, name := range sub.names {
			if inner := sub.branches[0].syntax.items[i].star; inner != nil {
				repeated := &star{nested: inner.nested, prefix: inner.prefix, place: i}
				items = append(items, item{expr: &all, star: repeated})
			} else {
				items = append(items, column(name))
			}
		}
	}
	return items
}

// exclude applies EXCLUDE to the items of one *.
func (b *binder) exclude(items []item, excluded []*node) []item {
	for _, n := range excluded {
		e := exclusion{node: n}
		table, _ := b.cutTable(n.steps)
		if len(n.steps) > 2 || (len(n.steps) == 2 && table < 0) || n.steps[len(n.steps)-1].subscript != nil {
			b.fail(n.at, "EXCLUDE takes whole columns: to leave out a part of one, write a.* EXCLUDE (b) beside "+
				"* EXCLUDE (a), or build the object")
		}
		ofTable := func(it item) bool {
			return len(n.steps) == 1 || strings.EqualFold(it.expr.steps[0].name, n.steps[0].name)
		}
		count := len(items)
		items = slices.DeleteFunc(items, func(it item) bool {
			return it.star == nil && ofTable(it) && strings.EqualFold(b.nameOf(it.expr), e.name())
		})
		stars := slices.DeleteFunc(slices.Clone(items), func(it item) bool { return it.star == nil || !ofTable(it) })
		if len(stars) == 0 && len(items) == count {
			b.fail(n.at, "there is no column %s to exclude", brief(b.textOf(n)))
		}
		for _, it := range stars {
			e.checked = len(stars) == 1 && len(items) == count && it.star.prefix == ""
			it.star.excluded = append(it.star.excluded, e)
		}
	}
	return items
}

// starColumn is the column for an item of SELECT that is a star.
func (b *binder) starColumn(i int) query.Column {
	it := b.syntax.items[i]
	c := query.Column{Prefix: it.star.prefix, Nested: it.star.nested}
	if b.base != nil {
		c.Expr = b.lift(b.base.starColumn(i).Expr)
		return c
	}
	args := []*query.Expr{b.starValue(it)}
	for _, e := range it.star.excluded {
		column := b.null(e.at)
		if e.checked {
			column = b.field(e.withSteps(it.expr.steps, []step{{name: e.name()}}), b.scope("SELECT"))
		}
		args = append(args, b.constant(e.node, textValue(e.name())), column)
	}
	c.Expr = args[0]
	if len(args) > 1 {
		c.Expr = b.apply(it.expr, query.OpExclude, args...)
	}
	return c
}

func (b *binder) starValue(it item) *query.Expr {
	n := it.expr
	table := b.tableOfStar(n)
	switch {
	case table < 0:
		object := n.withSteps(n.steps, nil)
		object.end -= len(".*")
		return b.column(object, b.scope("SELECT"))
	case b.subqueries[table] == nil:
		return b.leaf(n, query.Expr{Op: query.OpMeta, Table: table, Name: query.MetaMessage})
	}
	return b.export(n, table, func(inner *binder) *query.Expr {
		if b.subqueries[table].nests {
			return inner.starValue(it)
		}
		return inner.starColumn(it.star.place).Expr
	})
}

// fieldOfStars is a field of the first of the block's stars that has it. It is nil if there is no such star.
func (b *binder) fieldOfStars(n *node, steps []step) *query.Expr {
	if b.base != nil {
		if e := b.base.fieldOfStars(n, steps); e != nil {
			return b.lift(e)
		}
		return nil
	}
	var found []*query.Expr
	for _, it := range b.syntax.items {
		excludes := func(e exclusion) bool { return strings.EqualFold(e.name(), steps[0].name) }
		if it.star == nil || slices.ContainsFunc(it.star.excluded, excludes) {
			continue
		}
		if it.star.prefix != "" {
			b.fail(n.at, "%s is ambiguous, since the subquery has * of several tables: select it there, as in %s%s",
				spell(steps[0].name), it.star.prefix, spell(steps[0].name))
		}
		e := b.column(n.withSteps(it.expr.steps, steps), b.scope("SELECT"))
		if !slices.ContainsFunc(found, func(o *query.Expr) bool { return b.facts[o].id == b.facts[e].id }) {
			found = append(found, e)
		}
	}
	switch len(found) {
	case 0:
		return nil
	case 1:
		return found[0]
	}
	return b.apply(n, "coalesce", found...)
}
