package query

import (
	"bytes"
	"math"
	"slices"

	"ayder/internal/codec"
)

// group is a set of equal values of the group_by fields. It has at least one cell.
type group struct {
	key   arenaSpan // canonical encoding
	root  int32     // of its cells
	place int32     // in the heap, or none; in the queue, see queueLink
	shown int32     // bytes of its text in an aggregate; of batch runs only

	// Its window that closes first.
	start, end int64
}

// aggregation holds the groups of a run.
//
//	key --hash--> group --> a tree of cells, by time, with their measures    (cells.go)
//	closing: a heap of the groups, the one with the next row on top          (window_heap.go)
//
// A group's key is the canonical encoding of its values (key.go), built in a reused buffer, so that a message of a
// known group allocates nothing. A batch run keeps every cell until it ends. A pipeline closes windows as time passes.
type aggregation struct {
	q           *Query
	fromSQL     bool
	continuous  bool
	sharesCells bool   // overlapping windows do; otherwise each cell is of one window
	horizon     int64  // windows that end here or before are closed: the watermark. math.MinInt64: none
	arrivals    uint64 // messages that went into shared cells; with SQL, all

	groups  keyTable[group]
	plain   paged[arenaSpan]  // instead, if there is no window (batch_groups.go)
	index   groupIndex        // of plain
	pending *pendingRows      // may be nil
	recent  *recentGroups     // may be nil
	onAdd   func(group int32) // is told that of each row, in their order; may be nil
	keys    arena
	cells   cellStore
	closing paged[int32]

	sessions closedSessions
	live     *liveRows // nil unless it writes a live table

	queueHead, queueTail int32 // see next; the head is none if it is empty
	nextID               int32 // the group of the next row, or none

	window lastWindow // of the message at hand
	key    []byte     // of the group at hand
	// per measure: the long value at hand in memory of its own, shared by windows and by the measures of one field
	clones      []Value
	resultTexts [][]byte // per measure: the digits of its last result

	formerKey  []byte
	shownGroup []byte
	digits     []byte // of the decimal at hand
	canonical  canonicalizer
	near       []int32 // the cells that the closing window may have, in the order of their tree
	ofRow      []int32 // those that it has

	warmed       uint64 // keeps the compiler from dropping the loads of warmKeys and warmMeasures
	lastRestored int32  // the cell whose members Load reads next

	textMax   int // bytes of an aggregate, and of all of a batch run
	cellShown int // bytes of an aggregate without its group, about
	shown     int // bytes of all aggregates, about, without the values of min and max; of batch runs only
}

const (
	// What a group, a cell and a measure count towards a memory limit. These are not their sizes in memory, and must
	// not change: a step of a pipeline must be replayed as it ran.
	groupBytes = 128
	cellBytes  = 56
	sumBytes   = 96

	shownCellBytes   = len(`{},`)
	shownWindowBytes = len(`,"window_start_ms":1700000000000,"window_end_ms":1700000000000`)
	shownValueBytes  = 10 // of a number, about

	// bytes of text that a measure has in memory of its own, which is used again: most are names and times
	ownTextMax = 64
)

func newAggregation(q *Query) *aggregation {
	a := &aggregation{
		q: q, horizon: math.MinInt64, cellShown: shownCellBytes, queueHead: none, nextID: none,
		groups: newKeyTable[group](), clones: make([]Value, len(q.measures)),
		resultTexts: make([][]byte, len(q.measures)),
	}
	a.fromSQL = len(q.measures) > 0 && q.measures[0].fromSQL
	a.sharesCells = a.fromSQL // also in a batch run, whose sums are then rounded as a pipeline's are
	a.cells = newCellStore(q.measures, a.groups.hash(nil))
	if !q.window.none() {
		a.cellShown += shownWindowBytes
	}
	if q.window.none() && len(q.groups) == 1 {
		a.recent = new(recentGroups)
	}
	for i := range q.measures {
		a.cellShown += len(q.measures[i].label) + shownValueBytes
	}
	return a
}

// countedBytes is the memory that a pipeline's limits count. It is the same however the cells came about.
func (a *aggregation) countedBytes() int {
	return int(a.groups.count)*groupBytes + 2*a.keys.used +
		int(a.cells.count)*(cellBytes+len(a.q.measures)*sumBytes) + a.cells.textBytes + a.cells.collected().counted
}

// shownBytes is the size of a batch run's aggregates as JSON, about.
func (a *aggregation) shownBytes() int { return a.shown + 2*a.cells.textBytes }

func (a *aggregation) footprint() footprint {
	return a.groups.footprint().plus(a.keys.footprint()).plus(a.cells.footprint()).
		plus(a.closing.footprint(a.closing.len)).plus(a.live.footprint(a.cells.count))
}

// spread bounds the range of a cell: its last window starts less than so many milliseconds after its first.
func (a *aggregation) spread() int64 {
	if w := &a.q.window; a.sharesCells && !w.none() && w.calendar == nil {
		return w.size
	}
	return 1
}

// add takes a message's values. It is late if one of its windows is closed, and then goes only into the others.
func (a *aggregation) add(values []Value, ts int64) (late bool) {
	if !a.sharesCells {
		clear(a.clones)
	}
	if a.fromSQL {
		a.arrivals++
	}
	if a.q.window.none() {
		a.accumulate(a.onlyCell(values), values)
		return false
	}
	a.setKey(values)
	if a.q.window.sessions() {
		return a.addToSession(values, ts)
	}
	return a.addToWindows(values, ts)
}

func (a *aggregation) setKey(values []Value) {
	key := a.key[:0]
	for i := range a.q.groups {
		key = a.canonical.appendKey(key, &values[a.q.groups[i].place])
	}
	a.key = key
}

// addToWindows adds values to the open tumbling or hopping windows that cover ts.
func (a *aggregation) addToWindows(values []Value, ts int64) (late bool) {
	w := &a.q.window
	a.window.moveTo(w, ts)
	last, end := a.window.start, a.window.end
	if end <= ts { // between windows that are shorter than their advance
		return false
	}
	if end <= a.horizon {
		return true
	}
	first := last
	if w.size > w.advance {
		first = w.firstStart(ts)
		if late = first+w.size <= a.horizon; late {
			first = w.firstStart(a.horizon)
		}
		if a.sharesCells && !a.fromSQL {
			a.arrivals++
		}
	}
	former, own := a.formerGroup(values), none
	if a.sharesCells && former == none {
		a.accumulate(a.cellOf(a.groupOf(a.key), first, last), values)
		return late
	}
	for start := first; start <= last; start += w.advance {
		id := former
		if former == none || !a.hasWindow(former, start) {
			if own == none {
				own = a.groupOf(a.key)
			}
			id = own
		}
		a.accumulate(a.cellOf(id, start, start), values)
	}
	return late
}

// formerGroup is the group that an earlier version made for these values under another key (see appendFormerKey), or
// none. Its open windows go on taking their messages, so that an upgrade does not split them.
func (a *aggregation) formerGroup(values []Value) int32 {
	if !a.continuous || a.fromSQL ||
		!slices.ContainsFunc(a.q.groups, func(g named) bool { return values[g.place].hasFormerKey() }) {
		return none
	}
	a.formerKey = a.formerKey[:0]
	for i := range a.q.groups {
		a.formerKey = appendFormerKey(a.formerKey, values[a.q.groups[i].place])
	}
	if bytes.Equal(a.formerKey, a.key) {
		return none
	}
	return a.find(a.groups.hash(a.formerKey), a.formerKey)
}

// hasWindow reports whether a group has messages in the window that starts there.
func (a *aggregation) hasWindow(id int32, start int64) bool {
	s, root := &a.cells, a.groups.at(id).root
	for c := s.from(root, start); c != none && s.at(c).last < start+a.spread(); c = s.after(root, c) {
		if s.at(c).first <= start {
			return true
		}
	}
	return false
}

func (a *aggregation) find(hash uint32, key []byte) int32 {
	return a.groups.find(hash, func(g *group) bool { return bytes.Equal(a.keys.get(g.key), key) })
}

// groupOf is find, and makes the group if need be; it must be given a cell at once.
func (a *aggregation) groupOf(key []byte) int32 {
	hash := a.groups.hash(key)
	if id := a.find(hash, key); id != none {
		return id
	}
	if a.keys.isFragmented() {
		for id := a.groupAfter(none); id != none; id = a.groupAfter(id) {
			a.keys.move(&a.groups.at(id).key)
		}
	}
	return a.groups.add(hash, group{key: a.keys.keep(key), root: none, place: none, shown: a.groupShown(key)})
}

// groupShown is the size of a group's text in an aggregate of the JSON form's batch run, and 0 in any other run.
func (a *aggregation) groupShown(key []byte) int32 {
	if a.continuous || a.fromSQL {
		return 0
	}
	a.shownGroup = a.q.appendGroup(a.shownGroup[:0], key)
	return int32(min(len(a.shownGroup), math.MaxInt32))
}

// cellOf is the cell of a group for that range of windows.
func (a *aggregation) cellOf(id int32, first, last int64) int32 {
	if c := a.findCell(id, first, last); c != none {
		return c
	}
	return a.newCell(id, first, last)
}

func (a *aggregation) findCell(id int32, first, last int64) int32 {
	c := a.groups.at(id).root
	for c != none {
		at := a.cells.at(c)
		if at.first == first && at.last == last {
			break
		}
		c = at.child[at.side(first, last)]
	}
	return c
}

func (a *aggregation) newCell(id int32, first, last int64) int32 {
	g := a.groups.at(id)
	c := a.cells.insert(&g.root, first, last)
	a.shown += a.cellShown + int(g.shown)
	if a.live != nil {
		a.live.put(c, liveRow{group: id})
	}
	if a.continuous && (g.place == none || first < g.start) {
		a.scheduleAt(id, c)
	}
	return c
}

func (a *aggregation) dropCell(g *group, c int32) {
	a.cells.remove(&g.root, c)
	a.shown -= a.cellShown + int(g.shown)
	if a.live != nil {
		a.live.settle(c)
	}
}

// accumulate adds values to a cell. What that adds to a saved state is counted only where one is saved.
func (a *aggregation) accumulate(c int32, values []Value) {
	if a.live != nil {
		a.live.touch(c)
	} else if a.onAdd != nil {
		a.onAdd(c)
	}
	s := &a.cells
	for i := range s.columns {
		m, col := &a.q.measures[i], &s.columns[i]
		switch col.op {
		case measureCount:
			if m.place >= 0 && values[m.place].kind <= Null {
				continue
			}
			n := col.counts.at(c)
			*n++
			if *n%0x80 == 0 {
				s.savedBytes += uvarintBytes(*n) - uvarintBytes(*n-1)
			}
		case measureSum, measureAvg:
			v, t := &values[m.place], col.tallies.at(c)
			switch {
			case !v.summable():
			case a.continuous:
				s.savedBytes -= t.savedBytes()
				t.add(v)
				s.savedBytes += t.savedBytes()
			default:
				t.add(v)
			}
		case measureMin, measureMax:
			v, e := &values[m.place], col.extremes.at(c)
			if m.onMisrank != nil {
				m.checkRank(v, &e.best)
			}
			if v.kind > Null && e.improves(m, v) {
				s.setExtreme(e, extreme{a.keep(*v, e.best.text, i), a.arrivals})
			}
		default:
			col.collector.add(c, m, values, a.arrivals)
		}
	}
}

// keep returns v in memory that the next message does not change. own is the text of the value that it replaces.
func (a *aggregation) keep(v Value, own []byte, measure int) Value {
	if !a.fromSQL { // there, arithmetic on the result must stay exact
		v = v.simplest()
	}
	v = v.asStored(&a.digits)
	if len(v.text) <= ownTextMax || a.sharesCells { // each measure counts its text, and has its own after a restart
		return v.copiedInto(own)
	}
	clone := &a.clones[a.q.measures[measure].first]
	if clone.kind == Missing {
		*clone = v.clone()
	}
	return *clone
}

// addToSession adds values to the session that they belong to, which may thereby become one with the next.
func (a *aggregation) addToSession(values []Value, ts int64) (late bool) {
	s, gap := &a.cells, a.q.window.size
	id := a.formerGroup(values)
	c := a.sessionAfter(id, ts)
	if c == none {
		id = a.find(a.groups.hash(a.key), a.key)
		c = a.sessionAfter(id, ts)
	}
	begins := c == none || s.at(c).first-ts >= gap
	if (begins && ts+gap <= a.horizon) || a.missesSession(c, ts) {
		return true
	}
	a.sessions.earliestMs = min(a.sessions.earliestMs, ts)
	if begins {
		if id == none {
			id = a.groupOf(a.key)
		}
		a.accumulate(a.newCell(id, ts, ts), values)
		return false
	}
	g, at := a.groups.at(id), s.at(c)
	closesFirst, last := at.first == g.start, max(at.last, ts)
	if next := s.after(g.root, c); next != none && s.at(next).first-ts < gap {
		last = s.at(next).last
		a.mergeCells(g, c, next)
	}
	s.setRange(at, min(at.first, ts), last)
	a.accumulate(c, values)
	if a.continuous && closesFirst {
		a.scheduleAt(id, c)
	}
	return false
}

// sessionAfter returns the first session of a group that ends after ts. Either may be none.
func (a *aggregation) sessionAfter(id int32, ts int64) int32 {
	if id == none {
		return none
	}
	return a.cells.from(a.groups.at(id).root, ts-a.q.window.size+1)
}

// mergeCells adds the measures of one cell to another, and drops it.
func (a *aggregation) mergeCells(g *group, into, from int32) {
	for i := range a.q.measures {
		if col := a.cells.columns[i].collector; col != nil {
			col.merge(into, from, &a.q.measures[i])
			continue
		}
		sum := a.merged([]int32{into, from}, i)
		a.cells.store(into, i, &sum)
	}
	a.dropCell(g, from)
}

// merged is a measure over some cells.
func (a *aggregation) merged(cells []int32, measure int) (sum accumulator) {
	a.cells.load(cells[0], measure, &sum)
	var more accumulator
	for _, c := range cells[1:] {
		a.cells.load(c, measure, &more)
		sum.merge(&a.q.measures[measure], &more)
	}
	return sum
}

// result is the value of a measure over the cells of a row. It is valid until that measure's next result, or until the
// cells change. fits is false where it is null because it is too large.
func (a *aggregation) result(cells []int32, measure int) (v Value, fits bool) {
	if col := a.cells.columns[measure].collector; col != nil {
		v = col.result(cells, &a.q.measures[measure])
		return v, v.kind != Missing
	}
	if col := &a.cells.columns[measure]; col.op == measureCount {
		var n uint64
		for _, c := range cells {
			n += *col.counts.at(c)
		}
		return UintValue(n), true
	}
	sum := a.merged(cells, measure)
	return sum.result(a.q.measures[measure].op, &a.resultTexts[measure])
}

// emptied returns an aggregation that is like a, but has no groups.
func (a *aggregation) emptied() *aggregation {
	b := newAggregation(a.q)
	b.continuous = a.continuous
	b.sharesCells = a.sharesCells
	b.textMax = a.textMax
	b.horizon, b.arrivals = a.horizon, a.arrivals
	b.sessions = a.sessions
	if l := a.live; l != nil {
		b.live = &liveRows{serial: l.serial, types: l.types}
	}
	return b
}

// shrunk returns a without its buffers, or a copy if closed windows have left most of its memory unused.
func (a *aggregation) shrunk() *aggregation {
	if !a.footprint().isSparse() {
		a.key = nil
		a.formerKey = nil
		a.digits = nil
		a.canonical = canonicalizer{}
		a.near, a.ofRow = nil, nil
		clear(a.clones)
		for _, col := range a.cells.collectors {
			col.shrink()
		}
		return a
	}
	b := a.emptied()
	var sum accumulator
	for from := a.groupAfter(none); from != none; from = a.groupAfter(from) {
		g := a.groups.at(from)
		id := b.groupOf(a.keys.get(g.key))
		for c := a.cells.head(g.root); c != none; c = a.cells.after(g.root, c) {
			to := b.newCell(id, a.cells.at(c).first, a.cells.at(c).last)
			for i := range a.q.measures {
				a.cells.load(c, i, &sum)
				b.cells.store(to, i, &sum)
			}
			for i, col := range b.cells.collectors {
				col.take(to, a.cells.collectors[i], c)
			}
			if a.live != nil {
				b.live.restore(to, a.live.rows.at(c).digest, a.live.rows.at(c).serial)
			}
		}
	}
	if b.live != nil {
		b.live.sortChanges()
	}
	return b
}

// groupValues takes a group's key apart.
func (q *Query) groupValues(key []byte) []Value {
	r := codec.NewReader(key)
	values := make([]Value, len(q.groups))
	for i := range values {
		values[i] = readValue(&r)
	}
	return values
}
