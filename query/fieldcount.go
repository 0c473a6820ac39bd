package query

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// FieldCounts counts the messages that had each field that a request names, which exposes a misspelt field, and
// those in which its type does not fit its use.
type FieldCounts []fieldCount

type fieldCount struct {
	named
	summed, ranked bool // by sum or avg; by min or max
	operands       mix  // that the filter compares it with
	bounds         mix  // those of them that it must be above or below
	timed          bool // an operand is a time in quotes
	seen           mix
	present        int
	unusable       int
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

// clashes is how many of m meet only the other type among others.
func (m mix) clashes(others mix) int {
	switch {
	case others.strings == 0 && others.numbers > 0:
		return m.strings
	case others.numbers == 0 && others.strings > 0:
		return m.numbers
	}
	return 0
}

// newFieldCounts has seen no message.
func newFieldCounts(f *fieldSet, filter []condition, measures []measure) FieldCounts {
	counts := make(FieldCounts, len(f.names))
	for i, field := range f.names {
		counts[i].named = field
	}
	for _, m := range measures {
		switch m.op {
		case measureSum, measureAvg:
			counts.at(m.place).summed = true
		case measureMin, measureMax:
			counts.at(m.place).ranked = true
		}
	}
	counts.noteOperands(filter)
	return counts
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
		for _, w := range append([]constant{c.value}, c.items...) {
			field.timed = field.timed || (w.isTime && w.value.kind == String && c.op != opContains)
			if c.isTime && w.isTime { // a time may be written either way
				continue
			}
			field.operands.add(&w.value)
			if c.op != opEq && c.op != opNe && c.op != opIn && c.op != opContains {
				field.bounds.add(&w.value)
			}
		}
	}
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
		if c.miscompares(v) || c.mistimed(v) || v.variant == notATime || (matched && c.mismeasures(v)) {
			c.unusable++
		}
	}
}

// miscompares reports whether v meets only the other type. Beside a bound, a test for a marker like "n/a" is no excuse.
func (c *fieldCount) miscompares(v *Value) bool {
	var one mix
	one.add(v)
	return one.clashes(c.operands) > 0 || (one.clashes(c.bounds) > 0 && (v.kind != String || numeral(v.text)))
}

// mistimed reports whether v is compared with a time, but as text, like 15/03/2026. Text without a digit is more likely
// a marker than a date.
func (c *fieldCount) mistimed(v *Value) bool {
	if !c.timed || v.kind != String {
		return false
	}
	_, isTime := parseTime(v.text)
	return !isTime && bytes.ContainsAny(v.text, "0123456789")
}

// mismeasures reports whether a sum leaves v out, or min and max take a number in quotes, where "9" is above "10".
func (c *fieldCount) mismeasures(v *Value) bool {
	return (c.summed && v.kind > Null && !v.summable()) || (c.ranked && v.kind == String && numeral(v.text))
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

// unusable is by name, and nil if there were no such values.
func (counts FieldCounts) unusable() (found map[string]int) {
	for _, c := range counts {
		if c.unusable == 0 {
			continue
		}
		if found == nil {
			found = map[string]int{}
		}
		found[c.name] = c.unusable
	}
	return found
}

// AppendMembers appends `,"fields":{…}` and `,"unusable":{…}`, with a prefix before these names, unless they are empty.
func (counts FieldCounts) AppendMembers(b []byte, prefix string) []byte {
	b = counts.appendMember(b, prefix+"fields", func(c fieldCount) int { return c.present })
	unusable := slices.DeleteFunc(slices.Clone(counts), func(c fieldCount) bool { return c.unusable == 0 })
	return unusable.appendMember(b, prefix+"unusable", func(c fieldCount) int { return c.unusable })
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
