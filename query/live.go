package query

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"unsafe"

	"ayder/internal/codec"
)

// A live table is the output of a pipeline whose outermost block is Live: a compacted topic with a row for each group,
// or for each group and window. Decision 0060 has the reasons.
//
// Each row is one cell of the block's aggregation. A message only marks its cell as changed. The row is made when the
// operator's driver asks for it, or when the cell closes.

// Updater is an Operator whose rows replace earlier ones with the same key. Their times are for its driver to choose.
type Updater interface {
	// Changed reports whether some row may differ from what was last given of it.
	Changed() bool
	// UpdateNext takes the one of those that has waited longest, and gives it, its tombstone or nothing. No rows may be
	// pending. It returns the work, as Metered does.
	UpdateNext(emit func(Row)) (work int)
}

// AsUpdater returns nil unless op writes a live table.
func AsUpdater(op Operator) Updater {
	if o, ok := op.(*treeOperator); ok && o.table != nil {
		return o
	}
	return nil
}

// liveRows is what an aggregation knows of the table that it writes. A nil one has no rows, and takes no memory.
type liveRows struct {
	rows    paged[liveRow] // by cell
	changes []change       // oldest first; the first is never outdated
	serial  uint64         // of the last change
	types   []keyType      // by expression of GROUP BY: see live_key.go
}

type liveRow struct {
	digest uint64 // of the row that the table has; 0: it has none
	serial uint64 // of its change; 0: none waits
	group  int32
}

// change is outdated if its cell has another serial.
type change struct {
	serial uint64
	cell   int32
}

// put begins the row of a new cell.
func (l *liveRows) put(c int32, row liveRow) {
	for l.rows.len <= c {
		l.rows.push(liveRow{})
	}
	*l.rows.at(c) = row
}

// touch notes that a cell has changed.
func (l *liveRows) touch(c int32) {
	if row := l.rows.at(c); row.serial == 0 {
		l.serial++
		row.serial, l.changes = l.serial, append(l.changes, change{l.serial, c})
	}
}

// settle notes that the table needs nothing more of a cell.
func (l *liveRows) settle(c int32) {
	l.rows.at(c).serial = 0
	for len(l.changes) > 0 && l.rows.at(l.changes[0].cell).serial != l.changes[0].serial {
		l.changes = l.changes[1:]
	}
	if len(l.changes) == 0 {
		l.changes = nil
	}
}

// restore gives a new cell what was known of its row. sortChanges must follow the last.
func (l *liveRows) restore(c int32, digest, serial uint64) {
	row := l.rows.at(c)
	row.digest, row.serial = digest, serial
	if serial != 0 {
		l.changes = append(l.changes, change{serial, c})
	}
}

func (l *liveRows) sortChanges() {
	slices.SortFunc(l.changes, func(a, b change) int { return cmp.Compare(a.serial, b.serial) })
}

func (l *liveRows) appendHead(b []byte) []byte {
	return append(binary.AppendUvarint(b, l.serial), l.types...)
}

func (l *liveRows) readHead(r *codec.Reader) {
	l.serial = r.Uvarint()
	copy(l.types, r.Bytes(uint64(len(l.types))))
}

func (l *liveRows) appendRow(b []byte, c int32) []byte {
	row := l.rows.at(c)
	return binary.AppendUvarint(binary.LittleEndian.AppendUint64(b, row.digest), row.serial)
}

func (l *liveRows) readRow(r *codec.Reader, c int32) {
	digest, serial := r.Uint64(), r.Uvarint()
	r.Require(serial <= l.serial)
	l.restore(c, digest, serial)
}

// savedBytes is what it adds to a saved state of so many cells, at most.
func (l *liveRows) savedBytes(cells int32) int {
	if l == nil {
		return 0
	}
	serial := uvarintBytes(l.serial)
	return serial + len(l.types) + int(cells)*(8+1) + len(l.changes)*(serial-1)
}

func (l *liveRows) footprint(cells int32) footprint {
	if l == nil {
		return footprint{}
	}
	changes := cap(l.changes) * int(unsafe.Sizeof(change{}))
	return l.rows.footprint(cells).plus(footprint{changes, changes})
}

// digestOf is never 0. No producer can choose two rows that have the same one, of which the second would be left out.
func digestOf(row []byte) uint64 {
	sum := sha256.Sum256(row)
	return max(binary.LittleEndian.Uint64(sum[:]), 1)
}

// neverMs is the gap of the groups that never expire. It ends after any watermark.
const neverMs = 2 * timeMsMax

// newPipelineAggregation takes an operator's own copy of a block. In a table, a group without a window is one session.
func newPipelineAggregation(p *Program) *aggregation {
	if p.Live && p.Window == nil {
		p.query.window.size = cmp.Or(p.ExpiryMs, neverMs)
	}
	a := newAggregation(p.query)
	a.continuous, a.sharesCells = true, !p.Live
	if p.Live {
		a.live = &liveRows{types: make([]keyType, len(p.Groups))}
	}
	return a
}

// cellsOfRow is the most that a row is added to. Only in a table do hopping windows share none.
func (p *Program) cellsOfRow() int {
	if w := &p.query.window; p.Live && w.advance > 0 {
		return int((w.size-1)/w.advance + 1)
	}
	return 1
}

// addToTotal adds values to the one cell of their group, which lasts until the expiry after atMs. If the group's time
// was up at passedMs, it begins anew: its row is replaced, and needs no tombstone.
func (a *aggregation) addToTotal(values []Value, atMs, passedMs int64) {
	clear(a.clones)
	a.arrivals++
	a.setKey(values)
	id := a.groupOf(a.key)
	g := a.groups.at(id)
	switch c := g.root; {
	case c == none:
		a.newCell(id, atMs, atMs)
	case g.end <= passedMs:
		digest := a.live.rows.at(c).digest
		a.dropCell(g, c)
		a.live.restore(a.newCell(id, atMs, atMs), digest, 0)
		a.scheduleAt(id, g.root)
	case atMs > a.cells.at(c).last:
		a.cells.setRange(a.cells.at(c), a.cells.at(c).first, atMs)
		a.scheduleAt(id, c)
	}
	a.accumulate(g.root, values)
}

// touchAll is for a new definition, whose columns and HAVING may differ.
func (a *aggregation) touchAll() {
	for id := a.groupAfter(none); id != none; id = a.groupAfter(id) {
		root := a.groups.at(id).root
		for c := a.cells.head(root); c != none; c = a.cells.after(root, c) {
			a.live.touch(c)
		}
	}
}

// lacksTotal reports whether the one row of a statement without GROUP BY is missing. It needs no message.
func (o *queryOperator) lacksTotal() bool {
	return len(o.q.groups) == 0 && o.q.window.size == neverMs && o.groups.cells.count == 0
}

// updated returns what the table needs to have the row of a cell, if anything. It is valid until the next row.
func (o *queryOperator) updated(c int32, exists bool) (row Row, needed bool) {
	a, r := o.groups, o.closed.row
	live := a.live.rows.at(c)
	g := *a.groups.at(live.group)
	g.start = a.cells.at(c).first
	g.end = o.q.window.endOf(g.start)
	a.ofRow = append(a.ofRow[:0], c)
	var digest uint64
	if exists && r.readGroup(a, &g, a.ofRow) {
		var err error
		o.row, err = r.appendRow(o.row[:0])
		row.JSON, row.TooLarge = o.row, err != nil
		digest = digestOf(o.row)
	}
	if digest == live.digest {
		return row, false
	}
	live.digest = digest
	o.key = a.live.appendKey(o.key[:0], r.Program, a.keys.get(g.key), g.start)
	row.Key, row.Tombstone = o.key, digest == 0
	row.SinceMs = g.start
	if r.Window != nil {
		row.SinceMs = o.rowOf(&g).SinceMs
	}
	return row, true
}

// closeLive is closeSelect for a table. The row of a window stays, and that of an expired group goes.
func (o *queryOperator) closeLive() {
	a, c := o.groups, o.closed
	if row, needed := o.updated(a.cellsOfNext()[0], c.row.Window != nil); needed {
		c.single[0].Row = row
		c.ready = c.single[:]
	}
	a.closeNext()
}

// Changed implements Updater.
func (o *treeOperator) Changed() bool {
	return o.table.groups.live.changes != nil || o.table.lacksTotal()
}

// UpdateNext implements Updater.
func (o *treeOperator) UpdateNext(emit func(Row)) (work int) {
	t := o.table
	a := t.groups
	t.worked = true
	if t.lacksTotal() {
		a.live.touch(a.newCell(a.groupOf(nil), 0, 0))
	}
	c := a.live.changes[0].cell
	row, needed := t.updated(c, true)
	a.live.settle(c)
	t.closed.row.counts.restartRanks()
	if needed {
		row.SinceMs = o.blocks[len(o.blocks)-1].inputsFrom(row.SinceMs, (*block).rowsNeed)
		emit(row)
	}
	return groupWork + t.closed.row.calc.work() + len(row.JSON)
}

// findTable is for a new operator whose outermost block is Live.
func (o *treeOperator) findTable(root *block) {
	if j, ok := root.op.(*selectJoinOperator); ok {
		o.table = j.rest
	} else {
		o.table = root.op.(*queryOperator)
	}
	if root.Window == nil {
		o.table.totalTimes = o.totalTimes
	}
}

// totalTimes are those of addToTotal. A group's time is the statement's, so no row is late for it. A row that time has
// made has only the watermark, which may have leapt far beyond it.
func (o *treeOperator) totalTimes() (atMs, passedMs int64) {
	if o.program.ExpiryMs == 0 {
		return 0, 0
	}
	return max(o.eventMs, o.watermark, -timeMsMax), min(o.eventMs, o.watermark)
}

// ofExpiry gives a table whose groups expire the statement's watermark, which follows the log's time unless some block
// has another.
func (t *timing) ofExpiry(root *Program) {
	if root.ExpiryMs == 0 || root.Join != nil {
		return
	}
	for _, p := range root.blocks() {
		for side, branches := range p.subqueries {
			if branches == nil && len(t.delays) == 0 {
				t.clocks[p.streams[side]] = t.newClock(p, side, logTime(0))
			}
		}
	}
	t.delays[root] = []delays{{nil}}
}
