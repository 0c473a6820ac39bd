//go:build linux && !race

package differential

// Random SELECT statements. DuckDB gets our text, but for windows, JOIN TABLE, * and the limits that it does not have.

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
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

	asPipeline string // the SELECT of a pipeline; "" if it would have to update rows
	perWindows string // the query that gives the same rows
	lateness   string // with which no message is late; "" if none can be
	sorted     bool   // the order within its windows is defined, and the first column tells them apart
}

// ofPipeline is for comparing the rows of asPipeline with those of perWindows.
func (s *statement) ofPipeline() *statement {
	return &statement{outputs: s.outputs, ordered: s.sorted, perWindow: true}
}

// builder has the clauses of a statement that is being made.
type builder struct {
	*generator
	statement

	streams, sources []source // sources include the lookups
	from, where      texts
	row              scope
	joinTimes        []term

	grouped     bool
	groups      []term
	window      string // TUMBLE, HOP, SESSION or ""
	start, end  term
	showsWindow bool  // in the first column
	with        texts // what SESSION needs before the SELECT

	distinct bool
	items    []texts // with their aliases
	columns  []term  // index for index with outputs
	tail     texts   // GROUP BY and HAVING
}

func newStatement(rng *rand.Rand, data *dataset) *statement {
	b := &builder{generator: &generator{rng: rng, data: data}}
	b.addTables()
	if !b.oneIn(3) {
		b.where = concat(b.keyword(" WHERE "), b.condition())
	}
	if b.grouped = b.oneIn(2); b.grouped {
		b.addGrouping()
	} else {
		b.addPlainColumns()
	}
	b.finish()
	b.statement.params, b.statement.used = b.generator.params, b.generator.used
	return &b.statement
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
	b.use("range of a message column")
	column := b.column(pick(b.rng, b.sources...), pick(b.rng, "_time", "_time", "_partition", "_offset"))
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

// alsoWhere adds a condition for the other engines.
func (b *builder) alsoWhere(condition texts) {
	for _, d := range []dialect{duckDB, sqLite} {
		if b.where[d] == "" {
			b.where[d] = " WHERE " + condition[d]
		} else {
			b.where[d] = " WHERE (" + b.where[d][len(" WHERE "):] + ") AND " + condition[d]
		}
	}
}

func (b *builder) addTables() {
	joined, lookups := b.oneIn(3), pick(b.rng, 0, 0, 0, 0, 0, 1, 1, 2)
	table := pick(b.rng, streamTables...)
	first := source{"a", !joined}
	switch {
	case joined || lookups > 0 || b.oneIn(3) || table[0] == '"':
		b.from = concat(table, pick(b.rng, " a", " AS a"))
	default:
		first.alias = table
		b.from = concat(table)
	}
	b.streams = []source{first}
	if !joined && b.oneIn(2) {
		b.streamOnly = []string{"qty", "price", "name", "ts"}
	}
	if joined {
		b.addIntervalJoin()
	}
	b.sources = slices.Clone(b.streams)
	for i := range lookups {
		b.addLookup(source{alias: fmt.Sprint("l", i)})
	}
	b.alone = len(b.sources) == 1
	b.row = b.columnsOf(b.sources...)
}

func (b *builder) addIntervalJoin() {
	left, right := b.streams[0], source{alias: "b"}
	b.streams, b.lateness = append(b.streams, right), disorder
	how := pick(b.rng, "INNER", "LEFT", "RIGHT", "FULL")
	b.use(how + " JOIN")
	if how == "INNER" {
		how = pick(b.rng, "", " INNER")
	} else {
		how = " " + how + pick(b.rng, "", " OUTER")
	}
	var on []texts
	for range pick(b.rng, 1, 1, 1, 2) {
		names := strings.Fields(pick(b.rng,
			"n n", "tag _key", "ok ok", "n weight", "user.country user.country", "big big", "_partition items[1]"))
		keys := []texts{b.column(left, names[0]).texts, b.column(right, names[1]).texts}
		if b.oneIn(4) {
			b.use("computed join key")
			k := pick(b.rng, kindInt, kindBool, kindDecimal)
			keys[0] = b.term(b.columnsOf(left), k, 1).within(precLike)
			keys[1] = b.term(b.columnsOf(right), k, 1).within(precLike)
		}
		i := b.rng.IntN(2)
		on = append(on, concat(keys[i], " = ", keys[1-i]))
	}
	on = append(on, b.joinBounds(left, right))
	for range pick(b.rng, 0, 0, 1, 1, 2) {
		b.use("further join condition")
		of := pick(b.rng, b.streams, b.streams[:1], b.streams[1:])
		on = append(on, b.term(b.columnsOf(of...), kindBool, 1).within(precNot))
	}
	b.rng.Shuffle(len(on), func(i, j int) { on[i], on[j] = on[j], on[i] })
	b.from = concat(b.from, b.keyword(how+" JOIN "), pick(b.rng, streamTables...), " b ON ", separated(on, " AND "))
}

// eventTime is a column that follows the order of the messages, within disorder.
func (b *builder) eventTime(of source) term {
	t := b.column(of, pick(b.rng, "ts", "ts", "ms", "_time"))
	if t.kind == kindMs {
		t.texts[duckDB] = "epoch_ms(" + t.texts[duckDB] + ")"
	}
	return t
}

func (b *builder) joinBounds(left, right source) texts {
	b.joinTimes = []term{b.eventTime(left), b.eventTime(right)}
	i := b.rng.IntN(2)
	base, other := b.joinTimes[i], b.joinTimes[1-i]
	low := pick[int64](b.rng, -30_000, -10_000, -5000, -1500, 0, 2000)
	high := low + pick[int64](b.rng, 3000, 10_000, 10_000, 30_000, 40_000)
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

func (b *builder) addLookup(table source) {
	how := pick(b.rng, " JOIN ", " LEFT JOIN ")
	b.use(how[1:] + "TABLE")
	before := pick(b.rng, b.sources...)
	key := b.column(before, pick(b.rng, "tag", "tag", "_key", "user.address.zip", "n")).texts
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
func (b *builder) show(t term) string {
	name := fmt.Sprint("c", len(b.outputs)+1)
	b.items = append(b.items, concat(t, pick(b.rng, " AS ", " AS ", " as ", " "), name))
	b.columns = append(b.columns, t)
	b.outputs = append(b.outputs, output{name: name, kind: t.kind})
	return name
}

func (b *builder) addPlainColumns() {
	b.distinct = b.oneIn(6)
	for range 1 + b.rng.IntN(4) {
		if b.distinct {
			b.show(b.term(b.row, pick(b.rng, exactKinds...), b.rng.IntN(2)))
		} else if b.oneIn(12) {
			operand := func(k kind, _ bool) term { return b.term(b.row, k, 1) }
			b.show(b.apply(b.choose(formsOf[kindApprox]), kindApprox, operand))
		} else {
			b.show(b.term(b.row, pick(b.rng, exactKinds...), b.rng.IntN(4)))
		}
	}
	if !b.distinct && b.oneIn(10) {
		b.addStar()
	}
}

// addStar is last among the columns, since ordinals count its fields as one.
func (b *builder) addStar() {
	b.use("*")
	of := pick(b.rng, b.sources...)
	var list []texts
	for _, f := range fields {
		if slices.Contains(exactKinds, f.kind) {
			b.outputs = append(b.outputs, output{name: f.name, kind: f.kind, starred: true})
			list = append(list, concat(b.column(of, f.name), " AS c", len(b.outputs)))
		}
	}
	item := separated(list, ", ")
	item[ayder] = of.alias + ".*"
	if b.alone && b.oneIn(2) {
		item[ayder] = "*"
	}
	b.items = append(b.items, item)
}

func (b *builder) addGrouping() {
	for range pick(b.rng, 0, 1, 1, 1, 2) {
		b.groups = append(b.groups, b.term(b.row, pick(b.rng, exactKinds...), pick(b.rng, 0, 0, 0, 1, 2)))
	}
	var by []texts
	if !b.oneIn(3) {
		by = append(by, b.addWindow())
	}
	b.distinct = b.oneIn(10)
	showsAll := !b.distinct && !b.oneIn(5)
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
	if b.window == "" && len(by) > 0 && showsAll && b.oneIn(5) {
		b.use("GROUP BY ALL")
		b.tail = concat(" GROUP BY ", texts{"ALL", "ALL", separated(by, ", ")[sqLite]})
		b.groups = nil // DuckDB would not take them beside aggregates
	} else if len(by) > 0 {
		b.tail = concat(b.keyword(" GROUP BY "), separated(by, ", "))
	}
	b.addGroupedColumns(showsAll)
}

func (b *builder) addGroupedColumns(showsAll bool) {
	for range 1 + b.rng.IntN(3) {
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
	if b.oneIn(3) {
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
		return term{concat("max(", b.row(k), ")"), k, precAtom}
	}
	return b.aggregate(k)
}

func (b *builder) aggregate(k kind) term {
	f := b.choose(aggregatesOf[k])
	in, of := b.row, pick(b.rng, b.sources...)
	if strings.Contains(f.ours, "{U}") {
		in = b.columnsOf(of)
	}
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

// addWindow returns the term of GROUP BY.
func (b *builder) addWindow() texts {
	at, unit := b.eventTime(b.streams[0]), int64(1000)
	b.lateness = disorder
	if b.joinTimes != nil {
		b.use("window of a join")
		at = pick(b.rng, b.joinTimes...)
	} else if !b.data.portable && b.oneIn(5) {
		return b.addCalendarWindow(b.column(b.streams[0], "born"))
	} else if b.oneIn(8) {
		b.use("window before 1970")
		at, unit = b.column(b.streams[0], "born"), 86_400_000
		b.lateness = lifetime
	}
	ms := at.texts
	ms[duckDB] = "epoch_ms(" + ms[duckDB] + ")"
	b.alsoWhere(concat(ms, " IS NOT NULL"))
	b.window = pick(b.rng, "TUMBLE", "HOP", "SESSION")
	b.use(b.window)
	size := unit * pick[int64](b.rng, 2, 5, 7, 10, 30, 60)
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
	var ids, same []texts
	for i, s := range b.streams {
		ids = append(ids, concat(s.alias, ".id AS id", i))
		same = append(same, concat("coalesce(", s.alias, ".id, -1) = coalesce(id", i, ", -1)"))
	}
	b.with = concat("WITH timed AS (SELECT ", separated(ids, ", "), ", ", ms, " AS t, dense_rank() OVER (ORDER BY ",
		separated(keys, ", "), ") AS g FROM ", b.from, b.where, `),
		marked AS (SELECT *, CASE WHEN t - lag(t) OVER (PARTITION BY g ORDER BY t) < `, gap, ` THEN 0 ELSE 1 END AS begins
			FROM timed),
		numbered AS (SELECT *, sum(begins) OVER (PARTITION BY g ORDER BY t) AS s FROM marked),
		sessions AS (SELECT *, min(t) OVER (PARTITION BY g, s) AS t0, max(t) OVER (PARTITION BY g, s) AS t1 FROM numbered) `)
	b.with[ayder] = ""
	join := concat(" JOIN sessions ON ", separated(same, " AND "))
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
	}
	nulls := pick(b.rng, "", "", " NULLS FIRST", " NULLS LAST")
	key.direction = concat(b.keyword(pick(b.rng, "", " ASC", " DESC") + nulls))
	if nulls == "" {
		key.direction[sqLite] += " NULLS LAST"
	}
	return key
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
	if total && slices.ContainsFunc(b.outputs, inexact) {
		rest := slices.Clone(b.groups)
		if b.window != "" {
			rest = append(rest, b.start)
		}
		if !b.grouped {
			for _, s := range b.streams {
				rest = append(rest, b.column(s, "id"))
			}
		}
		for _, t := range rest {
			keys = append(keys, sortKey{t.texts, t.texts, concat(" NULLS LAST")})
		}
	}
	return keys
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
	if b.oneIn(2) {
		return nil, l
	}
	if b.oneIn(2) {
		l.limit, l.ties = pick(b.rng, 0, 1, 1, 2, 2, 3, 3, 5, 10, 10, 1000), b.oneIn(3)
		l.perWindow = b.sharesWindows() && !b.oneIn(3)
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

// finish puts the clauses together.
func (b *builder) finish() {
	head := concat(b.keyword("SELECT "))
	if b.distinct {
		b.use("DISTINCT")
		head = concat(head, "DISTINCT ")
	}
	head = concat(head, separated(b.items, ", "))
	rest := concat(pick(b.rng, " FROM ", "\nfrom ", " /* a comment */ FROM "), b.from, b.where, b.tail)
	whole := concat(b.with, head, rest)
	keys, l := b.ranking()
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
	switch {
	case ranks && b.sharesWindows():
		b.asPipeline = text + l.String()
		l.perWindow = true
		if l.limit < 0 {
			l.limit = 10_000
		}
		b.perWindows = text + l.String()
	case !ranks && (b.window != "" || !b.grouped):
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
	for i := range b.outputs {
		names = append(names, concat("c", i+1))
	}
	rank := "row_number"
	if l.ties {
		rank = "rank"
	}
	return concat(b.with, "SELECT ", separated(names, ", "),
		" FROM (SELECT *, ", rank, "() OVER (PARTITION BY w ORDER BY ", separated(order, ", "), ") AS r",
		" FROM (", head, rest, ")) WHERE r > ", l.offset, " AND r <= ", l.offset+l.limit, " ORDER BY w, r")
}
