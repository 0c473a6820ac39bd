package query

import (
	"fmt"
	"math"
)

// joinOperator is a continuous join. The request's message and row limits do not apply.
type joinOperator struct {
	*joiner
	render rowRenderer
	row    []byte
	key    []byte
	out    func(Row)

	bytes     int   // of the rows of this Push or Advance
	pairBytes int   // of those that are pairs of the message at hand
	why       error // for which emit ends its pairs

	watch *InputWatch // in the JSON form; may be nil

	clocks   [2]Clock // nil until they are needed
	worked   bool     // since the last Shrink
	unloaded uint64   // messages that Load has yet to be given
}

var errPushedBytes = fmt.Errorf("it matches so many messages that its rows exceed %d bytes", pushedBytesMax)

// Operator makes the join run continuously.
func (j *Join) Operator() (Operator, error) { return newJoinOperator(j.withRules(new(rules))), nil }

func newJoinOperator(j *Join) *joinOperator {
	o := &joinOperator{joiner: newJoiner(j, pushedBytesMax), render: newRowRenderer(j)}
	o.emit = o.emitRow
	o.enough = func() bool { return o.bytes >= finalizedBytesEnough }
	return o
}

// MemoryBytes implements Operator.
func (o *joinOperator) MemoryBytes() int {
	n := joinBaseBytes + o.buf.occupied() + cap(o.row) + cap(o.key) + cap(o.render.text)
	for _, r := range o.readers {
		n += len(r.values)*operatorPathBytes + cap(r.row) + cap(r.key)
	}
	return n
}

// Shrink implements Operator.
func (o *joinOperator) Shrink() {
	o.clocks = [2]Clock{}
	if !o.worked {
		return
	}
	for side := range o.readers {
		o.readers[side] = newSideReader(&o.sides[side], pushedBytesMax)
	}
	o.row = nil
	o.key = nil
	o.render.text = nil
	o.chain = nil
	o.joiner.row = pair{}
	o.worked = false
	o.buf.shrink()
}

// Dropped implements Operator.
func (o *joinOperator) Dropped() (late bool, why error) { return o.lastDrop.late, o.lastDrop.why }

// CanAdopt implements Operator.
func (o *joinOperator) CanAdopt(old Operator) error { return o.meaning().differsFrom(meaningOf(old)) }

// Adopt implements Operator.
func (o *joinOperator) Adopt(old Operator) {
	from := old.(*joinOperator)
	o.tallies = from.tallies
	o.horizon = from.horizon
	o.buf = from.buf
	o.roundedKeys, o.deadlines = from.roundedKeys, from.deadlines
	*o.rules = *from.rules
	o.reschedule()
	o.worked = true
}

// Push implements Operator.
func (o *joinOperator) Push(source int, m *Message, emit func(Row)) error {
	o.take(source, m, emit)
	return nil
}

func (o *joinOperator) take(source int, m *Message, emit func(Row)) {
	o.out = emit
	o.bytes, o.pairBytes = 0, 0
	o.worked = true
	o.why = errPushedBytes
	if !o.push(uint8(source), m) { // the pairs that it has so far stay
		o.skip(uint8(source), m, o.why)
	}
	o.counted[source].note(o.readers[source].values, false)
	if o.lastDrop.why == nil && !m.Tombstone && o.watch.active() {
		values := o.readers[source].values
		o.watch.seeMessage(source, values, shapeOfValues(values), true, nil)
	}
}

// Advance implements Windowed.
func (o *joinOperator) Advance(source int, ms int64, emit func(Row)) error {
	o.moveTo(source, ms, emit)
	return nil
}

func (o *joinOperator) moveTo(source int, ms int64, emit func(Row)) {
	o.out = emit
	o.bytes = 0
	o.worked = true
	o.advance(uint8(source), ms)
	o.finalizeDue()
}

// NextDue implements Windowed. It goes by the first message to be finalized, even if only a later one will give a row.
func (o *joinOperator) NextDue(source int) (int64, bool) {
	left, right := o.buf.unmatched[leftSide] > 0, o.buf.unmatched[rightSide] > 0
	if !(left && o.outer[leftSide]) && !(right && o.outer[rightSide]) && !(o.once && left && right) {
		return 0, false
	}
	ms, _ := o.NextExpiry()
	if o.buf.due.first.dueMs < o.horizon {
		ms = min(ms, o.tallies[source].latestMs)
	}
	return ms, ms <= timeMsMax
}

// NextExpiry implements Paced.
func (o *joinOperator) NextExpiry() (int64, bool) {
	if o.buf.due.len == 0 {
		return 0, false
	}
	ms := o.buf.due.first.dueMs + o.sizeMs + o.latenessMs + 1
	return ms, ms <= timeMsMax
}

// LatenessMs implements Windowed.
func (o *joinOperator) LatenessMs() int64 { return o.latenessMs }

// Clock implements Windowed.
func (o *joinOperator) Clock(source int) Clock {
	if o.sides[source].ts < 0 {
		return nil
	}
	return func(m *Message) (int64, bool) {
		if o.clocks[source] == nil {
			o.clocks[source] = o.Join.Clock(source)
		}
		return o.clocks[source](m)
	}
}

// emitRow renders a row and passes it on.
func (o *joinOperator) emitRow(p *pair) bool {
	o.row = o.render.append(o.row[:0], p)
	o.key = appendJoinKey(o.key[:0], p.key)
	return o.give(p, Row{Key: o.key, JSON: o.row, TooLarge: len(o.row) > pushedBytesMax})
}

// give adds the times to p's row and passes it on, unless the message at hand has made too many. Its first
// pair always passes, so that one large row is not taken for many.
func (o *joinOperator) give(p *pair, row Row) bool {
	if o.probing {
		if o.pairBytes > 0 && o.pairBytes+len(row.JSON) > pushedBytesMax {
			return false
		}
		o.pairBytes += len(row.JSON)
	}
	o.bytes += len(row.JSON)
	row.TimeMs, row.SinceMs = uint64(max(0, p.timeMs())), o.sinceMs(p)
	o.out(row)
	return true
}

// sinceMs is Row.SinceMs. With dedupe_once it covers the rivals of the row's messages, but not their rivals in turn.
func (o *joinOperator) sinceMs(p *pair) int64 {
	switch l, r := &p.sides[leftSide], &p.sides[rightSide]; {
	case p.alone:
	case !l.present || !r.present:
		return p.timeMs() - o.sizeMs
	case o.once:
		return min(l.timeMs, r.timeMs) - o.sizeMs
	}
	return Pair
}

// Counts implements Counted. Matched are those that could find a partner.
func (o *joinOperator) Counts() (c Counts) {
	for side := range o.tallies {
		t := &o.tallies[side]
		c.Scanned += uint64(t.scanned)
		c.Skipped += uint64(t.skipped)
		c.Late += uint64(t.late)
	}
	c.Matched = c.Scanned - c.Skipped - c.Late
	return c
}

// Unusable implements Counted.
func (o *joinOperator) Unusable() [2]map[string]int {
	return [2]map[string]int{o.fieldCounts(leftSide).unusable(), o.fieldCounts(rightSide).unusable()}
}

// Latest implements Windowed.
func (o *joinOperator) Latest(source int) (int64, bool) {
	return o.tallies[source].latestMs, o.tallies[source].seen
}

// Watermark implements Windowed.
func (o *joinOperator) Watermark(source int) (int64, bool) {
	ms, ok := o.Latest(source)
	return max(ms-o.latenessMs, o.horizon+o.sizeMs), ok
}

// StartAt implements Windowed.
func (o *joinOperator) StartAt(source int, watermarkMs int64) {
	if watermarkMs >= -timeMsMax {
		t := &o.tallies[source]
		t.seen, t.latestMs = true, min(watermarkMs, timeMsMax)
	}
	if ms, ok := o.watermark(); ok {
		o.horizon = ms + o.latenessMs - o.sizeMs
	}
}

// Reach implements Windowed.
func (o *joinOperator) Reach(ms int64) int64 {
	if o.deadlines && o.hasDeadlines() {
		return ms + o.latenessMs
	}
	return ms + o.SpanMs()
}

// SpanMs implements Paced.
func (o *joinOperator) SpanMs() int64 { return o.sizeMs + o.latenessMs }

// Outer implements Paced.
func (o *joinOperator) Outer(source int) bool { return o.outer[source] }

// Rewind implements Windowed.
func (o *joinOperator) Rewind(source int, ms int64) {
	o.tallies[source].seen, o.horizon = false, math.MinInt64
	o.advance(uint8(source), ms)
}

// PushStray implements Windowed.
func (o *joinOperator) PushStray(source int, m *Message, emit func(Row)) error {
	o.stray = true
	defer func() { o.stray = false }()
	return o.Push(source, m, emit)
}
