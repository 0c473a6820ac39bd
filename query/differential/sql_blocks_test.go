//go:build linux && !race

package differential

// Random tables that are no topics: subqueries, queries of WITH, unions and UNNEST.
//
// A subquery shows a key and a time besides its random columns. So what reads it can have a defined order, and go by
// event time. The other engines get the columns of the message too, which ours need not select.

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// table is what FROM can name.
type table struct {
	source
	name    string // of a topic, or of a query of WITH
	query   texts  // if it has none
	renamed string // its columns in parentheses, if the alias gives them their names
	counts  counts
}

var topicFields = slices.Concat(fields, messageColumns)

func topicSource() source {
	return source{fields: topicFields, keys: []string{"id"}, natural: true, times: []string{"ts", "ts", "ms", "_time"}}
}

func (t table) withAlias(rng *rand.Rand) texts {
	if t.alias == t.name {
		return concat(t.name)
	}
	return concat(t.name, t.query, pick(rng, " ", " AS "), t.alias, t.renamed)
}

func (b *builder) topic() table {
	b.counts.tables++
	return table{source: topicSource(), name: pick(b.rng, streamTables...)}
}

func (b *builder) table() table {
	if b.depth == 3 || !b.oneIn(3+b.counts.tables) {
		return b.topic()
	}
	before := b.counts
	var t table
	switch n := b.rng.IntN(10); {
	case n == 0:
		t = b.deduplicated()
	case n < 3:
		t = b.union()
	default:
		t = b.subquery(shape{})
	}
	t.counts = counts{b.counts.tables - before.tables, b.counts.overs - before.overs}
	b.last = b.perhapsNamed(t)
	return b.last
}

// nextTable may be a query of WITH that the SELECT has used already.
func (b *builder) nextTable() table {
	t := b.last
	if t.name == "" || !b.oneIn(3) {
		return b.table()
	}
	b.use("WITH used twice")
	b.counts = counts{b.counts.tables + t.counts.tables, b.counts.overs + t.counts.overs}
	return t
}

func (b *builder) perhapsNamed(t table) table {
	if b.oneIn(2) {
		b.use("subquery")
		t.query, t.declares = concat("(", t.query, ")"), true
		return t
	}
	b.use("WITH")
	t.name = b.newName("w")
	b.named = append(b.named, concat(t.name, t.renamed, b.keyword(" AS "), "(", t.query, ")"))
	t.query, t.renamed = texts{}, ""
	return t
}

// inner begins a subquery. done ends it.
func (b *builder) inner() (in *builder, done func()) {
	outer := b.naming
	b.naming = naming{}
	b.depth++
	if b.depth > 1 {
		b.use("nested subquery")
	}
	return &builder{generator: b.generator, prefix: b.newName("x") + "_"}, func() {
		b.depth--
		b.naming = outer
	}
}

// shape is what a subquery is asked for.
type shape struct {
	kinds    []kind // of the columns of a branch of a union
	branch   int
	windowMs int64 // it has TUMBLE or HOP of this size
}

func (b *builder) subquery(want shape) table {
	in, done := b.inner()
	defer done()
	in.addRows()
	var rows source
	switch n := b.rng.IntN(12); {
	case want.windowMs != 0, n < 4:
		in.windowMs = want.windowMs
		rows = in.showGroups(want)
	case want.kinds != nil:
		rows = in.showColumns(want, in.row)
	case n < 8 && in.streams[0].has("id"):
		rows = in.showStar()
	case n == 8 && !b.flows:
		rows = in.showDistinct()
	default:
		rows = in.showRows()
	}
	rows.number = in.number
	rows.windowed, rows.hasOver = in.window != "", in.withOver
	t := table{source: rows}
	t.timing = in.timing
	if _, keys, l := in.assemble(); keys != nil {
		b.use("LIMIT in a subquery")
		t.natural = false
		if l.perWindow {
			b.use("PER WINDOW in a subquery")
		}
	}
	t.query = in.texts
	if want.kinds == nil && !in.starred && !b.data.portable && b.oneIn(4) {
		t.rename(in.outputs[0].name, b.newName("x"))
		b.use("names of a subquery's columns")
	}
	return t
}

// rename gives the first column another name.
func (t *table) rename(old, name string) {
	t.renamed = "(" + name + ")"
	t.fields = slices.Clone(t.fields)
	for i, f := range t.fields {
		if f.name == old {
			t.fields[i].name = name
		}
	}
}

// shown is the table of the columns so far, of which nothing may depend on the approximate ones.
func (b *builder) shown() (rows source) {
	for _, o := range b.outputs {
		// Groups are by value, so a short double comes back as a decimal.
		if o.kind != kindApprox && o.kind != kindQuantile && (o.kind != kindDouble || !b.grouped) {
			rows.fields = append(rows.fields, field{o.name, o.kind})
		}
	}
	return rows
}

func (b *builder) someKinds() []kind {
	kinds := []kind{kindInt}
	for range 1 + b.rng.IntN(3) {
		kinds = append(kinds, pick(b.rng, exactKinds...))
	}
	return kinds
}

// showColumns shows some of a scope, and then a time and a key.
func (b *builder) showColumns(want shape, in scope) source {
	kinds := want.kinds
	if kinds == nil {
		kinds = b.someKinds()
	}
	for _, k := range kinds {
		b.show(b.term(in, k, pick(b.rng, 0, 0, 0, 1)))
	}
	if b.grouped {
		b.addHaving()
	}
	if b.withOver && want.kinds == nil && want.windowMs == 0 {
		b.addOver()
	} else {
		b.withOver = false
	}
	time := pick(b.rng, b.times...)
	if want.windowMs != 0 {
		time = b.start
	}
	var times []string
	if time == b.start && want.kinds == nil && b.oneIn(2) {
		times = append(times, b.showAs(time, "window_start"))
	} else {
		times = append(times, b.show(time))
	}
	key := b.key()
	if want.kinds != nil {
		key.texts = concat("concat('u", want.branch, "', ", key, ")")
	}
	keys := []string{b.show(key)}
	rows := b.shown()
	rows.keys, rows.times = keys, times
	return rows
}

// hide adds a column for the other engines.
func (b *builder) hide(rows *source, f field, value texts) {
	item := concat(", ", value, " AS ", f.name)
	item[ayder] = ""
	b.items[len(b.items)-1] = concat(b.items[len(b.items)-1], item)
	b.hidden, rows.fields = append(b.hidden, f.name), append(rows.fields, f)
}

func (b *builder) showGroups(want shape) source {
	b.use("groups in a subquery")
	b.addGroups(b.flows || want.windowMs != 0 || b.oneIn(2), want.kinds == nil && b.oneIn(2))
	rows := b.showColumns(want, b.groupLeaf)
	if b.window != "" && want.kinds == nil {
		last := concat("(", b.end, " - ", b.interval(1), ")")
		b.hide(&rows, field{"_time", kindTime}, last)
		if !b.withOver && want.windowMs == 0 {
			rows.times = append(rows.times, "_time")
		}
	}
	return rows
}

// showRows neither groups nor has a star.
func (b *builder) showRows() source {
	rows := b.showColumns(shape{}, b.row)
	first := b.streams[0]
	if !b.data.portable && first.has("lines") && first.has("user.age") {
		b.showNested(&rows, first)
	}
	if b.joins > 0 {
		return rows
	}
	for _, f := range first.only(isOfMessage).fields {
		b.hide(&rows, f, concat(first.alias, ".", f.name))
	}
	rows.natural = first.natural && len(b.streams) == 1 && len(rows.keys) == 1 // so no UNNEST follows SELECT
	if b.timing == anyTime && first.has("_time") {
		rows.times = append(rows.times, "_time")
	}
	return rows
}

// showNested shows an object, and an array or its elements.
func (b *builder) showNested(rows *source, of source) {
	name := b.newName("x")
	b.items = append(b.items, concat(of.alias, ".user AS ", name))
	b.hidden = append(b.hidden, name)
	rows.fields = append(rows.fields, field{name + ".age", kindInt}, field{name + ".address.zip", kindText})
	if b.withOver || b.oneIn(2) {
		b.items, b.hidden = append(b.items, concat(of.alias, ".lines")), append(b.hidden, "lines")
		rows.fields = append(rows.fields, field{"lines", kindLines}, field{"lines[-1].qty", kindInt})
		return
	}
	b.use("UNNEST after SELECT")
	b.unranked = true // its key would not tell the elements apart
	name = b.newName("x")
	b.items = append(b.items, concat("unnest(", of.alias, ".lines) AS ", name))
	rows.fields, rows.keys = append(rows.fields, under(name, lineFields)...), append(rows.keys, name+".no")
	if b.timing <= arrivalTime && of.has("id") {
		rows.times = append(rows.times, name+".ts")
	}
}

func under(name string, members []field) (all []field) {
	for _, f := range members {
		all = append(all, field{name + "." + f.name, f.kind})
	}
	return all
}

func (b *builder) showDistinct() source {
	b.use("DISTINCT in a subquery")
	b.distinct, b.withOver = true, false
	number, text := b.row(kindInt), b.row(kindText)
	time := b.apply(formNamed("date_trunc('minute', {M})"), kindTime, func(kind, bool) term { return b.row(kindStamp) })
	b.show(number)
	b.show(text)
	times := []string{b.show(time)}
	key := concat("concat('k', ", number, ", '/', coalesce(", text, ", '?'), '/', ", inMs(time), ")")
	keys := []string{b.show(term{key, kindText, precAtom})}
	rows := b.shown()
	rows.keys, rows.times = keys, times
	return rows
}

func formNamed(ours string) *form {
	return scalarForms[slices.IndexFunc(scalarForms, func(f *form) bool { return f.ours == ours })]
}

// starColumn is a field that a star stands for.
type starColumn struct {
	field
	value texts // for the other engines
}

// star returns our item of SELECT for the fields of a table, or of an object in it.
func (b *builder) star(of source) (item string, all []starColumn) {
	object := ""
	switch {
	case of.alias == "" && len(of.fields) > 2:
		object, _, _ = strings.Cut(of.keys[0], ".")
		if !of.has(object + ".no") {
			return "", nil
		}
		item = object + ".*"
	case of.alias == "":
		return "", nil
	case of.has("user.age") && b.oneIn(4):
		object, item = "user", of.alias+".user.*"
	case b.alone && len(b.sources) == 1 && b.oneIn(2):
		item = "*"
	default:
		item = of.alias + ".*"
	}
	b.use(map[bool]string{true: "*", false: "object.*"}[object == ""])
	excluded := ""
	if name := pick(b.rng, "qty", "user", "age", "items"); of.has(strings.TrimPrefix(object+"."+name, ".")) ||
		(name == "user" && object == "" && of.has("user.age")) {
		b.use("EXCLUDE")
		excluded, item = name, item+pick(b.rng, " EXCLUDE ("+name+")", " exclude "+strings.ToUpper(name))
	}
	for _, f := range of.fields {
		name, ok := strings.CutPrefix(f.name, strings.TrimPrefix(object+".", "."))
		if !ok || isOfMessage(f) {
			continue
		}
		value := b.column(of, f.name).texts
		if stepPattern.FindString(name) == excluded {
			value = concat("NULL")
		}
		all = append(all, starColumn{field{name, f.kind}, value})
	}
	return item, all
}

// showStar shows the fields of the first table, which are those of a topic, and perhaps more.
func (b *builder) showStar() source {
	b.use("* in a subquery")
	b.starred = true
	if b.withOver {
		b.addOver()
	}
	first := b.streams[0]
	rows := first
	if b.joins > 0 || b.withOver || b.oneIn(3) {
		rows.times = []string{b.show(pick(b.rng, b.times...))}
	}
	if len(b.streams) > 1 {
		rows.keys, rows.natural = []string{b.show(b.key())}, false
	}
	if b.oneIn(3) {
		b.show(b.term(b.row, pick(b.rng, exactKinds...), 1))
	}
	item := concat(first.alias, ".*")
	if len(b.sources) == 1 && b.oneIn(2) {
		item = concat("*")
	}
	excluded := pick(b.rng, "", "", "", "name", "user")
	if excluded != "" && first.has("name") && first.has("user.age") {
		b.use("EXCLUDE in a subquery")
		item[ayder] += " EXCLUDE (" + excluded + ")"
		rows = rows.only(func(f field) bool { return stepPattern.FindString(f.name) != excluded })
	}
	if b.joins > 0 {
		rows = rows.only(func(f field) bool { return !isOfMessage(f) })
	}
	b.items = append(b.items, item)
	return source{
		fields: slices.Concat(rows.fields, b.shown().fields), keys: rows.keys, natural: rows.natural, times: rows.times,
	}
}

// union has branches with the same columns, or with all fields of different topics.
func (b *builder) union() (t table) {
	b.use("UNION ALL")
	if b.oneIn(3) {
		b.use("UNION ALL of *")
		return b.unionOfTopics(pick(b.rng, 2, 2, 3), func(i, first int) int { return (first + i) % len(streamTables) })
	}
	defer func(was bool) { b.inUnion = was }(b.inUnion)
	b.inUnion = true
	kinds := b.someKinds()
	var branches []texts
	for i := range pick(b.rng, 2, 2, 2, 3) {
		branch := b.subquery(shape{kinds: kinds, branch: i})
		if i == 0 {
			t.source = branch.source
			t.fields = slices.Clone(t.fields)
			t.fields[len(t.fields)-2].kind = kindStamp // which the time is in some branches
		}
		if (branch.timing == anyTime) != (t.timing == anyTime) || branch.timing == mixedTime {
			t.timing = mixedTime
		}
		t.timing = max(t.timing, branch.timing)
		branches = append(branches, b.asBranch(branch.query))
	}
	t.query = separated(branches, b.keyword(" UNION ALL "))
	t.unites = true
	t.source = t.only(func(f field) bool { return f.kind != kindDouble }) // see shown
	return t
}

// asBranch puts a query in parentheses if it needs them. SQLite takes none there.
func (b *builder) asBranch(query texts) texts {
	text := strings.ToUpper(query[ayder])
	branch := concat("SELECT * FROM (", query, ")")
	branch[ayder] = query[ayder]
	if strings.HasPrefix(text, "WITH") || strings.Contains(text, " LIMIT ") || b.oneIn(4) {
		branch[ayder] = "(" + query[ayder] + ")"
	}
	return branch
}

func (b *builder) unionOfTopics(count int, topic func(branch, first int) int) table {
	var branches []texts
	first := b.rng.IntN(len(streamTables))
	for i := range count {
		in, done := b.inner()
		b.counts.tables++
		rows := topicSource()
		rows.alias = "a"
		in.sources, in.row = []source{rows}, b.columnsOf(rows)
		branch := concat("SELECT * FROM ", streamTables[topic(i, first)], " a")
		if b.oneIn(3) {
			branch = concat(branch, " WHERE ", in.condition())
		}
		branches = append(branches, branch)
		done()
	}
	t := table{source: topicSource(), query: separated(branches, " UNION ALL ")}
	t.natural, t.unites = false, true
	return t
}

// deduplicated has each message of a topic twice, so which of them stays does not matter. That is up to their arrival
// if a later block goes by another time.
func (b *builder) deduplicated() table {
	b.use("deduplication by arrival")
	b.counts.overs++
	if b.lateness == "" {
		b.lateness = disorder
	}
	t := b.unionOfTopics(2, func(_, first int) int { return first })
	order := pick(b.rng, "", " ORDER BY _time", " ORDER BY _time, _offset")
	number, name := concat("row_number() OVER (PARTITION BY id", order, ")"), concat(b.newName("x"))
	twice := concat(" FROM (", t.query, ")")
	t.query = concat("SELECT * FROM (SELECT *, ", number, " AS ", name, twice, ") WHERE ", b.isFirst(name))
	if b.oneIn(2) {
		t.query[ayder] = concat("SELECT *", twice, " QUALIFY ", b.isFirst(number))[ayder]
	}
	t.timing = arrivalTime
	return t
}

// addUnion makes the statement one.
func (b *builder) addUnion() {
	b.use("UNION ALL as the statement")
	t := b.union()
	b.timing, b.texts = t.timing, t.query
	var list []texts
	for _, f := range t.fields {
		if slices.Contains(exactKinds, f.kind) && !isOfMessage(f) {
			b.outputs = append(b.outputs, output{name: f.name, kind: f.kind, starred: true})
			list = append(list, b.column(source{alias: "u", fields: t.fields}, f.name).texts)
		}
	}
	theirs := concat("SELECT ", separated(list, ", "), " FROM (", t.query, ") u")
	b.texts[duckDB], b.texts[sqLite] = theirs[duckDB], theirs[sqLite]
	b.setPipeline(b.texts[ayder], false, limits{})
	if !t.has("id") && b.oneIn(2) {
		b.use("ORDER BY of a union")
		b.texts = concat(b.texts, " ORDER BY ", t.keys[0], " DESC", limits{limit: pick(b.rng, 3, 20, 1000)})
		b.ordered = true
		b.asPipeline, b.refusal = "", true
	}
}

// addJoinOfWindows begins FROM with two subqueries whose windows have one size.
func (b *builder) addJoinOfWindows() {
	b.use("join of windows")
	want := shape{windowMs: pick[int64](b.rng, 5000, 10_000, 30_000)}
	left, right := b.perhapsNamed(b.subquery(want)), b.perhapsNamed(b.subquery(want))
	left.alias, right.alias = "a", "b"
	b.addStream(left.source)
	b.addStream(right.source)
	b.times = slices.Concat(b.timesOf(left.source), b.timesOf(right.source))
	on := concat(b.times[0], " = ", b.times[1])
	if b.oneIn(2) {
		on = concat(on, " AND abs(", b.columnsOf(left.source)(kindInt), ") % 2 = abs(",
			b.columnsOf(right.source)(kindInt), ") % 2")
	}
	b.from = concat(left.withAlias(b.rng), b.joinType(), right.withAlias(b.rng), " ON ", on)
}

func (b *builder) addUnnest() {
	of := pick(b.rng, b.sources...)
	arrays := of.only(func(f field) bool { return f.kind == kindLines || f.kind == kindArray }).fields
	if len(arrays) == 0 {
		return
	}
	array, element := pick(b.rng, append(arrays, arrays[len(arrays)-1])...), b.newName("e")
	b.noteUnnest(of)
	elements := source{fields: []field{{element, kindInt}}, keys: []string{element}, natural: true}
	if array.kind == kindLines {
		elements.fields, elements.keys = under(element, lineFields), []string{element + ".no"}
		if b.timing <= arrivalTime && of.alias == b.streams[0].alias && of.has("id") {
			b.times = append(b.times, slices.Repeat([]term{b.column(elements, element+".ts")}, 3)...)
		}
	}
	list := b.column(of, array.name).texts
	names := concat(" AS ", b.newName("u"), "(", element, ")")
	if array.name == "items" || b.oneIn(3) {
		b.use("WITH ORDINALITY")
		number := b.newName("n")
		names = concat(" WITH ORDINALITY AS ", b.newName("u"), "(", element, ", ", number, ")")
		elements.fields = append(elements.fields, field{number, kindInt})
		if array.name == "items" {
			elements.keys = []string{number}
		}
	} else if b.oneIn(3) {
		b.use("UNNEST whose alias is the element")
		names[ayder] = " " + element
	}
	b.addStream(elements)
	how := pick(b.rng, ",", ",", " CROSS JOIN", " CROSS JOIN LATERAL", " JOIN", " LEFT JOIN", " LEFT JOIN")
	b.use(strings.TrimSpace(how) + " UNNEST")
	join := concat(how, " unnest(", list, ")", names)
	if how == "," { // DuckDB's binds more loosely than a later JOIN
		join[duckDB] = " CROSS JOIN" + join[duckDB][1:]
	} else if !strings.Contains(how, "CROSS") && b.oneIn(3) {
		join = concat(join, " ON true")
	} else if !strings.Contains(how, "CROSS") {
		b.use("UNNEST with a condition")
		on := b.term(b.columnsOf(elements, elements, of), kindBool, 1)
		join = concat(join, " ON ", on)
		// DuckDB takes only a comparison there.
		join[duckDB] = fmt.Sprintf("%s (SELECT * FROM unnest(%s)%s WHERE %s) %s ON true",
			how, list[duckDB], names[duckDB], on.texts[duckDB], b.newName("u"))
	}
	b.from = concat(b.from, join)
}

func (b *builder) noteUnnest(of source) {
	switch {
	case of.alias == "":
		b.use("UNNEST of an element's array")
	case of.alias[0] == 'l':
		b.use("UNNEST of a lookup's array")
	case b.joins > 0:
		b.use("UNNEST after a join")
	}
	if slices.ContainsFunc(b.sources, func(s source) bool { return s.alias == "" }) && of.alias != "" {
		b.use("UNNEST twice")
	}
}

// noteInput notes what a window, a join or an OVER is the next step after.
func (b *builder) noteInput(what string, time term) {
	if b.joins > 0 && (what == "window" || (what == "OVER" && !b.grouped)) {
		b.use(what + " after " + []string{"a join", "several joins"}[min(b.joins, 2)-1])
	}
	for _, s := range b.streams {
		for after, is := range map[string]bool{
			"a union": s.unites, "a window": s.windowed, "OVER": s.hasOver,
			"an element's time": s.alias == "" && s.has(time.texts[ayder]),
		} {
			if is {
				b.use(what + " after " + after)
			}
		}
	}
}
