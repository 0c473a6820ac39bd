package query

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unsafe"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// Limits of list and string_agg. A result is sorted and written in one go.
const (
	listedValuesMax = 1_000_000
	listedBytesMax  = rowBytesMax

	// SeparatorBytesMax keeps a result within a few times the memory that is counted for its values.
	SeparatorBytesMax = 100
)

// orderedRows is what first, last, list and string_agg share. A row is its keys, and then the value.
type orderedRows struct{ keptRows }

// encode makes the row at hand, and reports whether it counts.
func (s *orderedRows) encode(m *measure, values []Value) bool {
	if values[m.rank].kind <= Null {
		return false
	}
	s.row = s.row[:0]
	for _, place := range m.keys {
		s.row = appendValue(s.row, values[place])
	}
	s.row = appendColumn(s.row, &values[m.place])
	return true
}

// compareRows is negative if a comes first. Rows that have keys go by their bytes at last, so no tie is left to the
// order of their arrival.
func compareRows(order []SortKey, a, b []byte) int {
	if len(order) == 0 {
		return 0
	}
	x, y := a, b
	for len(order) > 0 && beginsWithWord(x) && beginsWithWord(y) && x[0] == y[0] {
		if m, n := int64(binary.LittleEndian.Uint64(x[1:])), int64(binary.LittleEndian.Uint64(y[1:])); m != n {
			if (m < n) == order[0].Descending {
				return 1
			}
			return -1
		}
		order = order[1:]
		x, y = x[1+8:], y[1+8:]
	}
	r, s := codec.NewReader(x), codec.NewReader(y)
	for i := range order {
		v, w := readValue(&r), readValue(&s)
		if sign := order[i].compareAny(&v, &w); sign != 0 {
			return sign
		}
	}
	return bytes.Compare(a, b)
}

// beginsWithWord reports whether the first value of a row is an integer or a time. Most keys are, and those need no
// decoding.
func beginsWithWord(row []byte) bool {
	return len(row) > 8 && (Kind(row[0]) == Int || Kind(row[0]) == Time)
}

// ends is first or last. A cell has at most one row.
type ends struct{ orderedRows }

// outdoes reports whether a row that was added later takes the place of a cell's.
func (s *ends) outdoes(m *measure, row []byte, list *rowList) bool {
	return list.count == 0 || (compareRows(m.order, row, s.text(list.head)) < 0) == (m.op == measureFirst)
}

func (s *ends) add(c int32, m *measure, values []Value, _ uint64) {
	if list := s.lists.at(c); s.encode(m, values) && s.outdoes(m, s.row, list) {
		s.trim(list, 0)
		s.push(list, s.row)
	}
}

// winner returns the cell that has the row of them all.
func (s *ends) winner(cells []int32, m *measure) int32 {
	best := cells[0]
	for _, c := range cells[1:] {
		if list := s.lists.at(c); list.count > 0 && s.outdoes(m, s.text(list.head), s.lists.at(best)) {
			best = c
		}
	}
	return best
}

func (s *ends) merge(into, from int32, m *measure) {
	if s.winner([]int32{into, from}, m) == from {
		s.clear(into)
		s.concat(into, from)
	}
}

func (s *ends) result(cells []int32, m *measure) Value {
	if list := s.lists.at(s.winner(cells, m)); list.count > 0 {
		return shownValue(s.text(list.head))
	}
	return NullValue()
}

// valueLists is list or string_agg. Rows are sorted only for a result, so adding and merging take constant time.
type valueLists struct {
	orderedRows
	shown listWriter
}

func (s *valueLists) add(c int32, m *measure, values []Value, _ uint64) {
	if s.encode(m, values) {
		s.push(s.lists.at(c), s.row)
	}
}

func (s *valueLists) merge(into, from int32, _ *measure) { s.concat(into, from) }

func (s *valueLists) result(cells []int32, m *measure) Value {
	s.shown.begin()
	for _, c := range cells {
		for id := s.lists.at(c).head; id != none; id = s.rows.at(id).next {
			if !s.shown.add(s.rows.at(id).text) {
				return unfit
			}
		}
	}
	return s.shown.write(m, m.order, &s.texts)
}

func (s *valueLists) shrink() {
	s.keptRows.shrink()
	s.shown = listWriter{}
}

func (s *valueLists) usage(cells int32) usage { return s.shown.addedTo(s.keptRows.usage(cells)) }

// distinctLists is list or string_agg with DISTINCT. Its values are equal if they would be one group, and are shown as
// that group would be.
type distinctLists struct {
	*distinctSets
	shown listWriter
}

func newDistinctLists() *distinctLists {
	s := &distinctLists{distinctSets: newDistinctSets()}
	s.hasNulls = true
	s.shortMax = 0 // a listWriter takes its rows from the arena
	return s
}

func (s *distinctLists) add(c int32, m *measure, values []Value, _ uint64) {
	if values[m.rank].kind > Null {
		s.addValue(c, &values[m.place])
	}
}

func (s *distinctLists) result(cells []int32, m *measure) Value {
	s.shown.begin()
	for id := range s.union(cells) {
		if !s.shown.add(s.members.at(id).key.span()) {
			return unfit
		}
	}
	order := make([]SortKey, 1) // a member is a row whose one key is its value
	copy(order, m.order)
	return s.shown.write(m, order, &s.keys)
}

func (s *distinctLists) take(c int32, other collector, from int32) {
	s.distinctSets.take(c, other.(*distinctLists).distinctSets, from)
}

func (s *distinctLists) shrink() {
	s.distinctSets.shrink()
	s.shown = listWriter{}
}

func (s *distinctLists) usage(cells int32) usage { return s.shown.addedTo(s.distinctSets.usage(cells)) }

// listWriter makes the results of list or string_agg.
type listWriter struct {
	rows []arenaSpan
	text []byte
}

func (w *listWriter) begin() { w.rows = w.rows[:0] }

// add reports whether the result may have that many rows.
func (w *listWriter) add(row arenaSpan) bool {
	w.rows = append(w.rows, row)
	return len(w.rows) <= listedValuesMax
}

// write sorts the rows, which are in that arena. It returns unfit beyond the limits.
func (w *listWriter) write(m *measure, order []SortKey, in *arena) Value {
	if len(w.rows) == 0 {
		return NullValue()
	}
	if len(order) > 0 {
		slices.SortFunc(w.rows, func(a, b arenaSpan) int { return compareRows(order, in.get(a), in.get(b)) })
	}
	if m.op == measureStringAgg || m.op == measureDistinctStringAgg {
		return w.writeText(m.separator, in)
	}
	return w.writeArray(in)
}

func (w *listWriter) writeText(separator string, in *arena) Value {
	w.text = w.text[:0]
	for i, row := range w.rows {
		if i > 0 {
			w.text = append(w.text, separator...)
		}
		if w.text = appendAsText(w.text, new(shownValue(in.get(row)))); len(w.text) > listedBytesMax {
			return unfit
		}
	}
	return StringValue(w.text)
}

func (w *listWriter) writeArray(in *arena) Value {
	var scan jsonscan.Scanner
	w.text = w.text[:0]
	for _, row := range w.rows {
		v := shownValue(in.get(row))
		if !canNest(&scan, &v) || len(w.text)+itemBytes(&v) > listedBytesMax {
			return unfit
		}
		w.text = appendItem(append(w.text, ','), &v)
	}
	w.text[0] = '[' // in place of the first comma
	w.text = append(w.text, ']')
	return JSONValue(w.text)
}

func (w *listWriter) addedTo(u usage) usage {
	buffers := int(unsafe.Sizeof(arenaSpan{}))*cap(w.rows) + cap(w.text)
	u.footprint = u.plus(footprint{buffers, buffers})
	return u
}
