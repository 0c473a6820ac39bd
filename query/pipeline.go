package query

import (
	"ayder/internal/jsonscan"
)

// queryOperator is a continuous query.
//
// Without measures, every match yields a row immediately. With measures, a window's row is emitted when the watermark
// (the latest event time seen, minus allowed_lateness_ms) reaches the window's end. Every message that decodes advances
// the watermark, even if the filter rejects it, so a rare match does not wait for the next one. A message that
// misses one of its windows is late, and is counted. It still goes into those that are open.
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
	key     []byte
	scan    jsonscan.Scanner
	closed  *closedRows // of a statement with groups

	emit     func(Row)    // of the Push at hand
	passPair func() error // gives a row of the join in front of it; may be nil

	totalTimes func() (atMs, passedMs int64) // nil unless it writes a live table without a window

	counted FieldCounts
	watch   *InputWatch // in the JSON form; may be nil
	dropped drop
	stray   bool        // the message at hand does not move the watermark
	full    func() bool // may be nil
	clock   Clock       // nil until it is needed
	worked  bool        // since the last Shrink

	unloaded         uint64 // cells that Load has yet to be given
	unloadedSessions uint64 // closed ones, likewise
	loading          int32  // the group of the last one
}

// Operator makes the query run continuously. The error is a *RequestError: it aggregates without a window.
func (q *Query) Operator() (Operator, error) {
	if len(q.measures) > 0 && q.window.none() {
		return nil, badQuery("window", "is required: a continuous query emits one result per window")
	}
	if len(q.measures) > 0 {
		q = q.withRules(new(rules))
	}
	o := new(queryOperator)
	o.evaluator = newEvaluator(q, o.takeRow)
	o.counted = newFieldCounts(q.fields, q.filter, q.measures)
	if len(q.measures) > 0 {
		o.groups = newAggregation(q)
		o.groups.continuous, o.groups.textMax = true, rowBytesMax
		o.groups.sharesCells = true
		o.counted.countMisranksByGroup(q.measures)
	}
	return o, nil
}

// MemoryBytes implements Operator.
func (o *queryOperator) MemoryBytes() int {
	n := operatorBaseBytes + len(o.values)*operatorPathBytes + cap(o.row) + cap(o.key)
	n += o.counted.memoryBytes()
	if o.sql != nil {
		n += o.sql.counts.usesBytes()
	}
	if o.closed != nil {
		n += o.closed.readyBytes
	}
	if a := o.groups; a != nil {
		n += a.footprint().held + cap(a.key) + cap(a.formerKey) + cap(a.canonical.out) + cap(a.canonical.spare)
		n += 4*(cap(a.near)+cap(a.ofRow)) + a.sessions.memoryBytes()
	}
	return n
}

// Shrink implements Operator.
func (o *queryOperator) Shrink() {
	o.clock = nil
	if o.groups != nil { // time alone forgets them
		o.groups.sessions.shrink()
	}
	if !o.worked {
		return
	}
	if o.sql != nil {
		o.shrinkSelect()
	} else {
		o.evaluator = newEvaluator(o.q, o.takeRow)
	}
	o.row, o.key = nil, nil
	o.worked = false
	if o.groups != nil {
		o.groups = o.groups.shrunk()
	}
}

// Dropped implements Operator.
func (o *queryOperator) Dropped() (late bool, why error) { return o.dropped.late, o.dropped.why }

// CanAdopt implements Operator.
func (o *queryOperator) CanAdopt(old Operator) error {
	if AsWindowed(old) == nil {
		return nil
	}
	return o.q.meaning().differsFrom(meaningOf(old))
}

// Adopt implements Operator.
func (o *queryOperator) Adopt(old Operator) {
	from, ok := old.(*queryOperator)
	if !ok { // it has no state
		return
	}
	o.counts = from.counts
	o.worked = true
	if from.groups != nil {
		o.started = from.started
		o.newest = from.newest
		o.groups = from.groups
		o.groups.q = o.q
		*o.q.rules = *from.q.rules
		if o.groups.live != nil {
			o.groups.touchAll()
		}
	}
}

// Counts implements Counted.
func (o *queryOperator) Counts() Counts { return o.counts }

// Unusable implements Counted.
func (o *queryOperator) Unusable() [2]map[string]int {
	if o.sql != nil {
		return [2]map[string]int{o.sql.counts.unusableByText()}
	}
	return [2]map[string]int{o.counted.unusable()}
}

// Clock implements Windowed.
func (o *queryOperator) Clock(int) Clock {
	if o.q.window.tsField < 0 && (o.sql == nil || o.sql.time == nil) {
		return nil
	}
	return func(m *Message) (int64, bool) {
		if o.clock == nil {
			o.clock = o.q.clock()
		}
		return o.clock(m)
	}
}

// clock is for a query whose window has a time of its own.
func (q *Query) clock() Clock {
	if q.program != nil {
		return q.program.clock(0)
	}
	e := newEvaluator(q, dropRow)
	return func(m *Message) (int64, bool) {
		if e.read(m) != nil {
			return 0, false
		}
		e.timeOf(m)
		return e.time.ms, e.timed
	}
}

// Latest implements Windowed.
func (o *queryOperator) Latest(int) (int64, bool) {
	return o.newest, o.started && o.newest > -timeMsMax
}

// Watermark implements Windowed.
func (o *queryOperator) Watermark(source int) (int64, bool) {
	_, ok := o.Latest(source)
	return o.groups.horizon, ok
}

// StartAt implements Windowed.
func (o *queryOperator) StartAt(_ int, watermarkMs int64) {
	if watermarkMs >= -timeMsMax {
		o.started = true
		o.newest, o.groups.horizon = watermarkMs, watermarkMs
	}
}

// Reach implements Windowed.
func (o *queryOperator) Reach(ms int64) int64 {
	w := &o.q.window
	if w.sessions() {
		return ms + w.lateness
	}
	return w.endOf(w.firstStart(ms)) - 1 + w.lateness
}

// LatenessMs implements Windowed.
func (o *queryOperator) LatenessMs() int64 { return o.q.window.lateness }

// NextDue implements Windowed.
func (o *queryOperator) NextDue(int) (int64, bool) {
	if o.closed != nil && len(o.closed.ready) > 0 {
		return o.newest, true
	}
	g := o.groups.next()
	if g == nil {
		return 0, false
	}
	ms := max(g.end+o.q.window.lateness, -timeMsMax)
	if o.Pending() {
		ms = min(ms, o.newest)
	}
	return ms, ms <= timeMsMax
}

// Rewind implements Windowed.
func (o *queryOperator) Rewind(_ int, ms int64) {
	o.newest, o.groups.horizon = ms, ms-o.q.window.lateness
	o.groups.sessions = closedSessions{guarded: o.groups.sessions.guarded}
	if o.closed != nil { // their windows may open again, without the rows that led them
		o.closed.leaders = newLeaders(o.sql.Program)
	}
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
	o.dropped, o.worked = drop{}, true
	if o.q.rules.deletes(m) {
		if o.groups == nil {
			o.passTombstone(m, emit)
		}
		return nil
	}
	o.emit = emit
	what, _ := o.evaluate(m) // its stages do not fail
	o.counted.note(o.values, what == matched)
	if o.watch.active() && what != skipped {
		o.watch.seeMessage(0, o.values, shapeOfValues(o.values), what == matched, o.evaluator)
	}
	switch {
	case what == skipped:
		o.counts.Skipped++
		o.dropped.why = o.why
		return nil
	case what == unmatched:
		o.timeOf(m)
	case o.dropped.late:
		o.counts.Late++
	default:
		o.counts.Matched++
	}
	if o.groups != nil && o.timed && !o.stray {
		return o.Advance(0, o.time.ms, emit)
	}
	return nil
}

// takeRow is the last stage.
func (o *queryOperator) takeRow() error {
	switch {
	case o.groups == nil:
		return o.pass(o.message, o.emit)
	case o.totalTimes != nil:
		atMs, passedMs := o.totalTimes()
		o.groups.addToTotal(o.values, atMs, passedMs)
	case o.closed != nil && o.closed.leaders.exclude(o.groups, o.values, o.time.ms):
	case o.groups.add(o.values, o.time.ms):
		o.dropped.late = true
	}
	return nil
}

// pass gives a match out as it is.
func (o *queryOperator) pass(m *Message, emit func(Row)) error {
	switch {
	case o.passPair != nil:
		return o.passPair()
	case o.sql != nil:
		o.passSelect(m, emit)
		return nil
	}
	o.row = o.appendRow(o.row[:0], rowBytesMax)
	row := Row{TimeMs: m.TimeMs, JSON: o.row, TooLarge: len(o.row) > rowBytesMax}
	if m.HasKey {
		row.Key = m.Key
	}
	if o.timed && o.time.ms >= 0 {
		row.TimeMs = uint64(o.time.ms)
	}
	emit(row)
	return nil
}

// Advance implements Windowed.
func (o *queryOperator) Advance(_ int, ms int64, emit func(Row)) error {
	if ms >= -timeMsMax && (!o.started || ms > o.newest) {
		o.started, o.newest = true, min(ms, timeMsMax)
	}
	if o.started { // windows that were adopted may have been closed with less lateness
		o.groups.horizon = max(o.groups.horizon, o.newest-o.q.window.lateness)
		o.groups.sessions.forget(o.groups.horizon - o.q.window.size)
	}
	return o.Flush(emit)
}

// PauseWhen implements Flusher.
func (o *queryOperator) PauseWhen(full func() bool) { o.full = full }

// Pending implements Flusher.
func (o *queryOperator) Pending() bool {
	return o.due() || (o.closed != nil && len(o.closed.ready) > 0)
}

// due reports whether the watermark has passed a window that is still open.
func (o *queryOperator) due() bool {
	if o.groups == nil {
		return false
	}
	g := o.groups.next()
	return g != nil && g.end <= o.groups.horizon
}

// Flush implements Flusher.
func (o *queryOperator) Flush(emit func(Row)) error {
	if o.closed != nil {
		return o.flushSelect(emit)
	}
	for o.due() && (o.full == nil || !o.full()) {
		o.closeNext(emit)
	}
	return nil
}

// closeNext gives the next row, and forgets its window.
func (o *queryOperator) closeNext(emit func(Row)) {
	a := o.groups
	g, cells := a.next(), a.cellsOfNext()
	row := o.rowOf(g)
	var err error
	o.row, err = a.appendAggregate(o.row[:0], g, cells)
	row.JSON, row.TooLarge = o.row, err != nil
	if len(o.q.groups) > 0 {
		row.Key = o.q.appendKeyText(nil, a.keys.get(g.key), true)
	}
	emit(row)
	a.closeNext()
	o.worked = true
}

// rowOf has the times of the row of g's next window.
func (o *queryOperator) rowOf(g *group) Row {
	row := Row{TimeMs: uint64(max(g.end-1, 0)), SinceMs: g.start}
	if o.q.window.sessions() {
		row.SinceMs -= o.q.window.size - 1
	}
	if p := o.q.program; p != nil && p.join != nil {
		row.SinceMs -= p.join.sizeMs
	}
	return row
}

// Upgrade implements Windowed.
func (o *queryOperator) Upgrade() bool {
	if o.groups != nil {
		o.groups.sessions.guarded = o.q.window.sessions() && o.groups.live == nil
	}
	if o.closed != nil && o.q.rules.former() { // they are in another order
		o.closed.leaders = newLeaders(o.sql.Program)
	}
	return o.q.rules.upgrade()
}
