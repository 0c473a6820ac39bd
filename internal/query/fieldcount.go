package query

import (
	"regexp"
	"slices"
	"strconv"
)

// FieldCounts counts the messages that had each field that a request names, which exposes a misspelt field, and
// those in which its type does not fit its use.
type FieldCounts []fieldCount

type fieldCount struct {
	named
	summed, ranked bool // by sum or avg; by min or max
	operands       mix  // that the filter compares it with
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
		if counts.noteOperands(c.inner); c.op <= opNot || c.part != partField {
			continue
		}
		operands := &counts.at(c.place).operands
		for _, w := range append([]constant{c.value}, c.items...) {
			if !c.isTime || !w.isTime { // a time may be written either way
				operands.add(&w.value)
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
		before := c.seen.clashes(c.operands)
		if c.seen.add(v); c.seen.clashes(c.operands) > before || v.variant == notATime || matched && c.mismeasures(v) {
			c.unusable++
		}
	}
}

// mismeasures reports whether a sum leaves v out, or min and max take a number in quotes, where "9" is above "10".
func (c *fieldCount) mismeasures(v *Value) bool {
	return c.summed && v.kind > Null && !v.summable() || c.ranked && v.kind == String && numeral.Match(v.text)
}

var numeral = regexp.MustCompile(`^[-+]?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// noteKeys counts the keys of one side of a join whose type the other side lacks.
func (counts FieldCounts) noteKeys(keys []int, other FieldCounts, otherKeys []int) {
	for i, place := range keys {
		c := counts.at(place)
		c.unusable += c.seen.clashes(other.at(otherKeys[i]).seen)
	}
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
