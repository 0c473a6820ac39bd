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
	alone  bool // the statement has one table
	// Beside a lookup, a bare name is refused as ambiguous if the statement also reads that field of the lookup.
	streamOnly []string
	used       []string // the names of forms and clauses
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
	alias string
	bare  bool // its columns need no alias
}

func (g *generator) column(of source, name string) term {
	all := slices.Concat(fields, messageColumns)
	f := all[slices.IndexFunc(all, func(f field) bool { return f.name == name })]
	text := of.alias + "." + name
	t := term{texts{text, text, of.alias + ".`" + name + "`"}, f.kind, precAtom}
	if of.bare && (g.alone || slices.Contains(g.streamOnly, name)) && !g.oneIn(4) {
		t.texts[ayder] = name
		if g.alone { // the other engines find a bare name ambiguous beside a lookup
			t.texts[duckDB] = name
		}
	}
	if name[0] == '_' {
		g.use(name)
	}
	return t
}

// columnsOf is the scope of a row of these tables.
func (g *generator) columnsOf(sources ...source) scope {
	return func(k kind) term {
		var names []string
		of := pick(g.rng, sources...)
		for _, f := range slices.Concat(fields, fields, messageColumns) {
			if f.kind == k && (of.bare || !slices.Contains(g.streamOnly, f.name)) {
				names = append(names, f.name)
			}
		}
		if names == nil || (conversions[k] != nil && g.oneIn(20)) {
			return g.apply(g.choose(conversions[k]), k, func(k kind, _ bool) term {
				return g.columnsOf(sources...)(k)
			})
		}
		return g.column(of, pick(g.rng, names...))
	}
}
