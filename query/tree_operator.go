package query

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
)

// treeOperator is a continuous statement of several blocks, with UNNEST, or of a live table. Each block has an
// operator, whose rows are the messages of the next. None of those moves its own time: the tree does, by one watermark
// (tree_time.go).
//
// The rows of the outermost block go through a queue. The blocks pause when that has one, so rows are pending exactly
// if it is not empty, and a replay that pauses after as many rows is in the same state.
type treeOperator struct {
	*timing
	program *Program
	blocks  []*block // each after those that it reads
	timed   []*block // those of them that have windows
	saved   []*block // those, and that of a live table
	streams []treeStream
	table   *queryOperator // nil unless it writes a live table

	watermark int64 // math.MinInt64: none
	behind    bool  // some blocks may not have been told of it

	rowAtHand
	pushing bool // the row at hand is made of the message at hand
	dropped drop
	work    int
	err     error

	unnested unnested

	ready      []Row
	given      int    // of ready
	readyText  []byte // their keys and JSON
	overflowed bool
	full       func() bool // may be nil

	loading int // parts of a save that are loaded
}

// rowAtHand is what the blocks know of a row besides its columns.
type rowAtHand struct {
	eventMs int64 // of its message; math.MinInt64: unknown
	sinceMs int64 // see Row
}

// block is one in a treeOperator.
type block struct {
	*Program
	op      Operator
	windows Windowed // nil if event time does not matter to op
	delays  []delays // by table in From, if it has
	inputs  []*block
	next    *block // nil for the outermost
	side    int    // of next
	emit    func(Row)

	message Message // its last row
}

// treeStream is one of a statement's Streams.
type treeStream struct {
	block    *block
	side     int
	clock    Clock // nil until it is needed
	latestMs int64 // math.MinInt64: none
}

func newTreeOperator(p *Program, tables []*LookupTable) (*treeOperator, error) {
	for _, b := range p.blocks() {
		if err := b.checkContinuous(); err != nil {
			return nil, err
		}
	}
	t, err := timingOf(p)
	if err != nil {
		return nil, err
	}
	o := &treeOperator{timing: t, program: p, streams: make([]treeStream, len(t.clocks)), watermark: math.MinInt64}
	o.eventMs = math.MinInt64
	root := o.add(p, tables)
	if p.Live {
		o.findTable(root)
	}
	return o, nil
}

func (o *treeOperator) add(p *Program, tables []*LookupTable) *block {
	b := &block{Program: p, delays: o.delays[p]}
	b.emit = func(row Row) { o.pass(b, row) }
	for side, branches := range p.subqueries {
		if branches == nil {
			o.streams[p.streams[side]] = treeStream{block: b, side: side, latestMs: math.MinInt64}
		}
		for _, branch := range branches {
			input := o.add(branch, tables)
			input.next, input.side = b, side
			b.inputs = append(b.inputs, input)
		}
	}
	if p.Over != nil {
		b.op = newOverOperator(p, o.byArrival[p], &o.rowAtHand)
	} else {
		own := p.withoutLateness()
		own.unnested = &o.unnested
		b.op = own.blockOperator(p.ownTables(tables))
	}
	if w := AsWindowed(b.op); w != nil {
		w.Upgrade()
		b.op.(Flusher).PauseWhen(o.Pending)
		o.saved = append(o.saved, b)
		if b.delays != nil {
			b.windows, o.timed = w, append(o.timed, b)
		}
	}
	o.blocks = append(o.blocks, b)
	return b
}

// withoutLateness returns a copy for a block of a tree, whose watermark has allowed for that already.
func (p *Program) withoutLateness() *Program {
	p = p.withRules(nil)
	p.query.window.lateness = 0
	if p.join != nil {
		p.join.latenessMs = 0
	}
	return p
}

// Push implements Operator.
func (o *treeOperator) Push(source int, m *Message, emit func(Row)) error {
	return o.take(source, m, false, emit)
}

// PushStray implements Windowed.
func (o *treeOperator) PushStray(source int, m *Message, emit func(Row)) error {
	return o.take(source, m, true, emit)
}

func (o *treeOperator) take(source int, m *Message, stray bool, emit func(Row)) error {
	s, eventMs := &o.streams[source], int64(math.MinInt64)
	if o.timed != nil && !m.Tombstone {
		eventMs = o.timeOf(source, m)
	}
	if !stray {
		o.reach(s, eventMs)
	}
	// If no row comes of it, time moves first. Then the message need not wait in a block with OVER.
	if o.behind && !slices.ContainsFunc(o.timed, o.isDue) {
		o.advance()
	}
	o.dropped, o.pushing = drop{}, true
	o.rowAtHand = rowAtHand{eventMs, Pair}
	o.push(s.block, s.side, m)
	o.dropOverflow()
	o.eventMs, o.pushing = math.MinInt64, false
	return o.Flush(emit)
}

// timeOf is math.MinInt64 for a message without a time.
func (o *treeOperator) timeOf(source int, m *Message) int64 {
	if m.Clocked {
		return m.EventMs
	}
	ms, ok := int64(m.TimeMs), m.TimeMs <= timeMsMax
	if !o.clocks[source].isLogTime() {
		ms, ok = o.readClock(source, m)
	}
	if !ok {
		return math.MinInt64
	}
	return ms
}

func (o *treeOperator) readClock(source int, m *Message) (int64, bool) {
	s := &o.streams[source]
	if s.clock == nil {
		s.clock = o.clocks[source].messageClock()
	}
	return s.clock(m)
}

// reach notes that a stream has come to a time, and moves the watermark.
func (o *treeOperator) reach(s *treeStream, ms int64) {
	if ms >= -timeMsMax {
		s.latestMs = max(s.latestMs, min(ms, timeMsMax))
	}
	if lowest := o.lowestMs(); lowest != math.MinInt64 && lowest-o.LatenessMs() > o.watermark {
		o.watermark, o.behind = lowest-o.LatenessMs(), true
	}
}

func (o *treeOperator) lowestMs() int64 {
	ms := o.streams[0].latestMs
	for i := range o.streams {
		ms = min(ms, o.streams[i].latestMs)
	}
	return ms
}

// push gives a block a message of a topic, or a row.
func (o *treeOperator) push(b *block, side int, m *Message) {
	var err error
	if b.windows != nil {
		err = b.windows.PushStray(side, m, b.emit)
	} else {
		err = b.op.Push(side, m, b.emit)
	}
	o.err = cmp.Or(o.err, err)
	work := b.op.(Metered).TakeWork(side)
	o.work += work
	if b.Over == nil { // whose rows are counted by their bytes
		o.unnested.work += work
	}
	switch late, why := b.op.Dropped(); {
	case why != nil:
		o.lose(why)
	case late && o.pushing:
		o.dropped.late = true
	case late:
		o.lose(errLateRow)
	}
}

var (
	errLateRow   = errors.New("a row of a subquery was late")
	errLargeRow  = errors.New("a row of a subquery is too large")
	errReadyRows = fmt.Errorf("its rows exceed %d bytes", readyBytesMax)
)

// lose reports a row that goes no further: as the message at hand if it is made of that, and otherwise by itself.
func (o *treeOperator) lose(why error) {
	if o.pushing {
		o.dropped.why = cmp.Or(o.dropped.why, why)
	} else {
		o.enqueue(Row{Lost: why, SinceMs: Pair - 1})
	}
}

// pass takes a row of b to the next block.
func (o *treeOperator) pass(b *block, row Row) {
	switch {
	case b.Over != nil:
		o.sinceMs = row.SinceMs
	case b.windows != nil && row.SinceMs == Pair:
		o.sinceMs = Pair
		if slices.ContainsFunc(b.inputs, (*block).remembers) {
			o.sinceMs = b.inputsFrom(int64(row.TimeMs)-b.Join.SizeMs, (*block).rowsNeed)
		}
	case b.windows != nil:
		o.sinceMs = b.inputsFrom(row.SinceMs, (*block).rowsNeed)
	}
	switch {
	case row.Lost != nil:
		o.lose(row.Lost)
	case b.next == nil && o.sinceMs == written:
	case b.next == nil:
		row.SinceMs = o.sinceMs
		if !o.pushing { // so it is not taken for a row of the message at hand
			row.SinceMs = min(row.SinceMs, Pair-1)
		}
		o.enqueue(row)
	case row.TooLarge:
		o.lose(errLargeRow)
	case !row.Tombstone || o.timed == nil:
		// A join orders its messages by their offsets, so each row has its own.
		b.message = Message{
			Offset: b.next.takeOffset(), TimeMs: row.TimeMs, HasKey: row.Key != nil, Key: row.Key, Value: row.JSON,
			Tombstone: row.Tombstone,
		}
		o.work += messageWork + len(row.JSON)
		o.unnested.work += messageWork + len(row.JSON)
		if b.next.Over != nil || b.next.Join != nil { // which may keep the row
			o.unnested.bytes += len(row.JSON)
		}
		o.push(b.next, b.side, &b.message)
	}
}

// takeOffset counts up from row to row, and is the same after a restart.
func (b *block) takeOffset() uint64 {
	if j, ok := b.op.(*selectJoinOperator); ok {
		return j.Counts().Scanned
	}
	return 0
}

func (b *block) remembers() bool {
	return b.windows != nil || slices.ContainsFunc(b.inputs, (*block).remembers)
}

// readyBytesMax bounds the rows that come of one message, or of one row that time has made.
const readyBytesMax = rowBytesMax

// readyRowBytes is what a row in the queue takes besides its text.
const readyRowBytes = 96

func (o *treeOperator) readyBytes() int { return len(o.readyText) + len(o.ready)*readyRowBytes }

// enqueue copies a row. Growing the text leaves earlier rows where they are.
func (o *treeOperator) enqueue(row Row) {
	if row.TooLarge {
		row.JSON = nil
	}
	if o.overflowed = o.overflowed || o.readyBytes() > readyBytesMax; o.overflowed {
		o.unnested.bytes = readyBytesMax + 1 // so UNNEST makes no more rows in vain
		return
	}
	key, text := len(o.readyText), len(o.readyText)+len(row.Key)
	o.readyText = append(append(o.readyText, row.Key...), row.JSON...)
	row.JSON = o.readyText[text:]
	if len(row.Key) > 0 {
		row.Key = o.readyText[key:text]
	} else {
		row.Key = bytes.Clone(row.Key)
	}
	o.ready = append(o.ready, row)
}

// dropOverflow drops all rows in the queue if some had no space: a part of them would look like the whole.
func (o *treeOperator) dropOverflow() {
	if o.overflowed {
		o.ready, o.readyText = nil, nil
		o.overflowed = false
		o.lose(errReadyRows)
	}
}

// Advance implements Windowed.
func (o *treeOperator) Advance(source int, ms int64, emit func(Row)) error {
	o.reach(&o.streams[source], ms)
	return o.Flush(emit)
}

// advance tells the blocks of the watermark, until a row is ready.
func (o *treeOperator) advance() {
	for _, b := range o.timed {
		for more := true; more && o.err == nil; more = o.isDue(b) { // a join gives its rows in portions
			for side, delays := range b.delays {
				o.err = cmp.Or(o.err, b.windows.Advance(side, delays.at(o.watermark), b.emit))
				o.work += b.op.(Metered).TakeWork(side) // or it would count against the next message
				o.dropOverflow()
				if o.Pending() {
					return
				}
			}
		}
	}
	o.behind = false
}

// isDue reports whether the watermark has passed a row of b.
func (o *treeOperator) isDue(b *block) bool {
	ms, due := b.dueMs()
	return due && ms <= o.watermark
}

// dueMs is the watermark at which b may have its next row.
func (b *block) dueMs() (ms int64, due bool) {
	ms = math.MinInt64
	for side, delays := range b.delays {
		own, due := b.windows.NextDue(side)
		if !due {
			return 0, false
		}
		ms = max(ms, delays.reaches(own))
	}
	return ms, true
}

// PauseWhen implements Flusher. Without a state, all rows of a message come at once, since nothing replays it.
func (o *treeOperator) PauseWhen(full func() bool) {
	if o.timed != nil {
		o.full = full
	}
}

// Pending implements Flusher.
func (o *treeOperator) Pending() bool { return o.given < len(o.ready) }

// Flush implements Flusher.
func (o *treeOperator) Flush(emit func(Row)) error {
	for o.err == nil {
		for ; o.Pending(); o.given++ {
			if o.full != nil && o.full() {
				return nil
			}
			emit(o.ready[o.given])
		}
		clear(o.ready)
		o.ready, o.readyText = o.ready[:0], o.readyText[:0]
		o.given = 0
		if !o.behind {
			break
		}
		o.advance()
	}
	return o.err
}

// Dropped implements Operator.
func (o *treeOperator) Dropped() (late bool, why error) { return o.dropped.late, o.dropped.why }

// TakeWork implements Metered.
func (o *treeOperator) TakeWork(int) int {
	work := o.work
	o.work = 0
	return work
}

// Warnings implements Warner.
func (o *treeOperator) Warnings() (all []string) {
	for _, b := range o.blocks {
		all = append(all, b.op.(Warner).Warnings()...)
	}
	return distinct(all)
}

// distinct keeps the first of equal texts.
func distinct(texts []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(texts, func(text string) bool {
		repeats := seen[text]
		seen[text] = true
		return repeats
	})
}
