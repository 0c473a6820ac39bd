package query

import (
	"encoding/binary"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// rankedValues is arg_min or arg_max: the first argument of the message with the best second one. As in DuckDB, a
// message counts only if neither is null. Of equal ranks, the first message wins.
type rankedValues struct {
	better int // the sign of Order for a better rank
	cells  paged[rankedValue]
	digits []byte

	textBytes  int // of all cells
	textHeld   int // its capacity
	savedBytes int // beyond a byte for each cell
}

// rankedValue owns its texts. The zero value has seen nothing.
type rankedValue struct {
	shown, rank Value
	arrival     uint64
}

func (s *rankedValues) grow() { s.cells.push(rankedValue{}) }

func (s *rankedValues) add(c int32, m *measure, values []Value, arrival uint64) {
	shown, rank := &values[m.place], &values[m.rank]
	at := s.cells.at(c)
	if shown.kind <= Null || rank.kind <= Null || (at.rank.kind != Missing && s.compare(rank, &at.rank) <= 0) {
		return
	}
	s.set(at, rankedValue{s.keep(*shown, at.shown.text), s.keep(*rank, at.rank.text), arrival})
}

func (s *rankedValues) keep(v Value, own []byte) Value { return v.asStored(&s.digits).copiedInto(own) }

// compare is positive if v is the better rank.
func (s *rankedValues) compare(v, w *Value) int { return s.better * v.Order(*w) }

// best returns the one of two cells whose message wins.
func (s *rankedValues) best(v, w *rankedValue) *rankedValue {
	switch {
	case w.rank.kind == Missing:
		return v
	case v.rank.kind == Missing:
		return w
	}
	if order := s.compare(&w.rank, &v.rank); order > 0 || (order == 0 && w.arrival < v.arrival) {
		return w
	}
	return v
}

func (s *rankedValues) set(at *rankedValue, to rankedValue) {
	s.count(at, -1)
	*at = to
	s.count(at, 1)
}

func (s *rankedValues) count(v *rankedValue, sign int) {
	s.textBytes += sign * (len(v.shown.text) + len(v.rank.text))
	s.textHeld += sign * (cap(v.shown.text) + cap(v.rank.text))
	if v.rank.kind != Missing {
		s.savedBytes += sign * (v.rank.savedBytes() + v.shown.savedBytes() + uvarintBytes(v.arrival))
	}
}

func (s *rankedValues) merge(into, from int32) {
	s.set(s.cells.at(into), *s.best(s.cells.at(into), s.cells.at(from)))
}

func (s *rankedValues) clear(c int32) { s.set(s.cells.at(c), rankedValue{}) }

func (s *rankedValues) result(cells []int32, _ *measure) Value {
	best := s.cells.at(cells[0])
	for _, c := range cells[1:] {
		best = s.best(best, s.cells.at(c))
	}
	if best.rank.kind == Missing {
		return NullValue()
	}
	return best.shown
}

func (s *rankedValues) work(c int32) int { return len(s.cells.at(c).rank.text) }

func (s *rankedValues) take(c int32, other collector, from int32) {
	s.set(s.cells.at(c), *other.(*rankedValues).cells.at(from))
}

func (s *rankedValues) shrink() { s.digits = nil }

// appendState encodes a cell.
//
//	has_value u8 | and with it: rank value | shown value | arrival uvarint
func (s *rankedValues) appendState(b []byte, c int32) []byte {
	at := s.cells.at(c)
	b = appendBool(b, at.rank.kind != Missing)
	if at.rank.kind == Missing {
		return b
	}
	return binary.AppendUvarint(appendValue(appendValue(b, at.rank), at.shown), at.arrival)
}

func (s *rankedValues) restore(r *codec.Reader, scan *jsonscan.Scanner, c int32) {
	if !r.Bool() {
		return
	}
	rank := readCheckedValue(r, scan).clone()
	shown := readCheckedValue(r, scan).clone()
	r.Require(rank.kind > Null && shown.kind > Null)
	s.set(s.cells.at(c), rankedValue{shown, rank, r.Uvarint()})
}

func (s *rankedValues) usage(cells int32) usage {
	f := s.cells.footprint(cells).plus(footprint{s.textHeld, s.textHeld})
	return usage{f, s.textBytes, int(cells) + s.savedBytes}
}
