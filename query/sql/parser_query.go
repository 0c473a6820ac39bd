package sql

import (
	"slices"
	"strconv"
	"strings"
)

// namedQuery is one of WITH. It is bound anew wherever it is used.
type namedQuery struct {
	name    string
	columns []name
	query   *selectSyntax
}

// query reads a SELECT, or several with UNION ALL between them, and the WITH before that.
func (p *parser) query() *selectSyntax {
	p.queries++
	defer func(named int) { p.queries, p.named = p.queries-1, p.named[:named] }(len(p.named))
	if p.queries > blocksMax {
		p.fail(p.peek().at, "this query is nested more than %d levels deep", blocksMax)
	}
	p.with()
	at := p.peek().at
	s, enclosed := p.branch()
	if enclosed || p.sees("UNION") {
		s = p.union(at, s)
	}
	if s.orderBy = p.keyword("ORDER", "BY"); s.orderBy.given() {
		p.list(func() { s.order = append(s.order, p.orderTerm()) })
	}
	p.limits(s)
	p.refuse("UNION must come before ORDER BY and LIMIT: put a query that has its own in parentheses", "UNION")
	clauses := []string{"WHERE", "GROUP", "HAVING", "QUALIFY", "ORDER", "LIMIT", "JOIN"}
	if t := p.peek(); slices.Contains(clauses, t.key) {
		p.fail(t.at, "%s is out of place: the order is FROM, JOIN, WHERE, GROUP BY, HAVING, QUALIFY, ORDER BY, LIMIT",
			t.key)
	}
	return s
}

func (p *parser) with() {
	if !p.sees("WITH") {
		return
	}
	p.advance()
	p.isNew = true
	if p.peekAt(1).isName() && p.peekAt(1).key != "AS" {
		p.refuse("WITH RECURSIVE is not supported: a query cannot read its own rows", "RECURSIVE")
	}
	first := len(p.named)
	p.list(func() {
		called := p.name("a name for the query")
		isCalled := func(q namedQuery) bool { return strings.EqualFold(q.name, called.text) }
		if slices.ContainsFunc(p.named[first:], isCalled) {
			p.fail(called.at, "two queries of WITH are named %s", spell(called.text))
		}
		columns := p.columnNames()
		p.expect("AS")
		_ = p.accept("MATERIALIZED") || p.accept("NOT", "MATERIALIZED") // which changes no row
		q := namedQuery{called.text, columns, p.subquery()}
		p.named = append(p.named, q)
	})
}

func (p *parser) name(wanted string) name {
	t := p.peek()
	if !t.isName() || reserved[t.key] {
		p.unexpected(wanted)
	}
	p.advance()
	return p.checkName(name{t.text, t.at})
}

// columnNames reads those after the name of a table, if there are any.
func (p *parser) columnNames() (names []name) {
	if p.accept("(") {
		p.list(func() { names = append(names, p.name("a name for the column")) })
		p.expect(")")
	}
	return names
}

// subquery reads a query in parentheses.
func (p *parser) subquery() *selectSyntax {
	p.isNew = true
	p.expect("(")
	s := p.query()
	p.expect(")")
	return s
}

// branch reads a query up to where UNION may follow.
func (p *parser) branch() (s *selectSyntax, enclosed bool) {
	if p.sees("(") {
		return p.subquery(), true
	}
	return p.selection(), false
}

// union reads the branches after the first, and returns SELECT * of them all.
func (p *parser) union(at int, first *selectSyntax) *selectSyntax {
	t := tableSyntax{topic: name{at: at}, branches: first.branches()}
	for p.sees("UNION") {
		if !p.sees("UNION", "ALL") {
			p.fail(p.peek().at, "UNION without ALL is not supported: write UNION ALL. To remove duplicates, write "+
				"SELECT DISTINCT ... FROM (... UNION ALL ...)")
		}
		p.expect("UNION", "ALL")
		p.refuse("UNION ALL BY NAME is not supported: write the columns in the same order, or * in each branch", "BY")
		next, _ := p.branch()
		t.branches = append(slices.Clip(t.branches), next.branches()...)
		p.checkCounts(at, t)
	}
	p.isNew = true
	s := &selectSyntax{items: []item{{expr: &node{op: starNode, at: at, end: at}}}, isUnion: true}
	p.addTable(s, t)
	return s
}

// branches is s, or the queries of which it is just the union.
func (s *selectSyntax) branches() []*selectSyntax {
	if s.isUnion && s.order == nil && s.limit == nil && s.offset == nil && !s.perWindow.given() {
		return s.tables[0].branches
	}
	return []*selectSyntax{s}
}

// from reads the tables of a SELECT.
func (p *parser) from(s *selectSyntax) {
	if p.seesUnnest() {
		p.fail(p.peek().at, "UNNEST needs a table before it, as in FROM orders o, unnest(o.lines) AS t(line)")
	}
	p.addTable(s, p.table(tableSyntax{}))
	for {
		t := tableSyntax{joinAt: p.peek().at}
		if p.acceptBeforeUnnest(",") || p.acceptBeforeUnnest("CROSS", "JOIN") {
			p.addTable(s, p.unnest(t))
			continue
		}
		p.refuse("a join with a comma is not supported: "+joinForms, ",")
		if !p.joinType(&t) {
			return
		}
		if p.seesUnnest() {
			t = p.unnest(t)
		} else {
			t.lookup = !p.sees("TABLE", "(") && p.accept("TABLE")
			t = p.table(t)
		}
		p.refuse("WITHIN is not supported: write ON ... AND b._time BETWEEN a._time - INTERVAL '1 minute' AND "+
			"a._time + INTERVAL '1 minute'", "WITHIN")
		if t.list == nil || p.sees("ON") {
			p.expect("ON")
			t.on = p.expr()
		}
		p.addTable(s, t)
	}
}

// joinType reads JOIN and the words before it, if that comes next.
func (p *parser) joinType(t *tableSyntax) bool {
	switch {
	case p.accept("LEFT"):
		t.left = true
	case p.accept("RIGHT"):
		t.right = true
	case p.accept("FULL"):
		t.left, t.right = true, true
	case p.accept("INNER"), p.sees("JOIN"):
	default:
		p.tried = append(p.tried, "JOIN")
		return false
	}
	if t.left || t.right {
		p.accept("OUTER")
	}
	p.expect("JOIN")
	return true
}

// addTable counts a table. A block begins with its join within an interval, so what is before a later one becomes a
// block of its own.
func (p *parser) addTable(s *selectSyntax, t tableSyntax) {
	if t.isStream() && len(s.tables) > 1 {
		p.isNew = true
		before := &selectSyntax{tables: s.tables, counts: s.counts}
		s.tables = []tableSyntax{{topic: s.tables[0].topic, branches: []*selectSyntax{before}, nests: true}}
		s.tables[0].topic.text = ""
		s.blocks++
	}
	if t.isStream() && t.branches != nil && t.alias.text == "" {
		t.alias.text = unnamedSubquery + strings.TrimSuffix(strconv.Itoa(len(s.tables)+1), "1")
	}
	s.tables = append(s.tables, t)
	s.add(t.counts())
	p.checkCounts(max(t.joinAt, t.topic.at), tableSyntax{branches: []*selectSyntax{s}})
}

// counts are those of a query with each use of a named one written out.
type counts struct{ streams, lookups, blocks int }

func (c *counts) add(other counts) {
	c.streams += other.streams
	c.lookups += other.lookups
	c.blocks += other.blocks
}

func (t *tableSyntax) counts() (c counts) {
	switch {
	case t.lookup:
		c.lookups++
	case t.list == nil && t.branches == nil:
		c.streams++
	}
	for _, branch := range t.branches {
		c.add(branch.counts)
		c.blocks++
	}
	return c
}

func (p *parser) checkCounts(at int, t tableSyntax) {
	const eachUse = "A query of WITH counts each time that it is used"
	switch c := t.counts(); {
	case c.streams > StreamsMax:
		p.fail(at, `the statement reads more than %d topics: read several with a pattern, as in FROM "orders.*". %s`,
			StreamsMax, eachUse)
	case c.lookups > lookupsMax:
		p.fail(at, "the statement has more than %d of JOIN TABLE", lookupsMax)
	case c.blocks > blocksMax:
		p.fail(at, "the statement has more than %d of SELECT. %s", blocksMax, eachUse)
	}
}

func (p *parser) table(t tableSyntax) tableSyntax {
	first := p.peek()
	p.refuse(refusals["LATERAL"], "LATERAL")
	if first.kind == wordToken && p.peekAt(1).key == "(" {
		if slices.Contains([]string{"TABLE", "TUMBLE", "HOP", "SESSION", "CUMULATE"}, first.key) {
			p.fail(first.at, noWindowTables)
		}
		p.fail(first.at, "table functions such as %s are not supported: a table is a topic, a subquery or UNNEST",
			brief(first.text))
	}
	if first.key == "(" {
		t.topic.at, t.branches = first.at, p.subquery().branches()
	} else {
		t.topic = p.dottedName("a topic")
		p.findNamed(&t)
	}
	t.options = p.options()
	if !p.sees("WITHIN") {
		if alias := p.alias(); alias.text != "" {
			t.alias = alias
		}
	}
	if t.branches != nil && p.sees("(") {
		t.columns = p.columnNames()
	}
	if t.options == nil {
		t.options = p.options()
	}
	return t
}

// findNamed makes a table the query of WITH that has its name, if there is one.
func (p *parser) findNamed(t *tableSyntax) {
	for _, q := range slices.Backward(p.named) {
		if strings.EqualFold(q.name, t.topic.text) {
			t.alias, t.topic.text = t.topic, ""
			t.branches, t.columns = q.query.branches(), q.columns
			return
		}
	}
}

func (p *parser) seesUnnest() bool { return p.sees("UNNEST", "(") || p.sees("LATERAL", "UNNEST", "(") }

// acceptBeforeUnnest reads these keywords or symbols only if that follows them.
func (p *parser) acceptBeforeUnnest(keys ...string) bool {
	follows := func(more ...string) bool { return p.sees(slices.Concat(keys, more)...) }
	return (follows("UNNEST", "(") || follows("LATERAL", "UNNEST", "(")) && p.accept(keys...)
}

func (p *parser) unnest(t tableSyntax) tableSyntax {
	p.isNew = true
	p.accept("LATERAL")
	t.topic.at = p.advance().at
	p.open()
	t.list = p.expr()
	p.refuse("UNNEST of several lists is not supported: write one WITH ORDINALITY AS t(a, n), and other[n]", ",")
	p.expect(")")
	p.refuse(noOffsets, "WITH", "OFFSET")
	t.numbered = p.accept("WITH", "ORDINALITY")
	if t.alias = p.alias(); t.alias.text != "" {
		t.columns = p.columnNames()
	}
	p.refuse(noOffsets, "WITH", "OFFSET")
	return t
}

const noOffsets = "WITH OFFSET is not supported: write unnest(list) WITH ORDINALITY AS t(item, n), which counts from 1"
