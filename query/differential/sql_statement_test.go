//go:build linux && !race

package differential

// Random SELECT statements. DuckDB gets our text, but for windows, JOIN TABLE, * and the limits that it does not have.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// output is a column of a statement, or a field that its * stands for.
type output struct {
	name     string
	kind     kind
	starred  bool
	fraction float64 // of a quantile
}

// statement is what the generator makes.
type statement struct {
	texts
	params  []json.RawMessage
	outputs []output
	used    []string

	ordered   bool // the order of the rows is defined
	perWindow bool // but only within each window; the first column then tells the windows apart
	anyRows   int  // if not 0, it has this LIMIT without ORDER BY, and the other engines have none

	seed   uint64
	tables int // topics and lookups

	asPipeline string // the SELECT of a pipeline; "" if it cannot be one
	refusal    bool   // and the parser must see that
	perWindows string // the query that gives the same rows
	options    string // of the pipeline
	sorted     bool   // the order within its windows is defined, and the first column tells them apart

	live      bool // the pipeline updates a table: see goLive
	holdsRows bool // and some of them wait for event time
	lacksTime bool // see generator.untimed
}

// ofPipeline is for comparing the rows of asPipeline with those of perWindows.
func (s *statement) ofPipeline() *statement {
	return &statement{outputs: s.outputs, ordered: s.sorted, perWindow: true}
}

// builder has the clauses of a SELECT that is being made.
type builder struct {
	*generator
	statement

	named            []texts  // the queries of WITH
	last             table    // that FROM has got
	streams, sources []source // sources include the lookups, and both UNNEST
	from, where      texts
	row              scope
	joins            int
	times            []term // by which a pipeline can go on
	timing           timing

	grouped     bool
	groups      []term
	window      string // TUMBLE, HOP, SESSION or ""
	windowMs    int64  // its size, if that is given
	start, end  term
	showsWindow bool  // in the first column
	sessions    texts // what the other engines need in WITH for SESSION

	withOver bool
	overs

	featured *form  // of the outermost SELECT
	prefix   string // of the names of its columns
	distinct bool
	unranked bool     // it must have no ORDER BY
	starred  bool     // it is a subquery with *
	items    []texts  // with their aliases
	columns  []term   // index for index with outputs
	hidden   []string // further columns that the other engines have
	tail     texts    // GROUP BY, HAVING, WINDOW and QUALIFY
}

func newStatement(seed uint64, data *dataset) *statement {
	rng := rand.New(rand.NewPCG(seed, 2))
	for {
		b := &builder{generator: &generator{rng: rng, data: data, flows: rng.IntN(3) > 0}, prefix: "c"}
		b.featured = featuredForm(seed, data.portable)
		if b.oneIn(25) {
			b.addUnion()
		} else {
			b.addSelect()
		}
		if max(b.counts.tables, b.counts.overs) <= 8 && b.usesParams() {
			b.seed, b.tables = seed, b.counts.tables
			b.statement.params, b.statement.used = b.generator.params, b.generator.used
			return &b.statement
		}
	}
}

// featuredForm gives the forms their turns, so that a short run has each of them.
func featuredForm(seed uint64, portable bool) *form {
	forms := slices.Concat(scalarForms, conversionForms)
	forms = slices.DeleteFunc(forms, func(f *form) bool { return portable && f.lite == unsaid })
	turn := seed/(2*statementsPerDataset)*statementsPerDataset + seed%statementsPerDataset // among datasets of its kind
	return forms[turn%uint64(len(forms))]
}

func (b *builder) showFeatured(in scope) {
	k := pick(b.rng, []kind(b.featured.kinds)...)
	if (k != kindApprox || !b.distinct) && (!b.grouped || !slices.Contains(conversionForms, b.featured)) {
		b.show(b.apply(b.featured, k, func(k kind, _ bool) term { return in(k) }))
	}
}

var paramPattern = regexp.MustCompile(`\$\d+`)

// usesParams is false if a term with one was made, and then not needed.
func (b *builder) usesParams() bool {
	found := paramPattern.FindAllString(b.texts[ayder], -1)
	return len(slices.Compact(slices.Sorted(slices.Values(found)))) == len(b.generator.params)
}

func (b *builder) addSelect() {
	b.addRows()
	if b.grouped = b.oneIn(2); b.grouped {
		b.addGrouping()
	} else {
		b.addPlainColumns()
	}
	b.finish()
}

// addRows adds FROM and WHERE.
func (b *builder) addRows() {
	b.addTables()
	isRare := b.streams[0].hasOver || len(b.times) > len(topicSource().times) // the latter are those of elements
	b.withOver = b.oneIn(4) || (isRare && b.oneIn(3))
	if b.oneIn(2) || (b.counts.tables == 1 && b.oneIn(3)) {
		b.where = concat(b.keyword(" WHERE "), b.condition())
	}
	for _, s := range b.streams {
		if s.number != "" && !b.oneIn(4) {
			b.use("deduplication in WHERE")
			b.alsoWhere(b.isFirst(b.column(s, s.number).texts), ayder)
		}
	}
}

// condition is one that fair shares of the rows meet and fail.
func (b *builder) condition() term {
	if b.oneIn(8) {
		return term{b.rangeCondition(), kindBool, precCompare}
	}
	t := b.term(b.row, kindBool, 1+b.rng.IntN(2))
	switch b.rng.IntN(7) {
	case 0, 1:
		return term{concat(t.within(precAnd), " OR ", b.term(b.row, kindBool, 1).within(precAnd)), kindBool, precOr}
	case 2:
		return term{concat(b.rangeCondition(), pick(b.rng, " AND ", " OR "), t.within(precNot)), kindBool, precOr}
	}
	return t
}

// rangeCondition is of the kind that narrows what is read.
func (b *builder) rangeCondition() texts {
	of, name := pick(b.rng, b.sources...), pick(b.rng, "_time", "_time", "_partition", "_offset")
	if !of.has(name) {
		return b.row(kindBool).within(precLike)
	}
	b.use("range of a message column")
	column := b.column(of, name)
	bound := func() term {
		if column.kind == kindTime {
			return b.constant(kindTime)
		}
		return term{texts: concat(pick(b.rng, 0, 1, 1, 2, 7))}
	}
	op := pick(b.rng, " = ", " < ", " <= ", " > ", " >= ", " >= ", " <> ")
	switch b.rng.IntN(5) {
	case 0:
		return concat(bound(), op, column)
	case 1:
		return concat(column, pick(b.rng, " BETWEEN ", " NOT BETWEEN "), bound(), " AND ", bound())
	}
	return concat(column, op, bound())
}

// alsoWhere adds a condition for the other engines, and for those that are named.
func (b *builder) alsoWhere(condition texts, more ...dialect) {
	for _, d := range append(more, duckDB, sqLite) {
		if b.where[d] == "" {
			b.where[d] = " WHERE " + condition[d]
		} else {
			b.where[d] = " WHERE (" + b.where[d][len(" WHERE "):] + ") AND " + condition[d]
		}
	}
}

func (b *builder) addTables() {
	joins, lookups := pick(b.rng, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 3)/(1+b.depth/2), 0
	if b.depth == 0 || b.oneIn(2) {
		lookups = pick(b.rng, 0, 0, 0, 0, 0, 1, 1, 2)
	}
	steps := slices.Repeat([]func(){b.addIntervalJoin}, joins)
	steps = append(steps, slices.Repeat([]func(){b.addLookup}, lookups)...)
	if !b.data.portable {
		steps = append(steps, slices.Repeat([]func(){b.addUnnest}, pick(b.rng, 0, 0, 0, 0, 0, 1, 1, 2))...)
	}
	if joins > 0 && b.oneIn(8) {
		b.addJoinOfWindows()
		steps = steps[1:]
	} else {
		b.addFirstTable(joins == 0, lookups == 0)
	}
	b.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		step()
	}
	b.alone = joins+lookups == 0
	b.row = b.columnsOf(b.sources...)
}

func (b *builder) addFirstTable(bare, mayLackAlias bool) {
	t := b.table()
	t.alias, t.bare = "a", bare
	if bare && mayLackAlias && t.name != "" && t.name[0] != '"' && !b.oneIn(3) {
		t.alias = t.name
	}
	b.from = t.withAlias(b.rng)
	b.addStream(t.source)
	b.times, b.timing = b.timesOf(t.source), t.timing
	if bare && t.has("qty") && b.oneIn(2) {
		b.streamOnly = []string{"qty", "price", "name", "ts"}
	}
}

func (b *builder) addStream(s source) {
	b.streams, b.sources = append(b.streams, s), append(b.sources, s)
}

// joinType is JOIN with the words before it.
func (b *builder) joinType() string {
	b.joins++
	b.goByTime(disorder)
	how := pick(b.rng, "INNER", "LEFT", "RIGHT", "FULL")
	b.use(how + " JOIN")
	if b.joins == 3 && how != "INNER" {
		b.use("outer JOIN number 3")
	} else {
		b.use(fmt.Sprint(how, " JOIN number ", b.joins))
	}
	if how == "INNER" {
		how = pick(b.rng, "", " INNER")
	} else {
		how = " " + how + pick(b.rng, "", " OUTER")
	}
	return b.keyword(how + " JOIN ")
}

// goByTime notes a join, a window or an OVER.
func (b *builder) goByTime(lateness string) {
	b.timing = oneTime
	if b.lateness != lifetime {
		b.lateness = lateness
	}
}

func (b *builder) addIntervalJoin() {
	if slices.ContainsFunc(b.sources, func(s source) bool { return s.alias == "" }) {
		b.use("join after UNNEST")
	}
	t := b.nextTable()
	t.alias = string(rune('b' + b.joins))
	left, right := pick(b.rng, b.streams...), t.source
	before := b.sources
	b.addStream(right)
	how := b.joinType()
	isLarge := b.counts.tables > 2 || len(before) > 1 // so its pairs must be fewer
	var on []texts
	for range pick(b.rng, 1, 1, 1, 2) {
		pairs := []string{
			"n n", "tag _key", "n weight", "user.country user.country", "big big", "_partition items[1]", "ok ok",
		}
		if isLarge {
			pairs = pairs[:len(pairs)-1]
		}
		names := strings.Fields(pick(b.rng, pairs...))
		keys := []texts{b.columnLike(left, names[0]).within(precLike), b.columnLike(right, names[1]).within(precLike)}
		if !left.has(names[0]) || !right.has(names[1]) { // they would seldom be equal
			keys[0] = concat("abs(", b.columnsOf(left)(kindInt), ") % 4")
			keys[1] = concat("abs(", b.columnsOf(right)(kindInt), ") % 4")
		}
		if !isLarge && b.oneIn(4) {
			b.use("computed join key")
			k := pick(b.rng, kindInt, kindBool, kindDecimal)
			keys[0] = b.term(b.columnsOf(left), k, 1).within(precLike)
			keys[1] = b.term(b.columnsOf(right), k, 1).within(precLike)
		}
		i := b.rng.IntN(2)
		on = append(on, concat(keys[i], " = ", keys[1-i]))
	}
	on = append(on, b.joinBounds(right, isLarge))
	for range pick(b.rng, 0, 0, 1, 1, 2) / b.joins {
		b.use("further join condition")
		of := pick(b.rng, b.sources, before, []source{right})
		on = append(on, b.term(b.columnsOf(of...), kindBool, 1).within(precNot))
	}
	b.rng.Shuffle(len(on), func(i, j int) { on[i], on[j] = on[j], on[i] })
	b.from = concat(b.from, how, t.withAlias(b.rng), " ON ", separated(on, " AND "))
}

// timesOf gives the columns that follow the order of the messages, within disorder.
func (b *builder) timesOf(s source) (all []term) {
	for _, name := range s.times {
		if t := b.column(s, name); t.kind != kindMs || !b.inUnion {
			all = append(all, t)
		}
	}
	return all
}

// asTime is one of those as DuckDB needs it.
func asTime(t term) term {
	if t.kind == kindMs {
		t.texts[duckDB] = "epoch_ms(" + t.texts[duckDB] + ")"
	}
	return t
}

func (b *builder) joinBounds(right source, short bool) texts {
	b.times = []term{pick(b.rng, b.times...), pick(b.rng, b.timesOf(right)...)}
	b.noteInput("join", b.times[0])
	i := b.rng.IntN(2)
	base, other := asTime(b.times[i]), asTime(b.times[1-i])
	low := pick[int64](b.rng, -30_000, -10_000, -5000, -1500, 0, 2000)
	high := low + pick[int64](b.rng, 3000, 10_000, 10_000, 30_000, 40_000)
	if short {
		high = min(high, low+10_000)
	}
	shifted := func(ms int64) texts {
		switch {
		case ms < 0:
			return concat(base, " - ", b.interval(-ms))
		case ms > 0 || base.kind == kindMs || other.kind == kindMs:
			return concat(base, " + ", b.interval(ms))
		}
		return base.texts
	}
	if b.oneIn(2) {
		return concat(other, " BETWEEN ", shifted(low), " AND ", shifted(high))
	}
	b.use("join bounds as comparisons")
	return concat(other, pick(b.rng, " > ", " >= "), shifted(low), " AND ",
		shifted(high), pick(b.rng, " > ", " >= "), other)
}

func (b *builder) addLookup() {
	b.counts.tables++
	table := topicSource().only(func(f field) bool { return f.name != header })
	table.alias = b.newName("l")
	how := pick(b.rng, " JOIN ", " LEFT JOIN ")
	b.use(how[1:] + "TABLE")
	before := pick(b.rng, b.sources...)
	if before.alias == "" {
		b.use("lookup by an element")
	}
	key := b.columnLike(before, pick(b.rng, "tag", "tag", "_key", "user.address.zip", "n")).within(precLike)
	if b.oneIn(5) {
		key = b.term(b.columnsOf(before), kindText, 1).within(precLike)
	}
	for _, d := range []dialect{duckDB, sqLite} {
		key[d] = "CAST(" + key[d] + " AS VARCHAR)"
	}
	b.sources = append(b.sources, table)
	on := concat(b.column(table, "_key"), " = ", key)
	if b.oneIn(3) {
		b.use("further lookup condition")
		on = concat(on, " AND ", b.term(b.columnsOf(b.sources...), kindBool, 1).within(precNot))
	}
	b.from = concat(b.from, how, texts{ayder: "TABLE "}, pick(b.rng, lookupTables...), " ", table.alias, " ON ", on)
}

// show adds a column, and returns its alias.
func (b *builder) show(t term) string { return b.showAs(t, fmt.Sprint(b.prefix, len(b.outputs)+1)) }

func (b *builder) showAs(t term, name string) string {
	b.items = append(b.items, concat(t, pick(b.rng, " AS ", " AS ", " as ", " "), name))
	b.columns = append(b.columns, t)
	b.outputs = append(b.outputs, output{name: name, kind: t.kind})
	return name
}

func (b *builder) addPlainColumns() {
	b.distinct = b.oneIn(6)
	b.showFeatured(b.row)
	for range 1 + b.rng.IntN(3) {
		if b.distinct {
			b.show(b.term(b.row, pick(b.rng, exactKinds...), b.rng.IntN(2)))
		} else if b.oneIn(12) {
			operand := func(k kind, _ bool) term { return b.term(b.row, k, 1) }
			b.show(b.apply(b.choose(formsOf[kindApprox]), kindApprox, operand))
		} else {
			b.show(b.term(b.row, pick(b.rng, exactKinds...), b.rng.IntN(4)))
		}
	}
	if b.withOver {
		b.addOver()
	}
	if !b.distinct && b.oneIn(6) {
		b.addStar()
	}
}

// addStar is last among the columns, since ordinals count its fields as one.
func (b *builder) addStar() {
	item, all := b.star(pick(b.rng, b.sources...))
	var list []texts
	for _, c := range all {
		if slices.Contains(exactKinds, c.kind) {
			b.outputs = append(b.outputs, output{name: c.name, kind: c.kind, starred: true})
			list = append(list, concat(c.value, " AS c", len(b.outputs)))
		}
	}
	if list != nil {
		theirs := separated(list, ", ")
		b.items = append(b.items, texts{item, theirs[duckDB], theirs[sqLite]})
	}
}

func (b *builder) addGrouping() {
	b.distinct = b.oneIn(10)
	showsAll := !b.distinct && !b.oneIn(5)
	b.addGroups(!b.oneIn(3), showsAll)
	b.addGroupedColumns(showsAll)
	if b.withOver {
		b.addOver()
	}
}

func (b *builder) addGroups(windowed, showsAll bool) {
	b.grouped = true
	for range pick(b.rng, 0, 1, 1, 1, 2) {
		b.groups = append(b.groups, b.term(b.row, pick(b.rng, exactKinds...), pick(b.rng, 0, 0, 0, 1, 2)))
	}
	var by []texts
	if windowed {
		by = append(by, b.addWindow())
		b.times = []term{b.end}
		if b.sharesWindows() {
			b.times = append(b.times, b.start)
		}
	} else {
		b.updates = true
		b.times = []term{{concat("max(", b.row(kindTime), ")"), kindTime, precAtom}}
	}
	if b.window != "" && showsAll {
		b.show(pick(b.rng, b.start, b.end))
		b.showsWindow = true
	}
	for _, group := range b.groups {
		text := group.texts
		if showsAll {
			alias := b.show(group)
			how := pick(b.rng, "expression", "ordinal", "alias")
			b.use("GROUP BY " + how)
			text = map[string]texts{"expression": text, "ordinal": concat(len(b.items)), "alias": concat(alias)}[how]
		}
		by = append(by, text)
	}
	b.rng.Shuffle(len(by), func(i, j int) { by[i], by[j] = by[j], by[i] })
	if b.window == "" && len(by) > 0 && showsAll && !b.withOver && b.oneIn(4) {
		b.use("GROUP BY ALL")
		b.tail = concat(" GROUP BY ", texts{"ALL", "ALL", separated(by, ", ")[sqLite]})
		b.groups = nil // DuckDB would not take them beside aggregates
	} else if len(by) > 0 {
		b.tail = concat(b.keyword(" GROUP BY "), separated(by, ", "))
	}
}

func (b *builder) addGroupedColumns(showsAll bool) {
	b.showFeatured(b.groupLeaf)
	for range 1 + b.rng.IntN(2) {
		b.show(b.term(b.groupLeaf, pick(b.rng, exactKinds...), pick(b.rng, 0, 0, 0, 1, 2)))
	}
	if !b.distinct && b.oneIn(3) {
		b.show(b.aggregate(kindApprox))
	}
	if showsAll && b.oneIn(6) {
		f, fraction := *quantileForm, pick(b.rng, 0, 0.1, 0.5, 0.5, 0.9, 0.99, 1)
		f.ours = fmt.Sprintf(f.ours, fraction)
		b.use("approx_quantile")
		b.show(b.apply(&f, kindQuantile, func(k kind, _ bool) term { return b.term(b.row, k, b.rng.IntN(2)) }))
		b.outputs[len(b.outputs)-1].fraction = fraction
	}
	b.addHaving()
}

func (b *builder) addHaving() {
	if b.oneIn(3 + 3*b.depth) {
		b.use("HAVING")
		having := b.term(b.groupLeaf, kindBool, 1).texts
		i := b.rng.IntN(len(b.columns))
		if b.columns[i].kind == kindInt {
			b.use("HAVING alias")
			having = concat(having, " OR ", b.outputs[i].name, " > 1")
		}
		b.tail = concat(b.tail, b.keyword(" HAVING "), having)
	}
}

// groupLeaf is the scope of a group.
func (b *builder) groupLeaf(k kind) term {
	known := b.groups
	if b.window != "" {
		known = append([]term{b.start, b.end}, known...)
	}
	if k == kindStamp || k == kindMs {
		k = kindTime
	}
	for _, t := range known {
		if t.kind == k && t.prec > precAnd && b.oneIn(3) { // DuckDB does not find an AND within an AND
			if k == kindDouble { // groups are by value, so a short double comes back as a decimal
				return term{concat("CAST(", t, " AS DOUBLE)"), k, precAtom}
			}
			return t
		}
	}
	if k == kindDigits {
		return term{concat("max(CAST(", b.row(k), " AS VARCHAR))"), k, precAtom} // or it would be refused
	}
	return b.aggregate(k)
}

func (b *builder) aggregate(k kind) term {
	f, in, of := b.chooseAggregate(k, b.row)
	return b.apply(f, k, func(k kind, _ bool) term {
		switch k {
		case 'U':
			return b.column(of, "place")
		case 'O', 'P':
			return b.naturalOrder(k)
		}
		return b.term(in, k, pick(b.rng, 0, 0, 1, 2))
	})
}

// chooseAggregate also returns the scope of its operands, and the table of an operand U.
func (b *builder) chooseAggregate(k kind, in scope) (*form, scope, source) {
	for {
		f, of := b.choose(aggregatesOf[k]), pick(b.rng, b.sources...)
		if !strings.Contains(f.ours, "{U}") {
			return f, in, of
		} else if of.has("place") {
			return f, b.columnsOf(of.only(func(f field) bool { return slices.Contains(topicFields, f) })), of
		}
	}
}

// addWindow returns the term of GROUP BY.
func (b *builder) addWindow() texts {
	at, unit := asTime(pick(b.rng, b.times...)), int64(1000)
	hasBorn := b.timing <= arrivalTime && b.streams[0].has("born")
	b.noteInput("window", at)
	b.goByTime(disorder)
	if hasBorn && !b.data.portable && b.oneIn(5) {
		return b.addCalendarWindow(b.column(b.streams[0], "born"))
	} else if hasBorn && b.oneIn(8) {
		b.use("window before 1970")
		at, unit = b.column(b.streams[0], "born"), 86_400_000
		b.lateness = lifetime
	}
	ms := at.texts
	ms[duckDB] = "epoch_ms(" + ms[duckDB] + ")"
	b.alsoWhere(concat(ms, " IS NOT NULL"))
	b.window = pick(b.rng, "TUMBLE", "HOP", "SESSION")
	if b.windowMs != 0 {
		b.window = pick(b.rng, "TUMBLE", "HOP")
	}
	b.use(b.window)
	size := unit * cmp.Or(b.windowMs/1000, pick[int64](b.rng, 2, 5, 7, 10, 30, 60))
	arguments := b.interval(size).texts[ayder]
	var start, end texts
	switch b.window {
	case "SESSION":
		start, end = b.addSessions(ms, size)
	default:
		slide := size
		if b.window == "HOP" {
			slide = pick(b.rng, size/2, size/4, size*2/5, size)
			arguments = b.interval(slide).texts[ayder] + ", " + arguments
		}
		for _, d := range []dialect{duckDB, sqLite} {
			start[d] = fmt.Sprintf("(%s - CAST(hop AS BIGINT) * %d)", liteFloor(ms[d], slide), slide)
			b.from[d] += " CROSS JOIN (SELECT 0 AS hop UNION ALL SELECT 1 UNION ALL SELECT 2 UNION ALL SELECT 3) hops"
		}
		end = concat("(", start, " + ", size, ")")
		b.alsoWhere(concat(ms, " < ", end))
	}
	b.start = term{texts{"window_start", "epoch_ms(" + start[duckDB] + ")", start[sqLite]}, kindTime, precAtom}
	b.end = term{texts{"window_end", "epoch_ms(" + end[duckDB] + ")", end[sqLite]}, kindTime, precAtom}
	by := concat(start, ", ", end)
	by[ayder] = b.keyword(b.window) + "(" + at.texts[ayder] + ", " + arguments + ")"
	return by
}

// addSessions gives each row of the other engines the bounds of its session: a row begins one if the row before it in
// its group is at least gap earlier.
func (b *builder) addSessions(ms texts, gap int64) (start, end texts) {
	keys := []texts{concat("''")}
	for _, group := range b.groups {
		keys = append(keys, group.texts)
	}
	id := b.rowKey()
	b.sessions = concat("timed AS (SELECT ", id, " AS id0, ", ms, " AS t, dense_rank() OVER (ORDER BY ",
		separated(keys, ", "), ") AS g FROM ", b.from, b.where, `),
		marked AS (SELECT *, CASE WHEN t - lag(t) OVER (PARTITION BY g ORDER BY t) < `, gap, ` THEN 0 ELSE 1 END AS begins
			FROM timed),
		numbered AS (SELECT *, sum(begins) OVER (PARTITION BY g ORDER BY t) AS s FROM marked),
		sessions AS (SELECT *, min(t) OVER (PARTITION BY g, s) AS t0, max(t) OVER (PARTITION BY g, s) AS t1 FROM numbered)`)
	b.sessions[ayder] = ""
	join := concat(" JOIN sessions ON id0 = ", id)
	join[ayder] = ""
	b.from = concat(b.from, join)
	return concat("t0"), concat("(t1 + ", gap, ")")
}

// sortKey is a term of ORDER BY.
type sortKey struct {
	named     texts // as the statement has it
	value     texts
	direction texts
}

func (b *builder) sortKey(column int) sortKey {
	var key sortKey
	if column < 0 {
		b.use("ORDER BY what is not shown")
		in := b.row
		if b.grouped {
			in = b.groupLeaf
		}
		key.value = b.term(in, pick(b.rng, exactKinds...), b.rng.IntN(2)).texts
		key.named = key.value
	} else {
		key.value = b.columns[column].texts
		key.named = pick(b.rng, key.value, concat(column+1), concat(b.outputs[column].name))
		if b.windows != nil { // DuckDB does not know their names there
			key.named[duckDB] = b.outputs[column].name
		}
	}
	key.direction = b.direction()
	return key
}

func (b *builder) direction() texts {
	nulls := pick(b.rng, "", "", " NULLS FIRST", " NULLS LAST")
	text := concat(b.keyword(pick(b.rng, "", " ASC", " DESC") + nulls))
	if nulls == "" {
		text[sqLite] += " NULLS LAST"
	}
	return text
}

// order makes sort keys. If total, rows that they cannot tell apart are the same.
func (b *builder) order(total bool) (keys []sortKey) {
	if !b.distinct && b.oneIn(3) {
		keys = append(keys, b.sortKey(-1))
	}
	for _, i := range b.rng.Perm(len(b.columns)) {
		if slices.Contains(exactKinds, b.columns[i].kind) && (total || len(keys) == 0) {
			keys = append(keys, b.sortKey(i))
		}
	}
	inexact := func(o output) bool { return o.starred || !slices.Contains(exactKinds, o.kind) }
	if total && (b.starred || slices.ContainsFunc(b.outputs, inexact)) {
		rest := slices.Clone(b.groups)
		if b.window != "" {
			rest = append(rest, b.start)
		}
		if !b.grouped {
			rest = append(rest, b.rowKey())
		}
		for _, t := range rest {
			keys = append(keys, sortKey{t.texts, t.texts, concat(" NULLS LAST")})
		}
	}
	return keys
}

// rowKey tells the rows of FROM apart.
func (b *builder) rowKey() term {
	var keys []texts
	for _, s := range b.streams {
		for _, name := range s.keys {
			keys = append(keys, b.column(s, name).texts)
		}
	}
	return term{concat("concat('k', ", separated(keys, ", '/', "), ")"), kindText, precAtom}
}

// key tells the rows of the SELECT apart, before DISTINCT.
func (b *builder) key() term {
	key := b.rowKey()
	if b.grouped {
		key.texts = concat("coalesce(min(", key, "), 'k')")
	}
	if b.window != "" {
		key.texts = concat("concat(", key, ", '@', ", inMs(b.start), ")")
	}
	return key
}

func inMs(t term) texts {
	ms := concat("epoch_ms(", t, ")")
	ms[sqLite] = t.texts[sqLite]
	return ms
}

// limits are the clauses after ORDER BY.
type limits struct {
	limit, offset   int // a limit of -1 is none
	ties, perWindow bool
}

func (l limits) String() (text string) {
	if l.limit >= 0 {
		text = fmt.Sprint(" LIMIT ", l.limit)
	}
	if l.ties {
		text += " WITH TIES"
	}
	if l.perWindow {
		text += " PER WINDOW"
	}
	if l.offset > 0 {
		text += fmt.Sprint(" OFFSET ", l.offset)
	}
	return text
}

// sharesWindows reports whether all groups have the same windows, so that the rows of one can be ranked.
func (b *builder) sharesWindows() bool { return b.window == "TUMBLE" || b.window == "HOP" }

// ranking chooses ORDER BY and what follows it.
func (b *builder) ranking() (keys []sortKey, l limits) {
	l.limit = -1
	perWindow := b.sharesWindows() && !b.withOver
	endsFlow := b.flows && !perWindow && (b.depth > 0 || b.oneIn(2))
	if b.unranked || endsFlow || b.oneIn(2) || (b.depth > 0 && b.oneIn(2)) {
		return nil, l
	}
	if b.oneIn(2) || b.depth > 0 {
		l.limit, l.ties = pick(b.rng, 0, 1, 1, 2, 2, 3, 3, 5, 10, 10, 1000), b.oneIn(3)
		l.perWindow = perWindow && (b.depth > 0 || !b.oneIn(3))
		if b.depth > 0 { // what reads its rows needs some, and ranked needs their names
			l.limit, l.ties = max(l.limit, 1)*pick(b.rng, 1, 10), l.ties && !b.starred
		}
	}
	if !l.ties && b.oneIn(4) { // which of the tied rows it passes over would not be defined
		l.offset = pick(b.rng, 1, 1, 2, 5)
	}
	if keys = b.order(!l.ties); keys == nil {
		return nil, limits{limit: -1}
	}
	for _, clause := range []string{"ORDER BY", "LIMIT", "WITH TIES", "PER WINDOW", "OFFSET"} {
		if strings.Contains("ORDER BY"+l.String(), clause) {
			b.use(clause)
		}
	}
	return keys, l
}

// with is the clause WITH, if there is one.
func (b *builder) with() (all texts) {
	for d := range all {
		var list []string
		for _, query := range append(slices.Clip(b.named), b.sessions) {
			if query[d] != "" {
				list = append(list, query[d])
			}
		}
		if list != nil {
			all[d] = "WITH " + strings.Join(list, ", ") + " "
		}
	}
	return all
}

// assemble puts the clauses together. whole lacks the limits.
func (b *builder) assemble() (whole texts, keys []sortKey, l limits) {
	head := concat(b.keyword("SELECT "))
	if b.distinct {
		b.use("DISTINCT")
		head = concat(head, "DISTINCT ")
	}
	head = concat(head, separated(b.items, ", "))
	rest := concat(pick(b.rng, " FROM ", "\nfrom ", " /* a comment */ FROM "), b.from, b.where, b.tail)
	whole = concat(b.with(), head, rest)
	keys, l = b.ranking()
	separator := b.keyword(" ORDER BY ")
	for _, key := range keys {
		whole, separator = concat(whole, separator, key.named, key.direction), ", "
	}
	b.texts = concat(whole, l)
	if l.ties || l.perWindow {
		ranked := b.ranked(head, rest, keys, l)
		b.texts[duckDB], b.texts[sqLite] = ranked[duckDB], ranked[sqLite]
	} else if l.limit < 0 && l.offset > 0 {
		b.texts[sqLite] = fmt.Sprint(whole[sqLite], " LIMIT -1", l)
	}
	b.updates = b.updates || ((keys != nil || b.distinct) && (!b.sharesWindows() || b.withOver))
	return whole, keys, l
}

// finish makes the SELECT a statement.
func (b *builder) finish() {
	whole, keys, l := b.assemble()
	total := keys != nil && !l.ties
	b.sorted = total && b.showsWindow
	b.ordered, b.perWindow = total && (!l.perWindow || b.showsWindow), l.perWindow
	b.setPipeline(whole[ayder], keys != nil || b.distinct, l)
	if keys == nil && b.oneIn(10) {
		b.use("LIMIT without ORDER BY")
		b.anyRows = 1 + b.rng.IntN(8)
		b.texts[ayder] += fmt.Sprint(" LIMIT ", b.anyRows)
	}
	b.texts[ayder] += pick(b.rng, "", "", ";", " -- a comment")
}

func (b *builder) setPipeline(text string, ranks bool, l limits) {
	if b.lateness != "" {
		b.options = " WITH (allowed_lateness = INTERVAL " + quoted(b.lateness)
		if b.lateness == lifetime && b.counts.overs > 0 {
			b.options += ", state_expiry = INTERVAL " + quoted(lifetime)
		}
		b.options += ")"
	}
	b.lacksTime = b.untimed
	switch b.refusal = b.updates || b.timing == mixedTime; {
	case b.refusal, b.untimed:
	case ranks:
		b.asPipeline = text + l.String()
		l.perWindow = true
		if l.limit < 0 {
			l.limit = 10_000
		}
		b.perWindows = text + l.String()
	default:
		b.asPipeline, b.perWindows = text, text
	}
}

// ranked says WITH TIES and PER WINDOW with the window functions of the other engines.
func (b *builder) ranked(head, rest texts, keys []sortKey, l limits) texts {
	window := concat("0")
	if l.perWindow {
		window = b.start.texts
	}
	head = concat(head, ", ", window, " AS w")
	var order, names []texts
	for i, key := range keys {
		head = concat(head, ", ", key.value, " AS o", i)
		order = append(order, concat("o", i, key.direction))
	}
	for i, o := range b.outputs {
		if o.starred {
			o.name = fmt.Sprint("c", i+1)
		}
		names = append(names, concat(o.name))
	}
	for _, name := range b.hidden {
		names = append(names, concat(name))
	}
	rank := "row_number"
	if l.ties {
		rank = "rank"
	}
	return concat(b.with(), "SELECT ", separated(names, ", "),
		" FROM (SELECT *, ", rank, "() OVER (PARTITION BY w ORDER BY ", separated(order, ", "), ") AS r",
		" FROM (", head, rest, ")) WHERE r > ", l.offset, " AND r <= ", l.offset+l.limit, " ORDER BY w, r")
}
