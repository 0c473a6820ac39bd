//go:build linux && !race

package differential

// Random expressions of a given type, each written for Ayder, DuckDB and SQLite.

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

type dialect int

const (
	ayder dialect = iota
	duckDB
	sqLite
)

// texts is the same piece of a statement in each dialect.
type texts [3]string

// concat joins strings, which are the same in each dialect, texts and terms.
func concat(parts ...any) (all texts) {
	for _, part := range parts {
		for d := range all {
			switch p := part.(type) {
			case texts:
				all[d] += p[d]
			case term:
				all[d] += p.texts[d]
			default:
				all[d] += fmt.Sprint(p)
			}
		}
	}
	return all
}

func separated(list []texts, separator string) (all texts) {
	for i, item := range list {
		if i > 0 {
			all = concat(all, separator)
		}
		all = concat(all, item)
	}
	return all
}

// kind is the type of a term, and its letter in a form.
type kind byte

const (
	kindInt      kind = 'i'
	kindBig      kind = 'g' // beyond 2^53
	kindHuge     kind = 'h' // near 2^63
	kindDecimal  kind = 'd'
	kindDouble   kind = 'f' // of operations that IEEE 754 defines to the last bit
	kindApprox   kind = 'x' // a double whose last bits may differ, so nothing is decided by it
	kindQuantile kind = 'q' // for which the other engines list all values
	kindText     kind = 's'
	kindDigits   kind = 'n' // text that is an integer
	kindBool     kind = 'b'
	kindTime     kind = 't' // SQLite has times and intervals in milliseconds
	kindInterval kind = 'v'
	kindArray    kind = 'a'
	kindLines    kind = 'l' // an array of objects
	kindStamp    kind = 'z' // a field with a time as text
	kindMs       kind = 'm' // a field with a time in Unix milliseconds
)

// exactKinds can be compared, sorted and grouped by. Frequent ones are there several times.
var exactKinds = []kind("iiiidddssssbbttvfgh")

// The precedence of operators, as in DuckDB.
const (
	precOr = iota + 1
	precAnd
	precNot
	precIs
	precCompare
	precLike
	precConcat
	precAdd
	precMultiply
	precNegate
	precCast
	precAtom
)

type term struct {
	texts
	kind kind
	prec int
}

// within is t as an operand that needs that precedence. SQLite always gets parentheses, so that its answer does not
// depend on the table above.
func (t term) within(prec int) texts {
	all := t.texts
	if t.prec < prec {
		all = concat("(", t, ")")
	}
	all[sqLite] = "(" + t.texts[sqLite] + ")"
	return all
}

// scope gives the leaves that are not constants.
type scope func(k kind) term

// generator makes one statement.
type generator struct {
	rng    *rand.Rand
	data   *dataset
	params []json.RawMessage
	used   []string // the names of forms and clauses
	naming

	names    int // that it has made up
	counts   counts
	depth    int    // of the subquery that is being made
	inUnion  bool   // so its time must be of the same type as those of the other branches
	flows    bool   // its subqueries and its OVER keep to what a pipeline can do
	updates  bool   // as a pipeline, it would have to update rows
	untimed  bool   // it has an OVER by something that is no time, which a pipeline would take for one
	lateness string // with which no message is late; "" if none can be
}

// naming says which columns of a SELECT need no table.
type naming struct {
	alone bool // it has one table, apart from UNNEST
	// Beside a lookup, a bare name is refused as ambiguous if the statement also reads that field of the lookup.
	streamOnly []string
}

// counts are of what a statement can have only eight.
type counts struct{ tables, overs int }

// newName is another one each time.
func (g *generator) newName(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

func (g *generator) oneIn(n int) bool { return g.rng.IntN(n) == 0 }

func (g *generator) use(name string) { g.used = append(g.used, name) }

// keyword is text in either case.
func (g *generator) keyword(text string) string {
	if g.oneIn(4) && !strings.Contains(text, "'") {
		return strings.ToLower(text)
	}
	return text
}

// term makes an expression with at least one leaf of the scope.
func (g *generator) term(in scope, k kind, depth int) term {
	if depth <= 0 || len(formsOf[k]) == 0 {
		return in(k)
	}
	return g.apply(g.choose(formsOf[k]), k, func(k kind, first bool) term {
		if !first && g.oneIn(2) {
			return g.constant(k)
		}
		return g.term(in, k, depth-1-g.rng.IntN(2))
	})
}

func (g *generator) choose(forms []*form) *form {
	for {
		if f := pick(g.rng, forms...); f.lite != unsaid || !g.data.portable {
			return f
		}
	}
}

var (
	operandPattern  = regexp.MustCompile(`\{([a-zA-Z])(\d*)\}`)
	numberedPattern = regexp.MustCompile(`\{\d\}`)
)

// apply fills in the operands of a form that gives a term of kind result.
func (g *generator) apply(f *form, result kind, operand func(k kind, first bool) term) term {
	g.use(f.ours)
	same, first := result, true
	if f.kinds == anyKind {
		same = pick(g.rng, exactKinds...)
	}
	var operands []texts
	var out texts
	end := 0
	for _, at := range operandPattern.FindAllStringSubmatchIndex(f.ours, -1) {
		var t term
		letter := f.ours[at[2]]
		if pool, ok := pools[letter]; ok {
			t = term{concat(pick(g.rng, pool...)), 0, precAtom}
		} else {
			t = operand(g.kindOf(letter, same), first)
			first = false
		}
		if t.kind == kindMs {
			t.texts[duckDB] = "epoch_ms(" + t.texts[duckDB] + ")"
		}
		prec, _ := strconv.Atoi(f.ours[at[4]:at[5]])
		operands = append(operands, t.within(prec))
		out = concat(out, g.keyword(f.ours[end:at[0]]), t.within(prec))
		end = at[1]
	}
	out = concat(out, g.keyword(f.ours[end:]))
	for d, other := range (texts{duckDB: f.duck, sqLite: f.lite}) {
		if other != "" {
			out[d] = numberedPattern.ReplaceAllStringFunc(other, func(n string) string {
				return "(" + operands[n[1]-'0'][d] + ")"
			})
		}
	}
	if f.duck != "" {
		out[duckDB] = "(" + out[duckDB] + ")"
	}
	return term{out, result, f.prec}
}

// kindOf resolves the letter of an operand.
func (g *generator) kindOf(letter byte, same kind) kind {
	switch letter {
	case 'T':
		return same
	case 'E':
		return pick(g.rng, kindInt, kindDecimal)
	case 'N':
		return pick(g.rng, kindInt, kindDecimal, kindDouble)
	case 'W':
		return pick(g.rng, kindTime, kindStamp)
	case 'M':
		return pick(g.rng, kindTime, kindStamp, kindStamp, kindMs)
	}
	return kind(letter)
}

// constant is a literal or a parameter.
func (g *generator) constant(k kind) term {
	literal := func(text, asJSON string) term {
		t := term{concat(text), k, precAtom}
		if text[0] == '-' {
			t.prec = precNegate
		}
		if asJSON != "" && g.oneIn(8) {
			g.use("parameter")
			g.params = append(g.params, json.RawMessage(asJSON))
			t.texts[ayder] = fmt.Sprint("$", len(g.params))
			t.texts[duckDB] = t.texts[ayder]
		}
		return t
	}
	var text string
	switch k {
	case kindInt:
		text = fmt.Sprint(pick(g.rng, -3, -1, 0, 1, 1, 2, 2, 3, 4, 7, 12))
	case kindBig:
		text = pick(g.rng, "9007199254740992", "9007199254740993", "-9007199254740994")
	case kindHuge:
		text = pick(g.rng, "9223372036854775807", "9223372036854775806", "-9223372036854775807")
	case kindDecimal:
		text = pick(g.rng, "0.5", "1.0", "1.50", "-2.5", "0.25", "20.75")
		if !g.data.portable && g.oneIn(2) {
			text = pick(g.rng, "0.1", "0.3", "0.908", "-0.2", "19.99")
		}
	case kindDouble, kindApprox:
		return literal(pick(g.rng, "5e-1", "2e0", "1.5e1", "-25e-2"), "")
	case kindBool:
		text = pick(g.rng, "true", "false")
	case kindText, kindDigits:
		text = pick(g.rng, pick(g.rng, words, tags)...)
		if k == kindDigits {
			text = "5"
		}
		return literal(quoted(text), quote(text))
	case kindInterval:
		return g.interval(pick[int64](g.rng, 1, 500, 1000, 5000, 90_000, 3_600_000, 86_400_000, 7*86_400_000))
	default:
		at := g.data.start.Add(time.Duration(g.rng.IntN(120)) * time.Second)
		text = "TIMESTAMP " + quoted(at.Format(time.DateTime))
		return term{texts{text, text, fmt.Sprint(at.UnixMilli())}, kindTime, precAtom}
	}
	return literal(text, text)
}

// interval spells a length of time in one of the ways that there are.
func (g *generator) interval(ms int64) term {
	spellings := []string{fmt.Sprintf("INTERVAL '%v seconds'", strconv.FormatFloat(float64(ms)/1000, 'f', -1, 64))}
	for i, length := range []int64{1, 1000, 60_000, 3_600_000, 86_400_000, 7 * 86_400_000} {
		unit := []string{"millisecond", "second", "minute", "hour", "day", "week"}[i]
		if n := ms / length; ms%length == 0 && n < 10_000 {
			spellings = append(spellings, fmt.Sprintf("INTERVAL '%d %ss'", n, unit),
				fmt.Sprintf(pick(g.rng, "INTERVAL %d %s", "INTERVAL '%d' %s"), n, strings.ToUpper(unit)))
		}
	}
	if ms == 90_000 {
		spellings = append(spellings, "INTERVAL '1 minute 30 seconds'")
	}
	text := pick(g.rng, spellings...)
	return term{texts{text, text, fmt.Sprint(ms)}, kindInterval, precAtom}
}

// source is a table of a statement.
type source struct {
	alias    string // the columns of UNNEST have none
	bare     bool   // its columns need no alias
	declares bool   // nor do those that a subquery has named, even in a join
	fields   []field

	keys    []string // the columns that tell its rows apart
	natural bool     // its columns give the order that its rows have without ORDER BY
	times   []string // the columns by which a pipeline can go on
	timing  timing
	number  string // the column with a row_number, if it has one

	unites, windowed, hasOver bool // of a subquery
}

// timing says whether the rows of a table have gone by event time.
type timing int

const (
	anyTime     timing = iota // not yet, so what reads them may choose it
	arrivalTime               // they have, but only to drop duplicates, which leaves that choice
	oneTime
	mixedTime // some branches of a union have, so what reads them must
)

func (s source) has(name string) bool {
	return slices.ContainsFunc(s.fields, func(f field) bool { return f.name == name })
}

// only is s with the fields for which keep is true.
func (s source) only(keep func(field) bool) source {
	s.fields = slices.DeleteFunc(slices.Clone(s.fields), func(f field) bool { return !keep(f) })
	return s
}

func isOfMessage(f field) bool { return f.name[0] == '_' }

func (g *generator) column(of source, name string) term {
	f := of.fields[slices.IndexFunc(of.fields, func(f field) bool { return f.name == name })]
	text := strings.TrimPrefix(of.alias+"."+name, ".")
	t := term{texts{text, text, of.alias + ".`" + name + "`"}, f.kind, precAtom}
	switch {
	case name == header:
		t.texts[ayder] = g.header(of)
		return t
	case name == "window_start": // which is that of the block's own window
	case of.bare && (g.alone || slices.Contains(g.streamOnly, name)) && !g.oneIn(4):
		t.texts[ayder] = name
		if g.alone { // the other engines find a bare name ambiguous beside a lookup
			t.texts[duckDB] = name
		}
	case of.declares && name[0] == 'x' && g.oneIn(2):
		t.texts[ayder] = name
	}
	if isOfMessage(f) || strings.Contains(name, "[-1]") {
		g.use(name)
	}
	if isOfMessage(f) && !slices.Equal(of.fields, topicFields) && of.has("_time") {
		g.use("message column of a subquery")
	}
	return t
}

func (g *generator) header(of source) string {
	table := of.alias
	if of.bare && g.oneIn(2) {
		table = ""
	}
	if g.oneIn(3) {
		g.use("headers()")
		return "headers(" + table + ").Trace"
	}
	g.use("header()")
	return "header(" + strings.TrimPrefix(table+", ", ", ") + pick(g.rng, "'Trace'", "'trace'") + ")"
}

// columnsOf is the scope of a row of these tables. Each has an integer.
func (g *generator) columnsOf(sources ...source) scope {
	return func(k kind) term {
		var names []string
		of := pick(g.rng, sources...)
		for _, f := range of.fields {
			if f.kind != k || (!of.bare && slices.Contains(g.streamOnly, f.name)) {
				continue
			}
			names = append(names, f.name)
			if !isOfMessage(f) {
				names = append(names, f.name)
			}
		}
		operand := func(k kind, _ bool) term { return g.columnsOf(sources...)(k) }
		switch {
		case names == nil && standIns[k] != nil:
			return g.apply(standIns[k], k, operand)
		case names == nil && (k == kindStamp || k == kindMs):
			return operand(kindTime, true)
		case names == nil, conversions[k] != nil && g.oneIn(20):
			return g.apply(g.choose(conversions[k]), k, operand)
		}
		return g.column(of, pick(g.rng, names...))
	}
}

// columnLike is that field of a topic, or else a term of its kind.
func (g *generator) columnLike(of source, name string) term {
	if of.has(name) {
		return g.column(of, name)
	}
	i := slices.IndexFunc(topicFields, func(f field) bool { return f.name == name })
	return g.columnsOf(of)(topicFields[i].kind)
}
