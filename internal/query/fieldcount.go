package query

import (
	"slices"
	"strconv"
)

// FieldCounts counts the messages that had each field that a request names, which exposes a misspelt field.
type FieldCounts []fieldCount

type fieldCount struct {
	named
	summed   bool
	present  int
	unusable int // not a number where it is summed, not a time where it is declared one
}

// newFieldCounts has seen no message.
func newFieldCounts(f *fieldSet, measures []measure) FieldCounts {
	counts := make(FieldCounts, len(f.names))
	for i, field := range f.names {
		counts[i].named = field
		counts[i].summed = slices.ContainsFunc(measures, func(m measure) bool {
			return m.place == field.place && (m.op == measureSum || m.op == measureAvg)
		})
	}
	return counts
}

// note counts the values of a message. Only one that matched is summed.
func (counts FieldCounts) note(values []Value, matched bool) {
	for i := range counts {
		c := &counts[i]
		v := &values[c.place]
		if v.kind != Missing {
			c.present++
		}
		if v.variant == notATime || c.summed && matched && v.kind > Null && !v.summable() {
			c.unusable++
		}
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
