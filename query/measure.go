package query

import "math"

// measureOp is what a measure computes.
type measureOp uint8

const (
	measureCount measureOp = iota
	measureSum
	measureAvg
	measureMin
	measureMax
	measureCountDistinct
	measureArgMin
	measureArgMax
	measureQuantile
	measureLag
	measureQuantileCont
	measureQuantileDisc
	measureVarSamp
	measureVarPop
	measureStddevSamp
	measureStddevPop
	measureFirst
	measureLast
	measureList
	measureStringAgg
	measureDistinctList
	measureDistinctStringAgg
)

var measureNames = map[string]measureOp{
	"count": measureCount, "sum": measureSum, "avg": measureAvg, "min": measureMin, "max": measureMax,
}

// callNames are the measures that only SQL has.
var callNames = map[string]measureOp{
	"count_distinct": measureCountDistinct, "arg_min": measureArgMin, "arg_max": measureArgMax,
	"approx_quantile": measureQuantile, "quantile_cont": measureQuantileCont, "quantile_disc": measureQuantileDisc,
	"var_samp": measureVarSamp, "var_pop": measureVarPop,
	"stddev_samp": measureStddevSamp, "stddev_pop": measureStddevPop,
	"lag": measureLag, "first": measureFirst, "last": measureLast, "list": measureList, "string_agg": measureStringAgg,
	"list_distinct": measureDistinctList, "string_agg_distinct": measureDistinctStringAgg,
}

// ranks reports whether op keeps one of the values.
func (op measureOp) ranks() bool { return op == measureMin || op == measureMax }

// sign is 1 if op looks for the largest value, -1 if for the smallest, and else 0.
func (op measureOp) sign() int {
	switch op {
	case measureMax, measureArgMax:
		return 1
	case measureMin, measureArgMin:
		return -1
	}
	return 0
}

// keepsValues reports whether op may keep a copy of its arguments.
func (op measureOp) keepsValues() bool {
	return op.passesValue() || op.lists() || op == measureCountDistinct
}

// passesValue reports whether the result of op is one of the values.
func (op measureOp) passesValue() bool {
	return op.sign() != 0 || op == measureFirst || op == measureLast || op == measureLag
}

// lists reports whether the result of op has all the values.
func (op measureOp) lists() bool { return op >= measureList && op <= measureDistinctStringAgg }

// measure is compiled.
type measure struct {
	op    measureOp
	place int // of the field's value, -1: none
	first int // the first measure of that field
	name  string
	label []byte // `"name":`
	rules *rules

	asText    bool                 // it ranks times in text as other text
	onMisrank func(v, best *Value) // see countMisranksByGroup; nil in a query

	fromSQL   bool
	rank      int       // the place of the last argument: for arg_min and arg_max, the value to rank by
	fraction  float64   // of a quantile
	back      int32     // of lag
	separator string    // of string_agg
	order     []SortKey // of first, last and the lists
	keys      []int     // the places of its values
}

// newCallMeasure compiles an aggregate of a Select. places are the slots of its arguments.
func newCallMeasure(call *AggregateCall, places []int) measure {
	op, known := measureNames[call.Name]
	if !known {
		op, known = callNames[call.Name]
	}
	if !known {
		panic("bug: no aggregate is called " + call.Name)
	}
	m := measure{
		op: op, place: -1, name: call.Text, fromSQL: true,
		fraction: call.Fraction, back: int32(call.Back), separator: call.Separator,
	}
	if len(places) > 0 {
		m.place, m.rank = places[0], places[len(places)-1]
	}
	for i, k := range call.Order {
		k.asText = k.Expr.isCastToText()
		m.order, m.keys = append(m.order, k), append(m.keys, places[1+i])
	}
	m.asText = op.sign() != 0 && len(call.Args) > 0 && call.Args[len(call.Args)-1].isCastToText()
	return m
}

// accepts reports whether the measure can use v, its first argument, which is not null.
func (m *measure) accepts(v *Value) bool {
	switch m.op {
	case measureSum, measureAvg:
		return v.summable()
	case measureQuantileCont, measureQuantileDisc:
		return v.kind == Duration || v.fitsFloat()
	case measureQuantile, measureVarSamp, measureVarPop, measureStddevSamp, measureStddevPop:
		return v.fitsFloat()
	}
	return true
}

func (v *Value) fitsFloat() bool { return v.isNumber() && !math.IsInf(v.Float(), 0) }

// accumulator is one measure of one group. The zero value has seen nothing.
//
// As in SQL, a measure ignores values that it cannot use, and is null if none are left; only a count is 0 then.
type accumulator struct {
	tally
	extreme
}

// tally is what a sum or an average needs.
type tally struct {
	count uint64 // values that count
	total
}

// extreme is what min or max needs.
type extreme struct {
	best    Value  // owns its text
	arrival uint64 // of its message, if windows share the cell: of equal values, the first is shown
}

// add takes a value that is summable.
func (t *tally) add(v *Value) {
	t.count++
	if v.kind == Int {
		t.addInt(v.Int())
	} else {
		t.addValue(v)
	}
}

// improves reports whether v, which is not null, is better than the best so far.
func (e *extreme) improves(m *measure, v *Value) bool {
	if e.best.kind == Missing {
		return true
	}
	if v.kind == Int && e.best.kind == Int {
		return v.bits != e.best.bits && (v.Int() < e.best.Int()) == (m.op == measureMin)
	}
	if e.best.kind == String && (v.kind == Duration || v.kind == Time) { // versions without tags stored these as text
		if d, ok := parseDuration(e.best.text); ok {
			return m.rules.prefers(m.op.sign(), v, &d, m.asText) > 0
		} else if t, ok := parseTime(e.best.text); ok {
			return m.rules.prefers(m.op.sign(), v, &t, m.asText) > 0
		}
	}
	return m.rules.prefers(m.op.sign(), v, &e.best, m.asText) > 0
}

// merge adds what b has seen, which came later unless the arrivals say otherwise.
func (a *accumulator) merge(m *measure, b *accumulator) {
	switch op := m.op; {
	case op == measureCount:
		a.count += b.count
	case !op.ranks():
		a.addTotal(&b.total)
		a.count += b.count
	case b.best.kind == Missing:
	case b.arrival < a.arrival:
		if !b.improves(m, &a.best) {
			a.extreme = b.extreme
		}
	case a.improves(m, &b.best):
		a.extreme = b.extreme
	}
}

// result is the measure's value. fits is false where that is null because a sum overflowed. The digits of an exact sum
// replace those in buf.
func (a *accumulator) result(op measureOp, buf *[]byte) (v Value, fits bool) {
	switch {
	case op == measureCount:
		return UintValue(a.count), true
	case a.best.kind != Missing:
		return a.best, true
	case a.count == 0:
		return NullValue(), true
	case op == measureAvg:
		return a.quotient(a.count)
	case a.isExactNumber():
		return a.exact(buf), true
	}
	return a.quotient(1)
}

// appendJSON appends the result as the JSON form shows it: an exact sum has no exponent, and the average of one number
// is not rounded.
func (a *accumulator) appendJSON(b []byte, op measureOp) (_ []byte, fits bool) {
	if a.isExactNumber() && ((op == measureSum && a.count > 0) || (op == measureAvg && a.count == 1)) {
		return a.appendExact(b), true
	}
	v, fits := a.result(op, nil)
	return v.AppendJSON(b), fits
}
