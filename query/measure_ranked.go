package query

import (
	"encoding/binary"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// rankedValues is arg_min or arg_max: the first argument of the message with the best second one. As in DuckDB, a
// message counts only if neither is null. Equal ranks go by the log's order, so arg_max takes the later message: a
// batch has one timestamp.
type rankedValues struct {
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
	if m.onMisrank != nil {
		m.checkRank(rank, &at.rank)
	}
	if shown.kind <= Null || rank.kind <= Null || (at.rank.kind != Missing && !m.replaces(rank, arrival, at)) {
		return
	}
	s.set(at, rankedValue{s.keep(*shown, at.shown.text), s.keep(*rank, at.rank.text), arrival})
}

func (s *rankedValues) keep(v Value, own []byte) Value { return v.asStored(&s.digits).copiedInto(own) }

// replaces reports whether a message with that rank wins over the one in a cell.
func (m *measure) replaces(rank *Value, arrival uint64, at *rankedValue) bool {
	switch order := m.rules.prefers(m.op.sign(), rank, &at.rank, m.asText); {
	case order != 0:
		return order > 0
	case m.op == measureArgMax && !m.rules.former():
		return arrival > at.arrival
	}
	return arrival < at.arrival
}

// better returns the one of two cells whose message wins.
func (m *measure) better(v, w *rankedValue) *rankedValue {
	if w.rank.kind != Missing && (v.rank.kind == Missing || m.replaces(&w.rank, w.arrival, v)) {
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

func (s *rankedValues) merge(into, from int32, m *measure) {
	s.set(s.cells.at(into), *m.better(s.cells.at(into), s.cells.at(from)))
}

func (s *rankedValues) clear(c int32) { s.set(s.cells.at(c), rankedValue{}) }

func (s *rankedValues) winner(cells []int32, m *measure) *rankedValue {
	best := s.cells.at(cells[0])
	for _, c := range cells[1:] {
		best = m.better(best, s.cells.at(c))
	}
	return best
}

func (s *rankedValues) result(cells []int32, m *measure) Value {
	best := s.winner(cells, m)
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
