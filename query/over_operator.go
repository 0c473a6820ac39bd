package query

import (
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"fmt"
	"slices"
	"unsafe"

	"ayder/internal/codec"
)

// overOperator is a block with an Over in a pipeline. Only a treeOperator runs it.
//
// A row waits until the watermark has reached its time, so the rows of a partition are taken in their order. One that
// comes behind the watermark is taken at once. It is late only if its partition has had a later row, because the
// results of that one were wrong then.
type overOperator struct {
	*running
	seen      *seenKeys  // in place of the groups if it is FirstOnly, and otherwise nil
	byArrival bool       // it is that, and its ORDER BY is not the statement's event time, so no row waits
	holds     bool       // a row waits until the watermark has passed it, since others of that time matter to it
	hand      *rowAtHand // the tree's

	order   []func() *Value
	compare func(a, b []Value) int // by that
	timeUse *use

	rows  []rankedRow // that are next. TimeMs, Key and SinceMs are passed on
	peers int         // of those, how many are left of the present peers

	waiting      waitingRows
	waitingBytes int
	arrivals     uint64
	single       [1]rankedRow

	unloadedRows uint64
	loaded       uint8 // parts of a save
}

type waitingRow struct {
	Row
	at      instant
	arrival uint64
}

// waitingRows is a heap.
type waitingRows []*waitingRow

func (h waitingRows) Len() int      { return len(h) }
func (h waitingRows) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *waitingRows) Push(row any) { *h = append(*h, row.(*waitingRow)) }

func (h waitingRows) Less(i, j int) bool {
	return cmp.Or(h[i].at.compare(h[j].at), cmp.Compare(h[i].arrival, h[j].arrival)) < 0
}

func (h *waitingRows) Pop() any {
	last := (*h)[len(*h)-1]
	*h = slices.Delete(*h, len(*h)-1, len(*h))
	return last
}

// waitingRowBytes is what a row that waits takes besides its texts, in memory and at most in a save.
const waitingRowBytes = int(unsafe.Sizeof(waitingRow{})) + 32

func (w *waitingRow) size() int { return waitingRowBytes + len(w.Key) + len(w.JSON) }

func newOverOperator(p *Program, byArrival bool, hand *rowAtHand) *overOperator {
	o := &overOperator{running: newRunning(p, true), byArrival: byArrival, hand: hand}
	o.holds = o.hasPeers() || len(o.OrderBy) > 1
	o.compare = (&ranking{rankRules: o.sql.rankRules()}).compare
	o.started, o.newest = true, -timeMsMax // a state with cells must have a time
	o.queryOperator.Upgrade()
	o.sql.counts.countMisranksByGroup(o.sql.Program)
	if o.FirstOnly {
		o.seen = newSeenKeys(o.ExpiryMs)
	}
	o.compileOrder()
	return o
}

func (o *overOperator) compileOrder() {
	o.order = nil
	for _, key := range o.OrderBy {
		o.order = append(o.order, o.sql.calc.value(key.Expr))
	}
	o.timeUse = o.sql.counts.useOf(o.OrderBy[0].Expr, 't')
}

// isDue reports whether the rows of a time need not wait any longer.
func (o *overOperator) isDue(ms int64) bool { return o.dueMs(ms) <= o.groups.horizon }

func (o *overOperator) dueMs(ms int64) int64 {
	if o.holds {
		return ms + 1
	}
	return ms
}

// PushStray implements Windowed.
func (o *overOperator) PushStray(_ int, m *Message, emit func(Row)) error {
	o.dropped, o.worked = drop{}, true
	row := Row{TimeMs: m.TimeMs, JSON: m.Value, SinceMs: o.hand.sinceMs}
	if m.HasKey {
		row.Key = m.Key
	}
	o.load(m.Value)
	at, timed := instant{ms: o.hand.eventMs}, true
	if !o.byArrival {
		v := o.order[0]()
		at, timed = o.q.rules.eventTime(v, false)
		o.timeUse.noteTime(o.OrderBy[0].Expr, v, timed)
		if !timed {
			o.dropped.why = whyNoTimeIn(o.OrderBy[0].Expr, v)
			return nil
		}
	}
	if !o.byArrival && !o.isDue(at.ms) {
		o.arrivals++
		row.Key, row.JSON = bytes.Clone(row.Key), bytes.Clone(row.JSON)
		o.wait(&waitingRow{row, at, o.arrivals})
		return nil
	}
	o.at = at
	if o.dropped.late = o.seen == nil && o.isLate(); !o.dropped.late {
		o.single[0].Row = row
		o.rows = o.single[:]
		o.giveNext(emit)
	}
	return nil
}

func (o *overOperator) wait(w *waitingRow) {
	heap.Push(&o.waiting, w)
	o.waitingBytes += w.size()
}

// isLate is for the row at hand, which is due.
func (o *overOperator) isLate() bool {
	c := o.findCell()
	if (c == none && o.at.ms+o.ExpiryMs <= o.groups.horizon) || o.groups.missesSession(c, o.at.ms) {
		return true
	}
	if c == none {
		return false
	}
	latest, _ := o.groups.result([]int32{c}, len(o.Calls))
	order := cmp.Compare(o.at.asMicroseconds().Int(), latest.Int())
	return order < 0 || (order == 0 && o.holds)
}

func (o *overOperator) giveNext(emit func(Row)) {
	if o.seen == nil {
		emit(o.next())
		o.sql.pairsWork += o.work()
		return
	}
	row := o.rows[0].Row
	o.rows[0], o.rows = rankedRow{}, o.rows[1:]
	o.load(row.JSON)
	o.groups.setKey(o.values)
	if o.seen.add(o.groups.key, max(o.at.ms, o.groups.horizon)) {
		o.out = appendValue(append(o.out[:0], row.JSON...), IntValue(1))
		row.JSON = o.out
		emit(row)
	}
}

// next takes the first of rows, and returns it with its results. That is valid until the next call.
func (o *overOperator) next() Row {
	if o.peers == 0 {
		o.takePeers()
	}
	row := o.rows[0].Row
	o.rows[0], o.rows = rankedRow{}, o.rows[1:]
	o.peers--
	o.out = o.appendResults(append(o.out[:0], row.JSON...), row.JSON)
	row.JSON, row.TooLarge = o.out, len(o.out) > rowBytesMax
	return row
}

func (o *overOperator) takePeers() {
	o.peers = 1
	if !o.hasPeers() {
		return
	}
	for o.peers < len(o.rows) && o.compare(o.rows[0].keys, o.rows[o.peers].keys) == 0 {
		o.peers++
	}
	o.beginPeers()
	for i := 0; o.Peers && i < o.peers; i++ {
		o.add(o.rows[i].JSON)
	}
}

// Advance implements Windowed. Partitions expire only after the rows that are due, which may still belong to them.
func (o *overOperator) Advance(_ int, ms int64, emit func(Row)) error {
	for len(o.rows) > 0 || (len(o.waiting) > 0 && o.dueMs(o.waiting[0].at.ms) <= ms) {
		if len(o.rows) == 0 {
			o.takeEarliest()
		}
		if o.full() {
			return nil
		}
		o.giveNext(emit)
	}
	a := o.groups
	a.horizon = max(a.horizon, ms)
	if o.seen != nil {
		o.seen.forget(a.horizon)
	}
	for o.due() {
		a.cellsOfNext()
		a.closeNext()
		o.worked = true
	}
	a.sessions.forget(a.horizon - o.ExpiryMs)
	return nil
}

// takeEarliest makes the waiting rows of the earliest time the next, in their order.
func (o *overOperator) takeEarliest() {
	o.at, o.worked = o.waiting[0].at, true
	o.rows = o.single[:0]
	for len(o.waiting) > 0 && o.waiting[0].at == o.at {
		w := heap.Pop(&o.waiting).(*waitingRow)
		o.waitingBytes -= w.size()
		row := rankedRow{Row: w.Row}
		if o.holds {
			o.load(w.JSON)
			for _, key := range o.order {
				row.keys = append(row.keys, *key())
			}
		}
		o.rows = append(o.rows, row)
	}
	if len(o.order) > 1 {
		slices.SortStableFunc(o.rows, func(a, b rankedRow) int { return o.compare(a.keys, b.keys) })
	}
}

// NextDue implements Windowed.
func (o *overOperator) NextDue(int) (int64, bool) {
	switch {
	case len(o.rows) > 0:
		return o.dueMs(o.at.ms), true
	case len(o.waiting) > 0:
		return o.dueMs(o.waiting[0].at.ms), true
	}
	return 0, false
}

// Rewind implements Windowed.
func (o *overOperator) Rewind(_ int, ms int64) {
	o.queryOperator.Rewind(0, ms)
	if o.seen != nil {
		o.seen.sweptMs = min(o.seen.sweptMs, ms)
	}
}

// Reach implements Windowed.
func (o *overOperator) Reach(ms int64) int64 { return ms }

// rowTimes takes those of the rows that it has yet to get, and how far its watermark is behind the statement's. The
// rows that wait for that can be so much older, except in the time that they wait by.
func (o *overOperator) rowTimes(in RowTimes, behindMs int64) RowTimes {
	if _, waits := o.NextDue(0); !waits || behindMs <= 0 {
		return in
	}
	own, _ := timeName(o.OrderBy[0].Expr)
	out := RowTimes{map[string]int64{}, in.OtherMs - behindMs}
	for name, ms := range in.Of {
		if name != own {
			ms -= behindMs
		}
		out.Of[name] = ms
	}
	return out
}

// NeedsFrom implements Windowed. A partition that never rests has all its rows in its results.
func (o *overOperator) NeedsFrom(watermarkMs int64) (int64, bool) {
	if o.seen == nil {
		return -timeMsMax, true
	}
	return watermarkMs - o.ExpiryMs, true
}

// Timing implements Windowed.
func (o *overOperator) Timing() string {
	if o.byArrival {
		return ""
	}
	return fmt.Sprint("over ", o.holds, o.OrderBy[0].Expr.Canonical())
}

// meaning has all columns, since the rows that wait have them.
func (o *overOperator) meaning() meaning {
	order := fmt.Sprint(o.Peers, o.FirstOnly, o.byArrival)
	for _, key := range o.OrderBy {
		order += fmt.Sprint(key.Expr.Canonical(), key.Descending, key.NullsFirst)
	}
	for _, call := range o.Calls {
		order += call.Name
	}
	windows := o.q.meaning()
	return meaning{
		{"whether it has OVER", "over"},
		{"the order or the frame of OVER", order},
		{"state_expiry", fmt.Sprint(o.ExpiryMs)},
		{"PARTITION BY, or the functions with OVER", fmt.Sprint(windows.fingerprint())},
		{"the columns of the rows that have OVER", fmt.Sprint(o.sql.From[0].columnNames())},
	}
}

// CanAdopt implements Operator.
func (o *overOperator) CanAdopt(old Operator) error { return o.meaning().differsFrom(meaningOf(old)) }

// Adopt implements Operator.
func (o *overOperator) Adopt(old Operator) {
	from := old.(*overOperator)
	o.queryOperator.Adopt(from.queryOperator)
	o.seen, o.arrivals = from.seen, from.arrivals
	o.waiting, o.waitingBytes = from.waiting, from.waitingBytes
}

// Save implements Operator: the pieces of the rows that wait, of the groups, and of the keys that it has seen.
func (o *overOperator) Save() func([]byte, int) ([]byte, bool) {
	parts := []saver{o.saveWaiting(), o.queryOperator.Save()}
	if o.seen != nil {
		parts = append(parts, o.seen.save())
	}
	return inTurn(parts)
}

func (o *overOperator) saveWaiting() saver {
	rest, begun := o.waiting, false
	return func(b []byte, bytes int) ([]byte, bool) {
		from := len(b)
		if !begun {
			b, begun = binary.AppendUvarint(binary.AppendUvarint(b, o.arrivals), uint64(len(rest))), true
		}
		for ; len(rest) > 0 && len(b)-from < max(bytes, 1); rest = rest[1:] {
			w := rest[0]
			b = binary.AppendUvarint(binary.AppendVarint(b, w.at.ms), uint64(w.at.ns))
			b = binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(b, w.arrival), w.TimeMs), w.SinceMs)
			b = append(binary.AppendUvarint(appendBool(b, w.Key != nil), uint64(len(w.Key))), w.Key...)
			b = append(binary.AppendUvarint(b, uint64(len(w.JSON))), w.JSON...)
		}
		return b, len(rest) == 0
	}
}

// Load implements Operator.
func (o *overOperator) Load(piece []byte) (last bool, err error) {
	switch o.loaded {
	case 0:
		last, err = o.loadWaiting(piece)
	case 1:
		last, err = o.queryOperator.Load(piece)
	default:
		return o.seen.load(piece)
	}
	if last {
		o.loaded++
	}
	return o.loaded == 2 && o.seen == nil, err
}

func (o *overOperator) loadWaiting(piece []byte) (last bool, err error) {
	r := codec.NewReader(piece)
	if o.unloadedRows == 0 {
		o.arrivals, o.unloadedRows = r.Uvarint(), r.Uvarint()
	}
	columns := len(o.sql.From[0].columnNames())
	for ; o.unloadedRows > 0 && r.Len() > 0 && !r.Failed(); o.unloadedRows-- {
		w := &waitingRow{at: instant{r.Varint(), int32(r.Uvarint())}, arrival: r.Uvarint()}
		w.TimeMs, w.SinceMs = r.Uvarint(), r.Varint()
		hasKey, key := r.Bool(), r.Prefixed()
		if hasKey {
			w.Key = append([]byte{}, key...)
		}
		w.JSON = bytes.Clone(r.Prefixed())
		values := codec.NewReader(w.JSON)
		for range columns {
			readCheckedValue(&values, &o.scan)
		}
		r.Require(values.Done() && inTime(w.at.ms))
		o.wait(w)
	}
	if !r.Done() {
		return false, errState
	}
	return o.unloadedRows == 0, nil
}

// StateBytes implements Operator.
func (o *overOperator) StateBytes() int {
	const headBytes = 2 * binary.MaxVarintLen64
	return headBytes + o.waitingBytes + o.queryOperator.StateBytes() + o.seen.stateBytes()
}

// MemoryBytes implements Operator.
func (o *overOperator) MemoryBytes() int {
	return o.queryOperator.MemoryBytes() + o.waitingBytes + 8*cap(o.waiting) + cap(o.out) + o.seen.memoryBytes()
}

// Shrink implements Operator.
func (o *overOperator) Shrink() {
	o.groups.sessions.shrink()
	if !o.worked || len(o.rows) > 0 {
		return
	}
	o.begin(o.sql.Program, o.sql.counts)
	o.compileOrder()
	o.groups, o.waiting = o.groups.shrunk(), slices.Clone(o.waiting)
	o.rows, o.out = nil, nil
	o.input, o.worked = Message{}, false
}
