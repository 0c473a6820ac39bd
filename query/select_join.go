package query

import (
	"errors"
	"fmt"
	"math"
)

// selectSide evaluates what a statement's join needs of the messages of one side. It belongs to one goroutine.
type selectSide struct {
	*JoinedSide
	reader  *tableReader
	counts  *selectCounts
	calc    *calculator
	filter  func() bool
	screen  *screen
	time    func() *Value // nil: the log's time
	timeUse *use
	keys    []func() *Value
}

// What a message can be to a statement's join, besides one with a time or one that is skipped.
var (
	errUnwanted = errors.New("the message has no time, and is in no row anyway")
	errUntimed  = errors.New("the message has no time, and so has a row without a partner")
)

// newSelectSideReader is newSideReader for a Program's join.
func newSelectSideReader(s *joinSide, counts *selectCounts) *sideReader {
	l := s.program.layouts[s.number]
	side := &selectSide{JoinedSide: &s.program.Join.Sides[s.number], counts: counts}
	side.reader = newTableReader(l, make([]Value, l.size()), counts.tables[s.number])
	side.calc = s.program.newCalculator(side.reader.values, l.slot, counts)
	side.filter = side.calc.testIfAny(side.Filter)
	side.screen = s.program.newScreen(side.Filter, len(s.program.From), side.reader.values, l.slot)
	if side.Time != nil {
		side.time, side.timeUse = side.calc.value(side.Time), counts.useOf(side.Time, 't')
	}
	for _, key := range side.Keys {
		side.keys = append(side.keys, side.calc.value(key))
	}
	return &sideReader{joinSide: s, decoder: side.reader.decoder, values: side.reader.values, sql: side}
}

// readSelect is read for a Program's join.
func (r *sideReader) readSelect(m *Message) error {
	s := r.sql
	s.calc.reset()
	s.counts.row++
	if r.rules.deletes(m) {
		s.counts.tombstones++
		return errUnwanted
	}
	if err := s.reader.read(r.decoder, m); err != nil {
		return err
	}
	r.row, r.key = r.row[:0], r.key[:0]
	r.unwanted = !s.filter()
	if w := s.counts.watch; w.active() {
		w.seeMessage(r.number, r.values, s.reader.counts.shape, !r.unwanted, s.screen)
	}
	switch why := r.readSelectTime(m); {
	case why == nil:
	case r.unwanted:
		return errUnwanted
	case s.Outer:
		if s.time != nil && s.time().kind > Null {
			s.counts.noteUnusable(s.Time)
		}
		r.timeMs = int64(min(m.TimeMs, timeMsMax))
		return errUntimed
	default:
		return why
	}
	r.keyed = !r.unwanted
	for i := 0; i < len(s.keys) && !r.unwanted; i++ {
		v := comparedAs(*s.keys[i]())
		if v.kind == JSON {
			s.counts.noteUnusable(s.Keys[i])
		}
		r.keyed = r.keyed && joins(v)
		r.key = appendKey(r.key, v)
		types := &s.counts.keys[r.number][i]
		if v.kind == Time {
			types.strings++
		} else {
			types.add(&v)
		}
	}
	return nil
}

// comparedAs is v as `=` takes it, so that keys are equal where that is true: bytes are text, and text may be a time.
func comparedAs(v Value) Value {
	if !v.isText() {
		return v
	}
	if t, ok := parseTime(v.text); ok {
		return t
	}
	return StringValue(v.text)
}

func (r *sideReader) readSelectTime(m *Message) error {
	if r.sql.time == nil {
		r.timeMs = int64(m.TimeMs)
		if m.TimeMs > timeMsMax {
			return errNotATime
		}
		return nil
	}
	v := r.sql.time()
	at, ok := r.rules.eventTime(v, false)
	if !r.unwanted {
		r.sql.timeUse.noteTime(r.sql.Time, v, ok)
	}
	r.timeMs = at.ms
	switch {
	case ok:
		return nil
	case r.unwanted || r.sql.Outer: // nobody reads the reason
		return errNotATime
	}
	return whyNoTimeIn(r.sql.Time, v)
}

// feed makes the joiner of a Program read its sides for row.
func (j *joiner) feed(row *selectRow) {
	for side := range j.readers {
		j.readers[side] = newSelectSideReader(&j.sides[side], row.counts)
	}
	j.accepts = row.accepts
}

// selectJoinOperator is a continuous join whose pairs go on to the rest of a statement.
type selectJoinOperator struct {
	*joinOperator
	rest    *queryOperator
	side    uint8 // whose time its windows go by
	pair    *pair // at hand
	loading bool  // the join's state is loaded, and that of rest follows

	workBefore int // on pairs, before those of the message at hand
}

func newSelectJoinOperator(p *Program, rest *queryOperator) *selectJoinOperator {
	o := &selectJoinOperator{joinOperator: newJoinOperator(p.join), rest: rest}
	o.emit, o.proceeds = o.takePair, o.withinWork
	rest.passPair = o.passPair
	o.feed(rest.sql)
	o.side, _ = p.sideOfTime(p.WindowTime)
	return o
}

// windowsLagMs is how far the watermark of the windows is behind that of the join.
func (o *selectJoinOperator) windowsLagMs() int64 { return o.waitMs(o.side) }

func (o *selectJoinOperator) takePair(p *pair) bool {
	if o.probing && !o.withinWork() { // not after the row, or the joiner would take it as not made
		return false
	}
	o.rest.worked, o.pair = true, p
	if o.rest.evaluatePair(p) != nil {
		return false
	}
	if isUnnestLimit(o.rest.why) {
		o.out(Row{Lost: o.rest.why})
	}
	if !o.probing { // time has made this row, not the message at hand
		o.workBefore = o.work()
	}
	return true
}

// passPair gives a row of the pair at hand.
func (o *selectJoinOperator) passPair() error {
	var row Row
	if len(o.pair.key) > 0 {
		o.key = appendJoinKey(o.key[:0], o.pair.key)
		row.Key = o.key
	}
	if !o.give(o.pair, o.rest.render(o.rest.sql.output, row)) {
		return errPushedBytes
	}
	return nil
}

// pushedWorkMax bounds the work on the pairs of one message, for which other pipelines wait. It is not a time, so that
// a replay meets it at the same message.
const pushedWorkMax = 1 << 30

var errPushedWork = errors.New("it has too many partners for the statement's expressions; " +
	"join by more keys, or within a shorter interval")

func (o *selectJoinOperator) work() int { return o.rest.sql.pairsWork + o.rest.sql.calc.work() }

// withinWork reports whether the message at hand may have another pair.
func (o *selectJoinOperator) withinWork() bool {
	if o.work()-o.workBefore <= pushedWorkMax {
		return true
	}
	o.why = errPushedWork
	return false
}

// Push implements Operator.
func (o *selectJoinOperator) Push(source int, m *Message, emit func(Row)) error {
	o.workBefore, o.rest.dropped = o.work(), drop{}
	o.take(source, m, emit)
	if o.rest.dropped.late && !o.lastDrop.late && o.lastDrop.why == nil {
		o.noteLate(uint8(source))
	}
	return o.follow(emit)
}

// PushStray implements Windowed.
func (o *selectJoinOperator) PushStray(source int, m *Message, emit func(Row)) error {
	o.stray = true
	defer func() { o.stray = false }()
	return o.Push(source, m, emit)
}

// Advance implements Windowed.
func (o *selectJoinOperator) Advance(source int, ms int64, emit func(Row)) error {
	o.moveTo(source, ms, emit)
	return o.follow(emit)
}

// follow closes the windows that the join has passed.
func (o *selectJoinOperator) follow(emit func(Row)) error {
	if o.rest.groups == nil || o.horizon == math.MinInt64 {
		return nil
	}
	o.finalizeDue() // after Adopt with less lateness, a late message may have moved the horizon
	return o.rest.Advance(0, o.horizon+o.sizeMs-o.windowsLagMs(), emit)
}

// NextDue implements Windowed.
func (o *selectJoinOperator) NextDue(source int) (int64, bool) {
	ms, due := o.joinOperator.NextDue(source)
	if o.rest.groups == nil {
		return ms, due
	}
	end, open := o.rest.NextDue(0)
	end += o.windowsLagMs()
	overdue := end <= o.horizon+o.sizeMs // also after Upgrade, which shortens the lag
	end += o.latenessMs
	if overdue || o.rest.Pending() {
		end = min(end, o.tallies[source].latestMs)
	}
	if open && end <= timeMsMax && (!due || end < ms) {
		return end, true
	}
	return ms, due
}

// Rewind implements Windowed.
func (o *selectJoinOperator) Rewind(source int, ms int64) {
	o.joinOperator.Rewind(source, ms)
	if o.rest.groups != nil {
		o.rest.Rewind(0, max(o.horizon, o.sizeMs-timeMsMax)+o.sizeMs-o.windowsLagMs())
	}
}

// PauseWhen implements Flusher.
func (o *selectJoinOperator) PauseWhen(full func() bool) { o.rest.PauseWhen(full) }

// Pending implements Flusher.
func (o *selectJoinOperator) Pending() bool { return o.rest.Pending() }

// Flush implements Flusher.
func (o *selectJoinOperator) Flush(emit func(Row)) error { return o.rest.Flush(emit) }

// Save implements Operator: the pieces of the join, then those of the windows.
func (o *selectJoinOperator) Save() func([]byte, int) ([]byte, bool) {
	return inTurn([]saver{o.joinOperator.Save(), o.rest.Save()})
}

// Load implements Operator.
func (o *selectJoinOperator) Load(piece []byte) (last bool, err error) {
	if o.loading {
		return o.rest.Load(piece)
	}
	o.loading, err = o.joinOperator.Load(piece)
	return false, err
}

// StateBytes implements Operator.
func (o *selectJoinOperator) StateBytes() int {
	return o.joinOperator.StateBytes() + o.rest.StateBytes()
}

// MemoryBytes implements Operator.
func (o *selectJoinOperator) MemoryBytes() int {
	return o.joinOperator.MemoryBytes() + o.rest.MemoryBytes()
}

// Shrink implements Operator.
func (o *selectJoinOperator) Shrink() {
	worked := o.worked || o.rest.worked
	o.rest.Shrink()
	o.joinOperator.Shrink()
	if worked {
		o.feed(o.rest.sql)
	}
}

// CanAdopt implements Operator.
func (o *selectJoinOperator) CanAdopt(old Operator) error {
	if err := o.meaning().differsFrom(meaningOf(old)); err != nil {
		return err
	}
	return o.rest.q.meaning().differsFrom(old.(*selectJoinOperator).rest.q.meaning())
}

// Adopt implements Operator.
func (o *selectJoinOperator) Adopt(old Operator) {
	from := old.(*selectJoinOperator)
	o.joinOperator.Adopt(from.joinOperator)
	o.rest.Adopt(from.rest)
}

// TakeWork implements Metered.
func (o *selectJoinOperator) TakeWork(source int) int {
	return o.readers[source].sql.calc.work() + o.rest.sql.takePairsWork()
}

// Unusable implements Counted.
func (o *selectJoinOperator) Unusable() [2]map[string]int { return o.rest.Unusable() }

// Warnings implements Warner.
func (o *selectJoinOperator) Warnings() []string { return o.rest.Warnings() }

// keyWarnings name the keys of a join that are numbers on one side, and text or times on the other.
func (c *selectCounts) keyWarnings() (list []string) {
	for i, left := range c.keys[leftSide] {
		if right := c.keys[rightSide][i]; left.clashes(right)+right.clashes(left) > 0 {
			list = append(list, fmt.Sprintf(
				"%s and %s never match, since one has numbers and the other text or times; use CAST",
				c.join.Sides[leftSide].Keys[i].Text, c.join.Sides[rightSide].Keys[i].Text))
		}
	}
	return list
}
