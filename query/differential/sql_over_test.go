//go:build linux && !race

package differential

// Random functions with OVER, and QUALIFY, which SQLite lacks.

import (
	"regexp"
	"slices"
	"strings"
)

// overs is what a SELECT has of those.
type overs struct {
	specifications []specification
	kinds          map[texts]string // what follows OVER, and its name in WINDOW if it has one
	windows        []texts
	number         string // the column with a row_number, if there is one
}

// specification is PARTITION BY and ORDER BY.
type specification struct {
	partition, order texts
	ties             texts // further terms, which leave none
}

// addOver shows some such functions. It follows GROUP BY and HAVING.
func (b *builder) addOver() {
	time := pick(b.rng, b.times...)
	if b.oneIn(4) {
		time = b.times[len(b.times)-1] // which is often _time
	}
	b.noteInput("OVER", time)
	if b.grouped {
		b.use("OVER after " + map[bool]string{true: "groups", false: "its own window"}[b.window == ""])
	} else if b.flows { // a pipeline skips the others
		b.alsoWhere(concat(time, " IS NOT NULL"), ayder)
	} else {
		b.untimed = true
	}
	b.kinds = map[texts]string{}
	count := pick(b.rng, 1, 1, 2)
	for range count {
		b.specifications = append(b.specifications, b.specification(time, count == 1))
	}
	b.times = []term{time}
	b.goByTime(disorder)
	var qualify texts
	switch n := b.rng.IntN(8); {
	case n == 0 && !b.data.portable:
		b.use("deduplication in QUALIFY")
		qualify = b.isFirst(b.rowNumber().texts)
	case n == 1 && !b.data.portable:
		b.use("deduplication by an alias")
		qualify = b.isFirst(concat(b.show(b.rowNumber())))
	case n < 4 && b.depth > 0:
		b.number = b.show(b.rowNumber())
	}
	for range pick(b.rng, 0, 0, 1, 1, 2) {
		b.show(b.term(b.overLeaf, pick(b.rng, exactKinds...), pick(b.rng, 0, 0, 0, 0, 1)))
	}
	if !b.distinct && b.oneIn(2) { // of a kind that many aggregates give, or some would be rare
		b.show(b.runningAggregate(pick(b.rng, []kind(pick(b.rng, aggregateForms...).kinds)...)))
	}
	if len(b.kinds) == 0 {
		b.show(b.overLeaf(kindInt))
	}
	if qualify[ayder] == "" && !b.data.portable && b.oneIn(4) {
		b.use("QUALIFY")
		qualify = b.term(b.overLeaf, kindBool, 1).texts
	}
	if b.windows != nil {
		b.use("WINDOW")
		b.tail = concat(b.tail, b.keyword(" WINDOW "), separated(b.windows, ", "))
	}
	if qualify[ayder] != "" {
		b.tail = concat(b.tail, b.keyword(" QUALIFY "), qualify)
	}
	if len(b.kinds) > 1 {
		b.use("several kinds of OVER")
	}
}

// isFirst is a condition that keeps the rows whose number is 1.
func (b *builder) isFirst(number texts) texts {
	before, after, _ := strings.Cut(pick(b.rng, "# = 1", "# = 1", "1 = #", "# <= 1", "# < 2", "2 > #"), "#")
	return concat(before, number, after)
}

// base is the scope of the rows that OVER gets.
func (b *builder) base() scope {
	if b.grouped {
		return b.groupLeaf
	}
	return b.row
}

func (b *builder) specification(time term, alone bool) (s specification) {
	var partition []texts
	for range pick(b.rng, 0, 1, 1, 1, 2) {
		partition = append(partition, b.term(b.base(), pick(b.rng, exactKinds...), pick(b.rng, 0, 0, 0, 1)).texts)
	}
	order, direction := []texts{concat(time, texts{sqLite: " NULLS LAST"})}, ""
	byLog := len(b.streams) == 1 && b.streams[0].natural && !b.grouped && strings.HasSuffix(time.texts[ayder], "_time")
	switch n := b.rng.IntN(3); {
	case b.flows:
	case n == 0:
		b.untimed, direction = true, " DESC"
		order[0] = concat(time, direction, texts{sqLite: " NULLS LAST"})
	case n == 1:
		b.untimed, byLog = true, false
		order[0] = b.overKey()
	}
	s.ties = concat(", ", b.key())
	// In a pipeline, an earlier OVER leaves the rows of one time in the order of its further terms.
	if byLog && (!b.flows || (alone && b.counts.overs == 0)) {
		first := b.streams[0]
		b.use("OVER with ties in the order of reading")
		partition = append(partition, b.column(first, "_topic").texts, b.column(first, "_partition").texts)
		s.ties = concat(", ", first.alias, "._offset", direction)
		s.ties[ayder] = ""
	} else if b.oneIn(4) {
		order = append(order, b.overKey())
	}
	if partition != nil {
		s.partition = concat(b.keyword("PARTITION BY "), separated(partition, ", "))
	}
	s.order = concat(b.keyword(" ORDER BY "), separated(order, ", "))
	return s
}

func (b *builder) overKey() texts {
	return concat(b.term(b.base(), pick(b.rng, exactKinds...), b.rng.IntN(2)), b.direction())
}

// over is OVER and what follows it. If total, no rows tie.
func (b *builder) over(total bool, frame string) texts {
	s := pick(b.rng, b.specifications...)
	text := s.partition
	if frame != unordered {
		text = concat(text, s.order)
		if total || (b.oneIn(4) && s.ties[ayder] != "") {
			text = concat(text, s.ties)
		}
		text = concat(text, frame)
	}
	b.counts.overs++ // functions with the same text may need different kinds
	name, known := b.kinds[text]
	if !known {
		if b.oneIn(3) {
			name = b.newName("o")
			b.windows = append(b.windows, concat(name, " AS (", text, ")"))
		}
		b.kinds[text] = name
	}
	if name != "" {
		return concat(b.keyword(" OVER "), name)
	}
	return concat(b.keyword(" OVER "), "(", text, ")")
}

func (b *builder) rowNumber() term {
	b.use("row_number")
	return term{concat("row_number()", b.over(true, "")), kindInt, precAtom}
}

// overLeaf is the scope of such functions.
func (b *builder) overLeaf(k kind) term {
	switch k {
	case kindStamp, kindMs:
		k = kindTime
	case kindArray:
		return b.apply(standIns[k], k, func(k kind, _ bool) term { return b.overLeaf(k) })
	}
	switch n := b.rng.IntN(8); {
	case k == kindInt && n == 0:
		return b.rowNumber()
	case k == kindInt && n < 3:
		name := pick(b.rng, "rank", "dense_rank")
		b.use(name)
		return term{concat(name, "()", b.over(false, "")), k, precAtom}
	case k == kindDigits, k != kindApprox && n > 5:
		return b.lag(k)
	}
	return b.runningAggregate(k)
}

func (b *builder) lag(k kind) term {
	name := "lag"
	if !b.flows && b.oneIn(2) {
		name, b.updates = "lead", true
	}
	b.use(name)
	arguments := b.term(b.base(), k, b.rng.IntN(2)).texts
	if k == kindDecimal { // DuckDB gives the default the type of the value
		arguments[duckDB] = "(" + arguments[duckDB] + ") + 0.0000"
	}
	if b.oneIn(2) {
		arguments = concat(arguments, ", ", pick(b.rng, 1, 2, 3))
		if b.oneIn(2) {
			b.use(name + " with a default")
			arguments = concat(arguments, ", ", pick(b.rng, b.base(), b.constant)(k))
		}
	}
	return term{concat(name, "(", arguments, ")", b.over(true, "")), k, precAtom}
}

// The frames of an aggregate.
const unordered = "no ORDER BY"

var (
	runningFrames = []string{
		"", "", " RANGE UNBOUNDED PRECEDING", " GROUPS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW",
		" ROWS UNBOUNDED PRECEDING", " ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW",
	}
	wholeFrames = []string{unordered, " ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING"}
)

// canRun is false for the aggregates that the other engine does not take with OVER.
func canRun(f *form, portable bool) bool {
	has := func(part string) bool { return strings.Contains(f.ours, part) }
	return !has("WITHIN GROUP") && (!portable || (!has("DISTINCT") && !has("{U}")))
}

func (b *builder) runningAggregate(k kind) term {
	f, in, of := b.chooseAggregate(k, b.base())
	for !canRun(f, b.data.portable) || (b.grouped && strings.Contains(f.ours, "{U}")) {
		f, in, of = b.chooseAggregate(k, b.base())
	}
	inOrder := strings.Contains(f.ours, "{O}")
	frame := pick(b.rng, runningFrames...)
	if !b.flows && b.oneIn(2) {
		frame, b.updates = pick(b.rng, wholeFrames...), true
		if inOrder {
			frame = wholeFrames[1]
		}
	}
	b.use("frame" + frame)
	withOver := form{f.kinds, f.prec, markOver(f.ours), markOver(f.lite), markOver(f.duck)}
	t := b.apply(&withOver, k, func(k kind, _ bool) term {
		switch k {
		case 'U':
			return b.column(of, "place")
		case 'O':
			return term{}
		case 'P':
			return term{texts: concat(", ", b.key())}
		}
		return b.term(in, k, pick(b.rng, 0, 0, 1))
	})
	if strings.HasPrefix(f.ours, "last(") && strings.Contains(f.ours, "FILTER") { // which DuckDB's last_value lacks
		t.texts[duckDB] = "(list" + t.texts[duckDB][len("last"):] + ")[-1]"
	}
	isRows := strings.HasPrefix(frame, " ROWS")
	over := b.over(isRows || inOrder, frame)
	for d := range t.texts {
		t.texts[d] = strings.ReplaceAll(t.texts[d], overMark, over[d])
	}
	return t
}

// overMark stands for OVER in a form, and is no part of a random term.
const overMark = "§"

var aggregateCall = regexp.MustCompile(`(?i)\b(count|sum|avg|min|max|arg_m..|stddev\w*|var\w+|median|quantile_\w+|` +
	`bool_\w+|first|last|any_value|string_agg|array_agg|list)\(`)

// markOver puts it after each call of an aggregate, and its FILTER.
func markOver(form string) string {
	for _, at := range slices.Backward(aggregateCall.FindAllStringIndex(form, -1)) {
		end := at[1]
		for depth := 1; depth > 0; end++ {
			depth += map[byte]int{'(': 1, ')': -1}[form[end]]
			if filter := ") FILTER ("; depth == 0 && strings.HasPrefix(form[end:], filter) {
				depth, end = 1, end+len(filter)-1
			}
		}
		form = form[:end] + overMark + form[end:]
	}
	return form
}
