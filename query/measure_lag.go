package query

// LagMax is the largest Back of an AggregateCall.
const LagMax = 100

// lags is lag: the value of the row that was added so many rows before the last one. Null values count as rows.
//
// Unlike other collectors it goes by the order in which it is given the rows. Of two cells that are merged, the rows
// of the second count as the later ones.
type lags struct{ keptRows }

func (s *lags) add(c int32, m *measure, values []Value, _ uint64) {
	s.row = appendColumn(s.row[:0], &values[m.place])
	list := s.lists.at(c)
	s.trim(list, m.back)
	s.push(list, s.row)
}

func (s *lags) merge(into, from int32, m *measure) {
	s.concat(into, from)
	s.trim(s.lists.at(into), m.back+1)
}

func (s *lags) result(cells []int32, m *measure) Value {
	back := m.back
	for i := len(cells) - 1; i >= 0; i-- {
		list := s.lists.at(cells[i])
		if back < list.count {
			id := list.head
			for range list.count - 1 - back {
				id = s.rows.at(id).next
			}
			return shownValue(s.text(id))
		}
		back -= list.count
	}
	return NullValue()
}
