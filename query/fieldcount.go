package query

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// FieldCounts counts the messages that had each field that a request names, which exposes a misspelt field, and
// those in which its type does not fit its use.
type FieldCounts []fieldCount

type fieldCount struct {
	named
	expr     *Expr       // its name, for errors
	compared bool        // by the filter
	ordered  bool        // by one of its conditions
	alone    bool        // the filter looks at nothing else
	summed   bool        // by sum or avg
	ranks    *rankCounts // of min and max; may be nil
	operands mix         // that the filter compares it with
	bounds   mix         // those of them that it must be above or below
	markers  int         // texts such as "n/a" that it is tested for, which are not among the operands
	timed    bool        // an operand is a time in quotes
	notTime  *constant   // an operand that would be misread beside a time; may be nil
	declared bool        // it is the ts_field, or one of time_fields
	windowed bool        // a message needs it as its time
	dated    bool        // see rules.misreads
	seen     mix
	present  int
	unusable int

	filtered, measured, asTime use
}

// mix counts numbers and strings, which are never equal and have no common order.
type mix struct{ numbers, strings int }

func (m *mix) add(v *Value) {
	if v.kind == String {
		m.strings++
	} else if v.isNumber() {
		m.numbers++
	}
}

func (m mix) onlyNumbers() bool { return m.strings == 0 && m.numbers > 0 }
func (m mix) onlyStrings() bool { return m.numbers == 0 && m.strings > 0 }

// clashes is how many of m meet only the other type among others.
func (m mix) clashes(others mix) int {
	switch {
	case others.onlyNumbers():
		return m.strings
	case others.onlyStrings():
		return m.numbers
	}
	return 0
}

// newFieldCounts has seen no message.
func newFieldCounts(f *fieldSet, filter []condition, measures []measure) FieldCounts {
	counts := make(FieldCounts, len(f.names))
	for i, field := range f.names {
		counts[i].named, counts[i].expr = field, &Expr{Op: OpField, Text: field.name}
		counts[i].declared = slices.Contains(f.times, field.place)
		counts[i].asTime.doubtsDays = counts[i].declared
		readsOther := func(c *condition) bool { return c.part != partField || c.place != field.place }
		counts[i].alone = !(&condition{op: opAll, inner: filter}).has(readsOther)
	}
	for _, m := range measures {
		switch m.op {
		case measureSum, measureAvg:
			counts.at(m.place).summed = true
		case measureMin, measureMax:
			c := counts.at(m.place)
			c.ranks = &rankCounts{expr: c.expr, isField: true, asText: m.asText}
		}
	}
	counts.noteOperands(filter)
	return counts
}

func (counts FieldCounts) memoryBytes() int {
	const fieldBytes = 1 << 10 // with its expression, examples and ranks, about
	return len(counts) * fieldBytes
}

func (counts FieldCounts) at(place int) *fieldCount {
	return &counts[slices.IndexFunc(counts, func(c fieldCount) bool { return c.place == place })]
}

func (counts FieldCounts) noteOperands(filter []condition) {
	for i := range filter {
		c := &filter[i]
		counts.noteOperands(c.inner)
		if c.op <= opNot || c.part != partField {
			continue
		}
		field := counts.at(c.place)
		field.compared, field.declared = true, field.declared || c.isTime
		field.ordered = field.ordered || c.op.isOrdered()
		for _, w := range append([]constant{c.value}, c.items...) {
			isText := w.value.kind == String && c.op != opContains
			field.timed = field.timed || (isText && w.isTime)
			field.dated = field.dated || (isText && w.isTime && w.instant.ms >= year2000*1000)
			if w.inOtherUnit || (isText && !w.isTime && (c.op.isOrdered() || mayMeanTime(w.value.text))) {
				field.notTime = &w
			}
			if c.isTime && w.isTime { // a time may be written either way
				continue
			}
			if isText && !c.op.isOrdered() && !hasDigit(w.value.text) { // no number is "n/a"
				field.markers++
				continue
			}
			field.operands.add(&w.value)
			if c.op.isOrdered() {
				field.bounds.add(&w.value)
			}
		}
	}
}

// needTime notes that a message is skipped without a time in that place, which is -1 for the log's.
func (counts FieldCounts) needTime(place int, dated bool) {
	if place >= 0 {
		c := counts.at(place)
		c.windowed, c.dated = true, c.dated || dated
	}
}

// withProse is like that of a Program, but nil if there is nothing to change.
func (q *Query) withProse(counts FieldCounts) (changed *Query) {
	for i, m := range q.measures {
		if m.op.ranks() && counts.at(m.place).ranks.isProse() {
			if changed == nil {
				changed = q.withRules(nil)
			}
			changed.measures[i].asText = true
		}
	}
	return changed
}

// note counts the values of a message. Only one that matched is measured.
func (counts FieldCounts) note(values []Value, matched bool) {
	for i := range counts {
		c := &counts[i]
		v := &values[c.place]
		if v.kind == Missing {
			continue
		}
		c.present++
		c.seen.add(v)
		if !c.fits(v, matched) {
			c.unusable++
		}
	}
}

func (c *fieldCount) fits(v *Value, matched bool) bool {
	switch {
	case v.variant == notATime:
		c.asTime.values++
		c.asTime.refuse(c.expr, v.replaced(), 't')
		return false
	case v.kind == Null:
		return v.variant != notFinite
	case c.windowed && !v.isPlainlyMs():
		_, ok := (*rules)(nil).eventTime(v, c.dated)
		c.asTime.noteTime(c.expr, v, ok)
	case c.windowed, c.declared:
		c.asTime.values++
		c.asTime.doubt(c.expr, v)
	}
	fits := !c.compared || c.fitsFilter(v)
	if matched && c.ranks != nil {
		c.ranks.note(v)
	}
	if matched && c.summed {
		c.measured.values++
		if !v.summable() {
			c.measured.refuse(c.expr, v, 'n')
			return false
		}
	}
	return fits
}

func (c *fieldCount) fitsFilter(v *Value) bool {
	u := &c.filtered
	u.values++
	switch {
	case c.timed && c.mistimed(v):
		u.refuse(c.expr, v, 't')
	case c.notTime != nil && c.misreadsOperand(v):
		u.refuse(&Expr{Op: OpConstant, Value: c.notTime.value, Text: example(&c.notTime.value)}, &c.notTime.value, 't')
		u.blamed = c.expr
	case !c.miscompares(v):
		return true
	case v.kind == String:
		u.refuse(c.expr, v, 'n')
	case c.timed:
		u.refuse(c.expr, v, 't')
	default:
		u.refuseFor(c.expr, v, "is a number, but the filter compares it with text: leave out the quotes there")
	}
	if !c.alone { // another condition may exclude its message anyway
		u.convertible = 0
	}
	return false
}

// check fails a query whose unusable values are more than odd ones among good ones. The error is a *RequestError.
func (counts FieldCounts) check() error {
	for _, c := range counts {
		err := cmp.Or(c.asTime.check(), c.filtered.check(), c.measured.check())
		if err == nil && c.ranks != nil {
			err = c.ranks.check()
		}
		if err != nil {
			return &RequestError{"bad_query", err.Error() + " (functions and CAST need SQL)"}
		}
	}
	return nil
}

// miscompares reports whether v meets only the other type. Beside a bound, a test for a marker like "n/a" is no excuse.
func (c *fieldCount) miscompares(v *Value) bool {
	if v.kind == String {
		return (c.operands.onlyNumbers() && c.markers == 0) || (c.bounds.onlyNumbers() && numeral(v.text))
	}
	return (c.operands.onlyStrings() || c.bounds.onlyStrings()) && v.isNumber()
}

// mistimed reports whether v is compared with a time, but is none, like 15/03/2026 or Unix seconds. A marker without a
// digit just differs from it.
func (c *fieldCount) mistimed(v *Value) bool {
	if v.kind != String {
		return c.declared && (*rules)(nil).misreads(v, c.dated)
	}
	return classOf(v) != timeClass && (mayMeanTime(v.text) || (c.ordered && hasDigit(v.text)))
}

// misreadsOperand reports whether v is a time, which notTime is not.
func (c *fieldCount) misreadsOperand(v *Value) bool {
	w := &c.notTime.value
	if w.kind == String && v.kind == String && c.bounds.strings > 0 && !c.notTime.isPlain {
		return classOf(v) == timeClass || (isOtherDate(w.text) && isOtherDate(v.text))
	}
	return (w.kind == String || c.declared || v.kind == Time) && classOf(v) == timeClass
}

// numeral reports whether text is a decimal number. It is asked for each message, so it does without regexp.
func numeral(text []byte) bool {
	skip := func(oneOf string) bool {
		found := len(text) > 0 && strings.IndexByte(oneOf, text[0]) >= 0
		if found {
			text = text[1:]
		}
		return found
	}
	digits := func() (found bool) {
		for skip("0123456789") {
			found = true
		}
		return found
	}
	skip("+-")
	if !digits() || (skip(".") && !digits()) {
		return false
	}
	if skip("eE") {
		skip("+-")
		return digits() && len(text) == 0
	}
	return len(text) == 0
}

// fieldCounts returns those of one side, where a key is unusable if the other side lacks its type.
func (j *joiner) fieldCounts(side uint8) FieldCounts {
	if j.program != nil { // see selectCounts
		return nil
	}
	counts := slices.Clone(j.counted[side])
	for i, place := range j.readers[side].keys {
		c, other := counts.at(place), j.counted[1-side].at(j.readers[1-side].keys[i])
		c.unusable = max(c.unusable, c.seen.clashes(other.seen))
	}
	return counts
}

func (c fieldCount) unusableValues() int {
	if c.ranks == nil {
		return c.unusable
	}
	n := max(c.unusable, c.ranks.outranked) // a sum may have counted the same ones
	if c.ranks.misordered {
		return max(n, c.ranks.numerals)
	}
	return n
}

// unusable is by name, and nil if there were no such values.
func (counts FieldCounts) unusable() (found map[string]int) {
	for _, c := range counts {
		if c.unusableValues() == 0 {
			continue
		}
		if found == nil {
			found = map[string]int{}
		}
		found[c.name] = c.unusableValues()
	}
	return found
}

// AppendMembers appends `,"fields":{…}` and `,"unusable":{…}`, with a prefix before these names, unless they are empty.
func (counts FieldCounts) AppendMembers(b []byte, prefix string) []byte {
	b = counts.appendMember(b, prefix+"fields", func(c fieldCount) int { return c.present })
	unusable := slices.DeleteFunc(slices.Clone(counts), func(c fieldCount) bool { return c.unusableValues() == 0 })
	return unusable.appendMember(b, prefix+"unusable", fieldCount.unusableValues)
}

func (counts FieldCounts) appendMember(b []byte, name string, count func(fieldCount) int) []byte {
	if len(counts) == 0 {
		return b
	}
	b = append(b, `,"`+name+`":{`...)
	for _, c := range counts {
		b = append(strconv.AppendInt(append(b, c.label...), int64(count(c)), 10), ',')
	}
	return append(b[:len(b)-1], '}')
}
