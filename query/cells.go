package query

import "math"

// cell holds the measures of those messages of a group that belong to the same windows.
//
// A message of a hopping window belongs to a range of windows, so it updates one cell, and a window's row merges all
// cells whose range includes it. When a window closes, the ranges move past it. So a late message, or a watermark that
// is taken back, brings nothing into a window that was not meant for it.
//
// Sums of floats are compensated, so the order of additions matters only where a sum needs over 100 bits, or mixes
// floats with exact fractions. There, a merged sum may be rounded differently from that of a batch run.
type cell struct {
	// The starts of its first open window and of its last. Of a session, the times of its first and last message.
	first, last int64
	child       [2]int32 // in its group's tree; or the next of the free ones
}

// cellStore holds cells and their measures, linked by index.
//
// The cells of a group are a treap, ordered by last and then first. Most groups have one cell, and a root costs them
// four bytes; but one group may have a million, which come in any order.
type cellStore struct {
	cells      paged[cell]
	columns    []column    // by measure
	collectors []collector // of those columns that have one
	free       int32
	count      int32
	treeSeed   uint32

	textBytes  int // of the values that min and max have kept
	textHeld   int // their capacity
	savedBytes int // of the cells in a saved state, at most, beyond emptySavedBytes
}

// column holds one measure of all cells. It stores only the part of an accumulator that the measure needs.
type column struct {
	op        measureOp
	counts    paged[uint64]
	tallies   paged[tally]
	extremes  paged[extreme]
	collector collector // if an accumulator cannot hold the measure
}

func newCellStore(measures []measure, treeSeed uint32) cellStore {
	s := cellStore{columns: make([]column, len(measures)), free: none, treeSeed: treeSeed}
	for i := range measures {
		col := &s.columns[i]
		col.op = measures[i].op
		if col.collector = newCollector(col.op); col.collector != nil {
			s.collectors = append(s.collectors, col.collector)
		}
	}
	return s
}

func (s *cellStore) at(c int32) *cell { return s.cells.at(c) }

// load sets the part of sum that a measure uses. Its text stays the cell's.
func (s *cellStore) load(c int32, measure int, sum *accumulator) {
	switch col := &s.columns[measure]; col.op {
	case measureCount:
		sum.count = *col.counts.at(c)
	case measureSum, measureAvg:
		sum.tally = *col.tallies.at(c)
	case measureMin, measureMax:
		sum.extreme = *col.extremes.at(c)
	}
}

// store is the reverse of load.
func (s *cellStore) store(c int32, measure int, sum *accumulator) {
	switch col := &s.columns[measure]; col.op {
	case measureCount:
		at := col.counts.at(c)
		s.savedBytes += uvarintBytes(sum.count) - uvarintBytes(*at)
		*at = sum.count
	case measureSum, measureAvg:
		at := col.tallies.at(c)
		s.savedBytes += sum.tally.savedBytes() - at.savedBytes()
		*at = sum.tally
	case measureMin, measureMax:
		s.setExtreme(col.extremes.at(c), sum.extreme)
	}
}

func (s *cellStore) setExtreme(at *extreme, to extreme) {
	s.savedBytes += to.savedBytes() - at.savedBytes()
	s.textBytes += len(to.best.text) - len(at.best.text)
	s.textHeld += cap(to.best.text) - cap(at.best.text)
	*at = to
}

// emptySavedBytes is what the measures of a cell without messages take in a saved state.
func (s *cellStore) emptySavedBytes() (n int) {
	for i := range s.columns {
		switch s.columns[i].op {
		case measureCount:
			n += uvarintBytes(0)
		case measureSum, measureAvg:
			n += new(tally).savedBytes()
		case measureMin, measureMax:
			n += new(extreme).savedBytes()
		}
	}
	return n
}

// allocate returns a cell whose measures have seen nothing.
func (s *cellStore) allocate() int32 {
	s.count++
	if c := s.free; c != none {
		s.free = s.at(c).child[before]
		return c
	}
	s.growColumns()
	return s.cells.push(cell{})
}

// growColumns adds measures that have seen nothing.
func (s *cellStore) growColumns() {
	for i := range s.columns {
		switch col := &s.columns[i]; col.op {
		case measureCount:
			col.counts.push(0)
		case measureSum, measureAvg:
			col.tallies.push(tally{})
		case measureMin, measureMax:
			col.extremes.push(extreme{})
		default:
			col.collector.grow()
		}
	}
}

// side is the child of c under which a cell with that range is.
func (c *cell) side(first, last int64) int {
	if last < c.last || (last == c.last && first <= c.first) {
		return before
	}
	return behind
}

func (s *cellStore) isAbove(c, d int32) bool {
	return treapRank(c, s.treeSeed) > treapRank(d, s.treeSeed)
}

// insert adds an empty cell to a tree that has none with that range.
func (s *cellStore) insert(root *int32, first, last int64) int32 {
	c := s.allocate()
	place := root
	for *place != none && s.isAbove(*place, c) {
		above := s.at(*place)
		place = &above.child[above.side(first, last)]
	}
	rest, at := *place, s.at(c)
	*place = c
	at.first = first
	at.last = last
	s.savedBytes += at.savedBytes()
	ends := [2]*int32{&at.child[before], &at.child[behind]}
	for rest != none { // what was in its place is split into its two children
		below := s.at(rest)
		side := below.side(first, last)
		*ends[1-side] = rest
		ends[1-side], rest = &below.child[side], below.child[side]
	}
	*ends[before], *ends[behind] = none, none
	return c
}

// setRange changes the range of a cell, which must keep its place in its tree.
func (s *cellStore) setRange(at *cell, first, last int64) {
	s.savedBytes -= at.savedBytes()
	at.first, at.last = first, last
	s.savedBytes += at.savedBytes()
}

func (c *cell) savedBytes() int { return varintBytes(c.first) + uvarintBytes(uint64(c.last-c.first)) }

// remove takes a cell out of its tree, and frees it.
func (s *cellStore) remove(root *int32, c int32) {
	at, place := s.at(c), root
	for *place != c {
		above := s.at(*place)
		place = &above.child[above.side(at.first, at.last)]
	}
	parts := at.child
	for parts[before] != none && parts[behind] != none { // its two children are merged into its place
		side := before
		if s.isAbove(parts[behind], parts[before]) {
			side = behind
		}
		*place = parts[side]
		place = &s.at(parts[side]).child[1-side]
		parts[side] = *place
	}
	*place = max(parts[before], parts[behind]) // one of them is none
	s.clear(c)
	s.savedBytes -= at.savedBytes()
	at.child[before], s.free = s.free, c
	s.count--
}

// clear makes the measures of a cell such that they have seen nothing.
func (s *cellStore) clear(c int32) {
	var empty accumulator
	for i := range s.columns {
		s.store(c, i, &empty)
	}
	for _, col := range s.collectors {
		col.clear(c)
	}
}

// seek returns the first cell of a tree that is not before that range, or none.
func (s *cellStore) seek(root int32, first, last int64) int32 {
	found := none
	for c := root; c != none; {
		at := s.at(c)
		side := at.side(first, last)
		if side == before {
			found = c
		}
		c = at.child[side]
	}
	return found
}

// from returns the first cell of a tree whose last is not before ms, or none.
func (s *cellStore) from(root int32, ms int64) int32 { return s.seek(root, math.MinInt64, ms) }

// head returns the first cell of a tree, or none.
func (s *cellStore) head(root int32) int32 { return s.from(root, math.MinInt64) }

// after returns the next cell of a tree, or none.
func (s *cellStore) after(root, c int32) int32 { return s.seek(root, s.at(c).first+1, s.at(c).last) }

// appendUntil appends, in order, the cells of a tree whose last is before ms.
func (s *cellStore) appendUntil(list []int32, root int32, ms int64) []int32 {
	for c := root; c != none; {
		at := s.at(c)
		list = s.appendUntil(list, at.child[before], ms)
		if at.last >= ms {
			break
		}
		list, c = append(list, c), at.child[behind]
	}
	return list
}

// collected is what all collectors take.
func (s *cellStore) collected() (all usage) {
	for _, col := range s.collectors {
		u := col.usage(s.count)
		all = usage{all.plus(u.footprint), all.counted + u.counted, all.saved + u.saved}
	}
	return all
}

func (s *cellStore) footprint() footprint {
	f := s.cells.footprint(s.count).plus(footprint{s.textHeld, s.textHeld}).plus(s.collected().footprint)
	for i := range s.columns {
		switch col := &s.columns[i]; col.op {
		case measureCount:
			f = f.plus(col.counts.footprint(s.count))
		case measureSum, measureAvg:
			f = f.plus(col.tallies.footprint(s.count))
		case measureMin, measureMax:
			f = f.plus(col.extremes.footprint(s.count))
		}
	}
	return f
}
