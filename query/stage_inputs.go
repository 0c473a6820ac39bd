package query

import "slices"

// inputStage computes and checks the keys of a row's group, and the arguments of its aggregates.
type inputStage struct {
	next     stage
	row      *selectRow
	computed []func() *Value
	slots    []Value // of those
	inputs   []groupInput

	cells       int // that a row may be added to
	copiedBytes int // of the last row, at most
}

// groupInput is a key of a row's group, or an argument of an aggregate.
type groupInput struct {
	value   *Value
	expr    *Expr
	measure *measure    // that may have no use for it; nil if the group may keep a copy instead
	use     *use        // of that measure
	ranks   *rankCounts // may be nil
}

func newInputStage(r *selectRow) *inputStage {
	p, counts := r.Program, r.counts
	s := &inputStage{row: r, slots: r.values[p.bases[len(p.layouts)]:]}
	s.cells = p.cellsOfRow()
	for _, e := range p.computed {
		s.computed = append(s.computed, r.calc.value(e))
	}
	for i, g := range p.Groups {
		s.inputs = append(s.inputs, groupInput{value: &r.values[p.query.groups[i].place], expr: g.Expr})
	}
	for i, call := range p.Aggregates {
		for j, arg := range call.Args {
			in := groupInput{value: &r.values[p.arguments[i][j]], expr: arg}
			switch m := &p.query.measures[i]; {
			case !m.op.keepsValues():
				in.measure, in.use = m, counts.useOf(arg, 'n')
			case j > 0 && j <= len(m.order):
				in.ranks = counts.ranksOfKey(p, m.order, j-1)
			case j == len(call.Args)-1 && slices.Index(counts.ofMeasures, counts.ofMeasures[i]) == i:
				in.ranks = counts.ofMeasures[i] // once for all that rank by it
			}
			s.inputs = append(s.inputs, in)
		}
	}
	return s
}

func (s *inputStage) take() error {
	for i, value := range s.computed {
		s.slots[i] = *value()
	}
	s.check()
	if s.row.unnested != nil {
		s.row.unnested.bytes += s.copiedBytes
	}
	return s.next.take()
}

// copiedBytesMax bounds the text that one row adds to its group. Memory is checked only between rows, and 64 aggregates
// could each copy the same long text.
const copiedBytesMax = 2 * rowBytesMax

// check makes the values beyond that null, and counts them with those that their aggregate cannot use.
func (s *inputStage) check() {
	bytes, inputs := (s.cells-1)*groupBytes, s.inputs
	for i := range inputs {
		in := &inputs[i]
		switch v := in.value; {
		case v.kind <= Null:
		case in.measure != nil:
			in.use.values++
			if !in.measure.accepts(v) {
				in.use.refuse(in.expr, v, 'n')
				s.row.counts.noteUnusable(in.expr)
			}
		case bytes+s.cells*len(v.text) > copiedBytesMax:
			*v = NullValue()
			s.row.counts.noteUnusable(in.expr)
		default:
			bytes += s.cells * len(v.text)
			if in.ranks != nil {
				in.ranks.note(v)
			}
		}
	}
	s.copiedBytes = bytes
}
