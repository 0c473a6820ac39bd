package query

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

const (
	queryStateVersion = 1
	queryStatePending = 0x80 // added to the version: some cells are closed, and their rows are still to be given
)

// errState: what is to be restored was not written by this operator.
var errState = errors.New("the state is damaged or belongs to another query")

// queryOperator is a continuous query.
//
// Without measures, every match yields a row immediately. With measures, a window's row is emitted when the watermark
// (the latest event time seen, minus allowed_lateness_ms) reaches the window's end. Every message that decodes advances
// the watermark, even if the filter rejects it, so a rare match does not wait for the next one. A message whose windows
// are all closed is late, and is dropped and counted. An open session accepts any message that belongs to it, however
// old.
//
// Rows that close together are ordered by window end, window start and group. So tumbling and hopping windows yield
// their rows in the same order as a batch run.
type queryOperator struct {
	*evaluator
	groups  *aggregation // nil: nothing is measured
	started bool         // newest is a time
	newest  int64        // the latest event time
	counts  Counts
	row     []byte
	scan    jsonscan.Scanner

	firstSkipped Skip
	counted      FieldCounts
	stray        bool        // the message at hand does not move the watermark
	pending      []rank      // closed cells, in the order of their rows
	full         func() bool // may be nil
	openMax      int         // bytes of open windows
}

// Operator makes what runs the query for good. The error is a *RequestError: the query has no end to wait for.
func (q *Query) Operator() (Operator, error) {
	if len(q.measures) > 0 && q.window.none() {
		return nil, badQuery("window", "is required: a continuous query emits one result per window")
	}
	o := &queryOperator{evaluator: newEvaluator(q), openMax: OpenBytesMax}
	o.counted = newFieldCounts(q.fields, q.filter, q.measures)
	if len(q.measures) > 0 {
		o.groups = newAggregation(q)
		o.groups.closing, o.groups.textMax = new(closeHeap), rowBytesMax
	}
	return o, nil
}

// Renewed implements Operator.
func (o *queryOperator) Renewed() (Operator, error) {
	op, err := o.q.Operator()
	if err != nil {
		return nil, err
	}
	next := op.(*queryOperator)
	next.firstSkipped, next.counted = o.firstSkipped, o.counted
	next.full, next.openMax = o.full, o.openMax
	return next, next.Restore(o.AppendState(nil))
}

// LimitOpen replaces OpenBytesMax for op.
func LimitOpen(op Operator, bytes int) {
	if o, ok := op.(*queryOperator); ok {
		o.openMax = bytes
	}
}

// Counts implements Counted.
func (o *queryOperator) Counts() Counts { return o.counts }

// FirstSkipped implements Counted.
func (o *queryOperator) FirstSkipped() [2]Skip { return [2]Skip{o.firstSkipped} }

// Unusable implements Counted.
func (o *queryOperator) Unusable() [2]map[string]int { return [2]map[string]int{o.counted.unusable()} }

// Clock implements Windowed.
func (o *queryOperator) Clock(int) Clock {
	if o.q.window.tsField < 0 {
		return nil
	}
	e := newEvaluator(o.q)
	return func(m *Message) (int64, bool) {
		if e.decoder.Decode(m.Value, e.values) != nil {
			return 0, false
		}
		e.resolve(m)
		e.timeOf(m)
		return e.time.ms, e.timed
	}
}

// Latest implements Windowed.
func (o *queryOperator) Latest(int) (int64, bool) {
	return o.newest, o.started && o.newest > -timeMsMax
}

// Reach implements Windowed.
func (o *queryOperator) Reach(ms int64) int64 {
	w := &o.q.window
	if w.sessions() {
		return ms + w.lateness
	}
	nextEnd := w.lastStart(ms-w.size) + w.advance + w.size
	return nextEnd - 1 + w.lateness
}

// Rewind implements Windowed.
func (o *queryOperator) Rewind(_ int, ms int64) {
	o.newest, o.groups.horizon = ms, ms-o.q.window.lateness
}

// PushStray implements Windowed.
func (o *queryOperator) PushStray(source int, m *Message, emit func(Row)) error {
	if !o.started { // a state with cells must have a time
		o.started, o.newest = true, -timeMsMax
	}
	o.stray = true
	defer func() { o.stray = false }()
	return o.Push(source, m, emit)
}

// Push implements Operator.
func (o *queryOperator) Push(_ int, m *Message, emit func(Row)) error {
	o.counts.Scanned++
	what := o.evaluate(m)
	o.counted.note(o.values, what == matched)
	switch {
	case what == skipped:
		o.counts.Skipped++
		o.firstSkipped.note(m, o.why)
		return nil
	case what == unmatched:
		o.timeOf(m)
	case o.groups == nil:
		o.counts.Matched++
		return o.pass(m, emit)
	case o.groups.add(o.values, o.time.ms):
		o.counts.Late++
	default:
		o.counts.Matched++
	}
	if err := o.advance(emit); err != nil || o.groups == nil || o.groups.memory <= o.openMax {
		return err
	}
	return fmt.Errorf("state too large: %d group windows are open, using over %d bytes of memory",
		len(o.groups.cells)-len(o.groups.freeCells), o.openMax)
}

// pass gives a match out as it is.
func (o *queryOperator) pass(m *Message, emit func(Row)) error {
	o.row = o.appendRow(o.row[:0], rowBytesMax)
	if len(o.row) > rowBytesMax {
		return errRowTooLarge(m)
	}
	row := Row{TimeMs: m.TimeMs, JSON: o.row}
	if m.HasKey {
		row.Key = m.Key
	}
	if o.timed && o.time.ms >= 0 {
		row.TimeMs = uint64(o.time.ms)
	}
	emit(row)
	return nil
}

// advance moves the watermark by the message at hand, and closes what ends there.
func (o *queryOperator) advance(emit func(Row)) error {
	a := o.groups
	if a == nil || !o.timed || o.stray || (o.started && o.time.ms <= o.newest) {
		return nil
	}
	o.started, o.newest = true, o.time.ms
	o.findDue()
	return o.Flush(emit)
}

// findDue makes the cells pending that end at the watermark or before.
func (o *queryOperator) findDue() {
	a := o.groups
	a.horizon = o.newest - o.q.window.lateness
	if due := a.due(); due != nil {
		o.pending = a.sorted(due, true)
	}
}

// PauseWhen implements Flusher.
func (o *queryOperator) PauseWhen(full func() bool) { o.full = full }

// Pending implements Flusher.
func (o *queryOperator) Pending() bool { return len(o.pending) > 0 }

// Flush implements Flusher.
func (o *queryOperator) Flush(emit func(Row)) error {
	for ; o.Pending(); o.pending = o.pending[1:] {
		if o.full != nil && o.full() {
			return nil
		}
		if err := o.close(o.pending[0], emit); err != nil {
			return err
		}
	}
	o.pending = nil
	return nil
}

// close gives a cell out and forgets it.
func (o *queryOperator) close(r rank, emit func(Row)) (err error) {
	a := o.groups
	if o.row, err = a.appendAggregate(o.row[:0], r.cell); err != nil {
		return err
	}
	g := &a.groups[a.cells[r.cell].group]
	row := Row{TimeMs: uint64(max(r.end-1, 0)), JSON: o.row}
	if len(o.q.groups) > 0 {
		row.Key = o.q.appendKeyText(nil, g.key, true)
	}
	emit(row)
	if o.q.window.sessions() {
		i := slices.Index(g.sessions, r.cell)
		g.sessions = slices.Delete(g.sessions, i, i+1)
	}
	a.dropCell(r.cell)
	return nil
}

// AppendState implements Operator.
//
//	version u8 | fingerprint of the query u64 | started u8, newest zigzag | scanned, matched, skipped, late uvarint |
//	cells uvarint, each: length uvarint, key of the group | start zigzag | last − start uvarint |
//	  per measure: what it needs (measurestate.go)
//
// Cells are ordered by start, then key, so that equal states are equal bytes.
func (o *queryOperator) AppendState(b []byte) []byte {
	if o.counts == (Counts{}) {
		return b
	}
	b = append(b, queryStateVersion)
	if o.Pending() {
		b[len(b)-1] |= queryStatePending
	}
	b = binary.LittleEndian.AppendUint64(b, o.q.fingerprint())
	b = appendBool(b, o.started)
	b = binary.AppendVarint(b, o.newest)
	for _, n := range []uint64{o.counts.Scanned, o.counts.Matched, o.counts.Skipped, o.counts.Late} {
		b = binary.AppendUvarint(b, n)
	}
	if o.groups == nil {
		return binary.AppendUvarint(b, 0)
	}
	return o.groups.appendCells(b)
}

// appendCells encodes all cells.
func (a *aggregation) appendCells(b []byte) []byte {
	cells := a.live()
	slices.SortFunc(cells, func(c, d uint32) int {
		x, y := &a.cells[c], &a.cells[d]
		return cmp.Or(cmp.Compare(x.start, y.start), cmp.Compare(a.groups[x.group].key, a.groups[y.group].key))
	})
	b = binary.AppendUvarint(b, uint64(len(cells)))
	for _, c := range cells {
		at := &a.cells[c]
		key := a.groups[at.group].key
		b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
		b = binary.AppendVarint(b, at.start)
		b = binary.AppendUvarint(b, uint64(at.last-at.start))
		sums := a.sumsOf(c)
		for i := range sums {
			b = sums[i].appendState(b, a.q.measures[i].op)
		}
	}
	return b
}

// Restore implements Operator.
func (o *queryOperator) Restore(state []byte) error {
	if len(state) == 0 {
		return nil
	}
	r := codec.NewReader(state)
	version := r.Uint8()
	if version&^queryStatePending != queryStateVersion {
		return fmt.Errorf("%w: version %d", errState, version)
	}
	if r.Uint64() != o.q.fingerprint() {
		return fmt.Errorf("%w: fingerprint mismatch", errState)
	}
	o.started, o.newest = r.Bool(), r.Varint()
	for _, n := range []*uint64{&o.counts.Scanned, &o.counts.Matched, &o.counts.Skipped, &o.counts.Late} {
		*n = r.Uvarint()
	}
	if o.newest < -timeMsMax || o.newest > timeMsMax || o.counts == (Counts{}) {
		return errState
	}
	count := r.Uvarint()
	if count > 0 && (o.groups == nil || !o.started) {
		return errState
	}
	for ; count > 0 && !r.Failed(); count-- {
		o.restoreCell(&r)
	}
	if !r.Done() {
		return errState
	}
	if o.groups != nil && o.started {
		o.findDue()
	}
	if o.Pending() != (version&queryStatePending != 0) {
		return errState
	}
	return nil
}

// restoreCell reads one cell; what cannot be one makes r fail.
func (o *queryOperator) restoreCell(r *codec.Reader) {
	a := o.groups
	key := r.Prefixed()
	start := r.Varint()
	length := r.Uvarint()
	if r.Failed() || !o.checkKey(key) || start < -2*timeMsMax || start > timeMsMax || length > 2*timeMsMax {
		r.Fail()
		return
	}
	a.key = append(a.key[:0], key...)
	id := a.groupOf()
	c, ok := o.placeCell(id, start, start+int64(length))
	if !ok {
		r.Fail()
		return
	}
	sums := a.sumsOf(c)
	for i := range sums {
		sums[i].restore(r, &o.scan, o.q.measures[i].op)
		a.grow(len(sums[i].best.text))
	}
}

// placeCell makes a cell, if there can be one: aligned, not twice, sessions by rising start and a gap apart.
func (o *queryOperator) placeCell(id uint32, start, last int64) (c uint32, ok bool) {
	a, w := o.groups, &o.q.window
	g := &a.groups[id]
	if !w.sessions() {
		if _, twice := a.names[cellName{id, start}]; twice || last != start || start%w.advance != 0 {
			return 0, false
		}
		return a.cellOf(id, start), true
	}
	if n := len(g.sessions); (n > 0 && start-a.cells[g.sessions[n-1]].last < w.size) || last > timeMsMax {
		return 0, false
	}
	c = a.newCell(id, start)
	a.cells[c].last = last
	a.groups[id].sessions = append(a.groups[id].sessions, c)
	return c, true
}

// checkKey reports whether b is a group's key.
func (o *queryOperator) checkKey(b []byte) bool {
	r := codec.NewReader(b)
	var again []byte
	for range o.q.groups {
		v := readCheckedValue(&r, &o.scan)
		again = appendStoredKey(again, v)
	}
	return !r.Failed() && string(again) == string(b)
}
