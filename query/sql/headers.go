package sql

import (
	"strings"

	"ayder/query"
)

// header binds header('name') and headers(). They are functions because any name of a column may be a field's. In a
// join, their first argument is a table.
func (b *binder) header(n *node, s scope) *query.Expr {
	b.isNew = true
	args, meta := n.args, query.MetaHeaders
	if n.name == "header" && len(args) > 0 {
		last := args[len(args)-1]
		v := b.value(last, "the name of a header")
		if v.Kind() != query.String || len(v.Text()) > query.NameBytesMax {
			b.fail(last.at, "the name of a header must be text of at most %d bytes", query.NameBytesMax)
		}
		args, meta = args[:len(args)-1], query.MetaHeader+strings.ToLower(string(v.Text()))
	}
	switch {
	case s.constant:
		b.fail(n.at, "%s must be a constant, and a header is none", s.clause)
	case len(n.args) == 0 && n.name == "header", len(args) > 1, n.distinct, n.filter != nil,
		len(args) == 1 && args[0].bareName() == "":
		b.fail(n.at, "write header('name') or headers(), and in a join header(table, 'name') or headers(table)")
	case len(args) == 0 && b.hasIntervalJoin():
		b.fail(n.at, "in a join, a header needs its table: write header(table, 'name') or headers(table)")
	case len(args) == 0:
		return b.headerOf(n, 0, meta)
	default:
		return b.headerOfNamed(n, args[0], meta)
	}
	return b.null(n.at)
}

func (b *binder) headerOfNamed(n, called *node, meta string) *query.Expr {
	switch table := b.tableNamed(called.bareName()); {
	case table < 0 || b.syntax.tables[table].list != nil:
		b.fail(called.at, "there is no topic %s%s", spell(called.bareName()),
			suggest(called.bareName(), b.tableNames(), ""))
	case b.syntax.tables[table].lookup:
		b.fail(called.at, "the headers of JOIN TABLE are not supported: a table keeps only keys and values")
	case b.syntax.tables[table].nests:
		return b.export(n, table, func(inner *binder) *query.Expr { return inner.headerOfNamed(n, called, meta) })
	default:
		return b.headerOf(n, table, meta)
	}
	return b.null(n.at)
}

func (b *binder) headerOf(n *node, table int, meta string) *query.Expr {
	if b.subqueries[table] == nil {
		return b.leaf(n, query.Expr{Op: query.OpMeta, Table: table, Name: meta})
	}
	return b.export(n, table, func(inner *binder) *query.Expr {
		return inner.ofMessage(n, meta, func(b *binder) *query.Expr { return b.headerOf(n, 0, meta) })
	})
}
