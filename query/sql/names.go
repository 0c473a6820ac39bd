package sql

import (
	"slices"
	"strconv"
	"strings"

	"ayder/query"
)

// scope says what the names and functions of an expression may mean.
type scope struct {
	clause      string // for errors
	constant    bool   // no column
	tables      uint   // a bit for each that it sees
	aliases     int    // how many items of SELECT it sees
	rule        aliasRule
	perGroup    bool // aggregates, window_start and window_end are allowed
	inAggregate bool
	allowsOver  bool
	inOver      bool
}

// place is the clause, or the OVER in it.
func (s scope) place() string {
	if s.inOver {
		return "another OVER"
	}
	return s.clause
}

// aliasRule decides what a name means that is an alias. DuckDB mostly takes the column if the table has one. Without a
// schema, that is known only where the statement shows it.
type aliasRule uint8

const (
	refuseAlias aliasRule = iota // unless there is such a column, or only one of the two would be valid
	columnFirst                  // the alias, unless there is such a column
	groupFirst                   // the alias, unless there is such a group
)

var metaNames = []string{query.MetaTopic, query.MetaPartition, query.MetaOffset, query.MetaKey, query.MetaTime}

func (b *binder) scope(clause string) scope {
	return scope{clause: clause, tables: 1<<len(b.tables) - 1}
}

// resultScope is that of a clause after grouping. It sees the items of SELECT that are bound so far.
func (b *binder) resultScope(clause string, rule aliasRule) scope {
	return scope{clause: clause, tables: 1<<len(b.tables) - 1, aliases: len(b.outputs), rule: rule, perGroup: true}
}

// declareNames finds the aliases, and the names that can only be fields.
func (b *binder) declareNames() {
	show := func(n *node) {
		if n.op != columnNode {
			return
		}
		table, steps := b.cutTable(n.steps)
		b.shown[steps[0].name] |= 1 << max(table, 0)
	}
	unlessAlias := func(n *node) {
		if name := n.bareName(); b.aliases[strings.ToLower(name)] == nil && !isWindowBound(name) {
			show(n)
		}
	}
	for i, item := range b.syntax.items {
		item.expr.walk(unlessAlias)
		if alias := strings.ToLower(item.alias.text); alias != "" {
			b.aliases[alias] = append(b.aliases[alias], i)
		}
	}
	for _, t := range b.syntax.tables {
		t.on.walk(show)
		t.list.walk(show)
	}
	b.syntax.where.walk(unlessAlias)
	for _, g := range b.syntax.groups {
		if g.bareName() == "" {
			g.walk(show)
		}
		b.windowed = b.windowed || isWindow(g)
	}
}

func isWindowBound(name string) bool {
	return strings.EqualFold(name, "window_start") || strings.EqualFold(name, "window_end")
}

func (b *binder) isShown(name string) bool {
	return b.shown[name] != 0 || slices.Contains(metaNames, name) || b.declaring(name) != nil
}

// declaring lists the tables that are known to have a column: subqueries that name it, and those of UNNEST.
func (b *binder) declaring(name string) (tables []int) {
	for table, sub := range b.subqueries {
		switch t := &b.syntax.tables[table]; {
		case t.list != nil && t.elementColumn(name) >= 0,
			t.nests && sub.branches[0].declaring(name) != nil,
			sub != nil && sub.find(name) >= 0:
			tables = append(tables, table)
		}
	}
	return tables
}

// openTables lists those of From that may have any field.
func (b *binder) openTables() (tables []int) {
	for table, sub := range b.subqueries {
		switch t := &b.syntax.tables[table]; {
		case t.isStream() && sub == nil,
			t.nests && sub.branches[0].openTables() != nil,
			sub != nil && slices.Contains(sub.names, ""):
			tables = append(tables, table)
		}
	}
	return tables
}

// tableNamed finds a table by its alias, or by its topic if it has none. It returns -1 if there is none.
func (b *binder) tableNamed(name string) int {
	for table, t := range b.syntax.tables {
		switch {
		case t.nests && b.subqueries[table].branches[0].tableNamed(name) >= 0,
			t.alias.text == "" && b.tables[table].Name == name,
			strings.EqualFold(t.alias.text, name):
			return table
		}
	}
	return -1
}

// cutTable takes the name of a table off a column's steps. The table is -1 if they begin with none.
func (b *binder) cutTable(steps []step) (table int, rest []step) {
	name := steps[0].name
	for i := 1; i < min(len(steps), query.PathNamesMax) && steps[i].subscript == nil; i++ {
		if table = b.tableNamed(name); table >= 0 {
			return table, steps[i:]
		}
		name += "." + steps[i].name
	}
	return -1, steps
}

func (b *binder) tableNames() (names []string) {
	for table, t := range b.tables {
		if b.syntax.tables[table].nests {
			names = append(names, b.subqueries[table].branches[0].tableNames()...)
		} else {
			names = append(names, t.Name)
		}
	}
	return names
}

// qualified spells a field with its table, for a hint.
func (b *binder) qualified(table int, field string) string {
	if b.syntax.tables[table].nests {
		return b.subqueries[table].branches[0].qualified(0, field)
	}
	return spell(b.tables[table].Name) + "." + spell(field)
}

// spell puts a name in quotes if it needs them.
func spell(name string) string {
	if name == "" || isDigit(rune(name[0])) || strings.TrimFunc(name, continuesWord) != "" {
		return `"` + brief(strings.ReplaceAll(name, `"`, `""`)) + `"`
	}
	return brief(name)
}

func (b *binder) column(n *node, s scope) *query.Expr {
	if s.constant {
		b.fail(n.at, "%s must be a constant, such as 1 or 'text', and %s is a column", s.clause, brief(b.textOf(n)))
		return b.null(n.at)
	}
	if name := n.bareName(); name != "" {
		if e := b.windowBound(n, s); e != nil {
			return e
		}
		if e := b.alias(n, s); e != nil {
			return e
		}
	}
	if i := slices.IndexFunc(n.steps, step.isComputed); i >= 0 {
		return b.members(n, b.column(n.withSteps(n.steps[:i], nil), s), n.steps[i:], s)
	}
	return b.field(n, s)
}

// isComputed reports whether a step cannot be part of a path.
func (s step) isComputed() (computed bool) {
	s.subscript.walk(func(n *node) { computed = computed || n.op == columnNode })
	return computed || (s.subscript != nil && s.subscript.value.Kind() == query.Int && s.subscript.value.Int() < 0)
}

// members takes a member or an element of e for each step.
func (b *binder) members(n *node, e *query.Expr, steps []step, s scope) *query.Expr {
	b.isNew = true
	for _, step := range steps {
		if step.subscript == nil {
			e = b.apply(n, "member", e, b.constant(n, textValue(step.name)))
		} else {
			e = b.apply(n, "member", e, b.expr(step.subscript, s))
		}
	}
	return e
}

// field binds a column that is no alias.
func (b *binder) field(n *node, s scope) *query.Expr {
	table, steps := b.cutTable(n.steps)
	if table < 0 {
		table = b.impliedTable(n)
	}
	if s.tables&(1<<table) == 0 {
		b.fail(n.at, "%s is joined only after this %s", spell(b.tables[table].Name), s.clause)
	}
	if b.err != nil {
		return b.null(n.at)
	}
	return b.columnOf(n, table, steps)
}

func (b *binder) columnOf(n *node, table int, steps []step) *query.Expr {
	switch {
	case b.subqueries[table] != nil:
		return b.subqueryColumn(n, table, steps)
	case b.syntax.tables[table].list != nil:
		return b.element(n, table, steps)
	}
	if first := steps[0].name; slices.Contains(metaNames, first) && (first != query.MetaKey || len(steps) == 1) {
		if len(steps) > 1 {
			b.fail(n.at, "%s is the message's own, and has no members or elements", first)
		}
		return b.leaf(n, query.Expr{Op: query.OpMeta, Table: table, Name: first})
	}
	return b.fieldAt(n, table, steps)
}

// fieldAt is the leaf for a path in a table's messages.
func (b *binder) fieldAt(n *node, table int, steps []step) *query.Expr {
	path, subscripts := b.path(n, table, steps)
	e := b.leaf(n, query.Expr{Op: query.OpField, Table: table, Name: path, Subscripts: subscripts})
	if subscripts != 0 {
		b.subscripted = append(b.subscripted, e)
	}
	return e
}

// windowBound binds window_start and window_end, or returns nil. They may also be fields, since pipelines write them.
func (b *binder) windowBound(n *node, s scope) *query.Expr {
	name := n.bareName()
	switch {
	case !b.windowed || !isWindowBound(name):
		return nil
	case s.perGroup && strings.EqualFold(name, "window_start"):
		return b.leaf(n, query.Expr{Op: query.OpWindowStart})
	case s.perGroup:
		return b.leaf(n, query.Expr{Op: query.OpWindowEnd})
	case !b.isShown(name):
		b.fail(n.at, "%s is known only after grouping, so not in %s: use HAVING, or write %s for a field of that name",
			name, s.clause, b.qualified(0, name))
	}
	return nil
}

// alias returns the expression that a bare name stands for, or nil if it is a column.
func (b *binder) alias(n *node, s scope) *query.Expr {
	name := n.bareName()
	e := b.aliased(name, s.aliases)
	switch {
	case e == nil:
		return nil
	case s.rule == groupFirst && !b.facts[e].over:
		if slices.ContainsFunc(b.plan.Groups, func(g query.Column) bool { return isColumn(g.Expr, name) }) {
			return nil
		}
		return e
	case b.isShown(name), s.inAggregate && (b.facts[e].perGroup() || b.facts[e].over):
		return nil
	case b.facts[e].over && !s.allowsOver:
		b.fail(n.at, "%s has OVER, so it cannot be in %s: filter by it in QUALIFY, or write it in a subquery",
			spell(name), s.place())
	case b.facts[e].perGroup() && !s.perGroup:
		b.fail(n.at, "%s is known only after grouping, so not in %s: use HAVING, or write %s for a field of that name",
			spell(name), s.clause, b.qualified(0, name))
	case s.rule == refuseAlias && !b.facts[e].perGroup() && !b.facts[e].over && b.openTables() != nil:
		b.fail(n.at, "%s is an alias, but may also be a field: in %s, repeat its expression, or write %s for the field",
			spell(name), s.clause, b.qualified(0, name))
	}
	return e
}

func isColumn(e *query.Expr, name string) bool {
	if e.Origins != nil { // its name in the plan is a hash
		return e.Text == name || strings.HasSuffix(e.Text, "."+name)
	}
	return (e.Op == query.OpField || e.Op == query.OpMeta) && e.Name == pathEscapes.Replace(name)
}

// aliased is the expression of the last of the first items that has this alias, or nil.
func (b *binder) aliased(name string, items int) *query.Expr {
	having := b.aliases[strings.ToLower(name)]
	if n, _ := slices.BinarySearch(having, items); n > 0 {
		return b.outputs[having[n-1]].expr
	}
	return nil
}

// impliedTable is the table of a column that names none.
func (b *binder) impliedTable(n *node) int {
	first := n.steps[0].name
	switch declaring, open := b.declaring(first), b.openTables(); {
	case len(declaring) == 1:
		return declaring[0]
	case len(declaring) > 1:
		b.fail(n.at, "%s is ambiguous: write %s or %s",
			spell(first), b.qualified(declaring[0], first), b.qualified(declaring[1], first))
	case b.hasIntervalJoin() && len(open) == 1 && !slices.Contains(metaNames, first):
		return open[0]
	case b.hasIntervalJoin() && len(n.steps) > 1 && n.steps[1].subscript == nil:
		b.fail(n.at, "there is no table %s%s", spell(first), suggest(first, b.tableNames(),
			"in a join, each column begins with its table, which is one of "+strings.Join(b.tableNames(), ", ")))
	case b.hasIntervalJoin():
		b.fail(n.at, "in a join, each column needs its table: write %s or %s",
			b.qualified(0, first), b.qualified(1, first))
	case !slices.Contains(metaNames, first):
		// DuckDB would take the field of a lookup, or find it ambiguous.
		for table := 1; table < len(b.tables); table++ {
			if b.shown[first]&(1<<table) != 0 && b.syntax.tables[table].lookup {
				b.fail(n.at, "%s is ambiguous: write %s or %s",
					spell(first), b.qualified(0, first), b.qualified(table, first))
			}
		}
	}
	return 0
}

var pathEscapes = strings.NewReplacer(`\`, `\\`, `.`, `\.`)

// path spells a field as query.ParsePath reads it, and returns its query.Expr.Subscripts.
func (b *binder) path(n *node, table int, steps []step) (path string, subscripts uint32) {
	if len(steps) > query.PathNamesMax {
		b.fail(n.at, "this field has more than %d names", query.PathNamesMax)
		return "", 0
	}
	names := make([]string, len(steps))
	for i, s := range steps {
		isNumber := false
		if s.subscript != nil {
			s.name, isNumber = b.subscript(s.subscript)
		}
		if isNumber {
			subscripts |= 1 << i
		}
		if i > 0 && strings.TrimFunc(s.name, isDigit) == "" {
			b.noteDigits(n, strconv.Itoa(table)+" "+strings.Join(names[:i], "."), isNumber)
		}
		names[i] = pathEscapes.Replace(s.name)
	}
	path = strings.Join(names, ".")
	if len(path) > query.NameBytesMax {
		b.fail(n.at, "this field's name is longer than %d bytes", query.NameBytesMax)
	}
	return path, subscripts
}

// noteDigits refuses a[2] beside a['1'], which have the same path and would share a slot.
func (b *binder) noteDigits(n *node, field string, isNumber bool) {
	if was, known := b.numbered[field]; known && was != isNumber {
		b.mixesDigits = true
		b.outdated(n.at, "this field has both numbers and digits in quotes as subscripts: "+
			"write all elements like [1], or all keys like ['1']")
	}
	b.numbered[field] = isNumber
}

func (b *binder) subscript(n *node) (name string, isNumber bool) {
	switch v := b.value(n, "a subscript"); {
	case v.Kind() == query.String && len(v.Text()) > 0:
		return string(v.Text()), false
	case v.Kind() == query.Int && v.Int() > 0:
		return strconv.FormatInt(v.Int()-1, 10), true
	case v.Kind() == query.Int && v.Int() == 0:
		b.fail(n.at, "elements count from 1: write [1] for the first, or ['0'] for a key")
	case v.Kind() == query.Int:
		b.fail(n.at, "to count elements from the end, write the number itself, as in [-1]")
	default:
		b.fail(n.at, "a subscript must be the number of an element, or the name of a member")
	}
	return "", false
}
