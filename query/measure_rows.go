package query

import (
	"encoding/binary"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// keptRows is the part of a collector that keeps a list of rows for each cell. A row is one or more values, as
// appendValue encodes them.
//
// The rows of all cells are in one arena, so a short list costs no allocation and a long one is never copied whole.
type keptRows struct {
	lists paged[rowList] // by cell
	rows  paged[keptRow]
	free  int32 // the first of the rows that are in no list, or none
	count int32 // of the others
	texts arena

	row      []byte // the one at hand
	unloaded uint64 // rows that the last cell which was restored has yet to be given
}

type rowList struct{ head, tail, count int32 }

type keptRow struct {
	text arenaSpan
	next int32 // in its list, or of the free ones
}

// keptRowBytes is what a row counts towards a memory limit besides its values. As groupBytes, it must not change.
const keptRowBytes = 16

var noRows = rowList{head: none, tail: none}

func newKeptRows() keptRows { return keptRows{free: none} }

// rowKeeper is a collector that has keptRows.
type rowKeeper interface{ kept() *keptRows }

func (s *keptRows) kept() *keptRows { return s }

func (s *keptRows) text(id int32) []byte { return s.texts.get(s.rows.at(id).text) }

// shownValue is the last of a row's values.
func shownValue(row []byte) (v Value) {
	for len(row) > 0 {
		row = v.load(row)
	}
	if v.kind == Missing {
		return NullValue()
	}
	return v
}

// push adds a row, which is not in the arena, to the end of a list.
func (s *keptRows) push(list *rowList, row []byte) {
	if s.texts.isFragmented() {
		for c := range s.lists.len {
			for id := s.lists.at(c).head; id != none; id = s.rows.at(id).next {
				s.texts.move(&s.rows.at(id).text)
			}
		}
	}
	id := s.free
	if id == none {
		id = s.rows.push(keptRow{})
	} else {
		s.free = s.rows.at(id).next
	}
	*s.rows.at(id) = keptRow{s.texts.keep(row), none}
	s.count++
	s.link(list, rowList{id, id, 1})
}

// link puts the rows of another list behind those of a list.
func (s *keptRows) link(list *rowList, other rowList) {
	switch {
	case list.count == 0:
		*list = other
	case other.count > 0:
		s.rows.at(list.tail).next = other.head
		list.tail = other.tail
		list.count += other.count
	}
}

// concat moves the rows of one cell behind those of another.
func (s *keptRows) concat(into, from int32) {
	s.link(s.lists.at(into), *s.lists.at(from))
	*s.lists.at(from) = noRows
}

// trim drops the first rows of a list, until it has at most so many.
func (s *keptRows) trim(list *rowList, most int32) {
	for list.count > most {
		id := list.head
		row := s.rows.at(id)
		s.texts.release(row.text)
		list.head = row.next
		list.count--
		row.next, s.free = s.free, id
		s.count--
	}
}

func (s *keptRows) grow() { s.lists.push(noRows) }

func (s *keptRows) clear(c int32) { s.trim(s.lists.at(c), 0) }

func (s *keptRows) work(c int32) int {
	return int(s.lists.at(c).count) * (memberWork + s.texts.used/max(int(s.count), 1))
}

func (s *keptRows) take(c int32, other collector, from int32) {
	old := other.(rowKeeper).kept()
	for id := old.lists.at(from).head; id != none; id = old.rows.at(id).next {
		s.push(s.lists.at(c), old.text(id))
	}
}

func (s *keptRows) shrink() { s.row = nil }

// appendState encodes the number of rows, which are the cell's members.
func (s *keptRows) appendState(b []byte, c int32) []byte {
	return binary.AppendUvarint(b, uint64(s.lists.at(c).count))
}

func (s *keptRows) restore(r *codec.Reader, _ *jsonscan.Scanner, _ int32) { s.unloaded = r.Uvarint() }

func (s *keptRows) firstMember(c int32) int32 { return s.lists.at(c).head }

// appendMember encodes a row.
//
//	length uvarint | values…
func (s *keptRows) appendMember(b []byte, _, id int32) (_ []byte, next int32) {
	text := s.text(id)
	return append(binary.AppendUvarint(b, uint64(len(text))), text...), s.rows.at(id).next
}

func (s *keptRows) lacksMembers() bool { return s.unloaded > 0 }

func (s *keptRows) restoreMember(r *codec.Reader, scan *jsonscan.Scanner, c int32) {
	row := r.Prefixed()
	values := codec.NewReader(row)
	for values.Len() > 0 {
		readCheckedValue(&values, scan)
	}
	r.Require(len(row) > 0 && values.Done())
	if !r.Failed() {
		s.push(s.lists.at(c), row)
	}
	s.unloaded--
}

func (s *keptRows) usage(cells int32) usage {
	f := s.lists.footprint(cells).plus(s.rows.footprint(s.count)).plus(s.texts.footprint())
	rows, bytes := int(s.count), s.texts.used
	saved := int(cells) + rows + bytes + (rows+bytes)/127 // a count or a length takes a second byte only from 128 on
	return usage{f.plus(footprint{cap(s.row), cap(s.row)}), rows*keptRowBytes + bytes, saved}
}
