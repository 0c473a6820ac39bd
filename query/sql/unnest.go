package sql

import (
	"cmp"
	"slices"
	"strings"

	"ayder/query"
)

// elementNames are those of the columns of an UNNEST: the element, and perhaps its number. An alias without names of
// columns is that of the element, as in PostgreSQL.
func (t *tableSyntax) elementNames() []string {
	names := []string{cmp.Or(t.alias.text, "unnest"), "ordinality"}
	for i, called := range t.columns[:min(len(t.columns), len(names))] {
		names[i] = called.text
	}
	if !t.numbered {
		return names[:1]
	}
	return names
}

// elementColumn is the place of a name among those, or -1. DuckDB's name for the element is there too.
func (t *tableSyntax) elementColumn(name string) int {
	if t.inSelect {
		return -1
	}
	if t.columns == nil && strings.EqualFold(name, "unnest") {
		return 0
	}
	return slices.IndexFunc(t.elementNames(), func(own string) bool { return strings.EqualFold(own, name) })
}

// namesElement reports whether the table's alias is also the name of its element.
func (t *tableSyntax) namesElement() bool { return t.list != nil && t.columns == nil }

// addUnnestOfSelect gives SELECT unnest(list) a table.
func (b *binder) addUnnestOfSelect() {
	var first *node
	for _, it := range b.syntax.items {
		it.expr.walk(func(n *node) {
			switch {
			case n.op != callNode || n.name != "unnest":
			case len(n.args) != 1 || n.distinct || n.filter != nil || n.over != nil:
				b.fail(n.at, "UNNEST takes one list")
			case first == nil:
				first = n
			case b.nameOf(n) != b.nameOf(first):
				b.fail(n.at, "a second UNNEST after SELECT is not supported: %s", unnestInFrom)
			}
		})
	}
	if first != nil && b.err == nil {
		b.isNew = true
		t := tableSyntax{topic: name{b.nameOf(first), first.at}, list: first.args[0], inSelect: true}
		b.syntax.tables = append(slices.Clip(b.syntax.tables), t)
	}
}

const unnestInFrom = "write FROM topic, unnest(list) AS t(item)"

// unnestOfSelect binds such a call.
func (b *binder) unnestOfSelect(n *node, s scope) *query.Expr {
	table := len(b.tables) - 1
	t := &b.syntax.tables[table]
	if !t.inSelect || t.topic.text != b.nameOf(n) || s.tables&(1<<table) == 0 || s.inAggregate {
		b.fail(n.at, "UNNEST cannot be in %s: %s", s.clause, unnestInFrom)
		return b.null(n.at)
	}
	return b.leaf(n, query.Expr{Op: query.OpMeta, Table: table, Name: query.MetaMessage})
}

func (b *binder) checkUnnest(t *tableSyntax) {
	switch names := t.elementNames(); {
	case t.right:
		b.fail(t.joinAt, "RIGHT and FULL JOIN of UNNEST are not supported: write LEFT JOIN")
	case len(t.columns) > len(names):
		b.fail(t.columns[len(names)].at, "UNNEST has one column, and WITH ORDINALITY a second: write AS %s(item), "+
			"and item.%s for a field", spell(t.alias.text), spell(t.columns[len(names)].text))
	case len(b.plan.Unnests) == unnestsMax:
		b.fail(t.topic.at, "a SELECT can have at most %d of UNNEST", unnestsMax)
	}
	b.plan.Unnests = append(b.plan.Unnests, query.Unnest{Left: t.left})
}

// bindLists binds the lists of UNNEST.
func (b *binder) bindLists() {
	first := len(b.tables) - len(b.plan.Unnests)
	for i := range b.plan.Unnests {
		u, table := &b.plan.Unnests[i], first+i
		t := &b.syntax.tables[table]
		u.List = b.root(b.expr(t.list, scope{clause: "UNNEST", tables: b.tablesBefore(table)}))
		if v := u.List.Value; v.Kind() > query.Null && (v.Kind() != query.JSON || v.Text()[0] != '[') {
			b.fail(t.list.at, "UNNEST needs a list, and %s is none", brief(u.List.Text))
		}
		for _, other := range b.syntax.tables {
			if other.lookup && other.position < t.position {
				u.After++
			}
		}
	}
}

// element binds a column of an UNNEST.
func (b *binder) element(n *node, table int, steps []step) *query.Expr {
	t := &b.syntax.tables[table]
	switch column := t.elementColumn(steps[0].name); {
	case column == 1 && len(steps) == 1:
		return b.leaf(n, query.Expr{Op: query.OpMeta, Table: table, Name: query.MetaOffset})
	case column == 0 && len(steps) == 1:
		return b.leaf(n, query.Expr{Op: query.OpMeta, Table: table, Name: query.MetaMessage})
	case column == 0:
		return b.fieldAt(n, table, steps[1:])
	case t.namesElement():
		return b.fieldAt(n, table, steps)
	}
	b.fail(n.at, "%s has only the column %s: for a field of that, write %[2]s.%s", spell(t.alias.text),
		spell(t.elementNames()[0]), spell(steps[0].name))
	return b.null(n.at)
}
