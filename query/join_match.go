package query

import "math"

const (
	leftSide  uint8 = 0
	rightSide uint8 = 1
)

// pair is a row: both messages, or one of an outer side.
type pair struct {
	key   []byte // see appendKey
	sides [2]half
	alone bool // its message can have no partner
	read  bool // the statement's row has its values, from the join's condition
}

// half is a row's message of one side.
type half struct {
	present   bool
	timeMs    int64
	topic     uint32
	partition uint32
	offset    uint64
	shown     []byte // its fields, rendered
	ordinal   int32
}

// sideStats is what happened on one side.
type sideStats struct {
	scanned, skipped, late, outer int
	seen                          bool  // a message that has a time
	latestMs                      int64 // of those
	progress                      joinProgress
	firstSkipped                  Skip
}

// joiner takes messages from both sides, in any order, and produces rows.
//
//	watermark = min(latest left, latest right) - allowed lateness      new messages are expected not to be older
//	horizon   = watermark - size                                       anything older is late: dropped, counted
//
// So every message that is not late is at or after the horizon, and a message can still find a partner as long as
// horizon <= time + size. After that it is finalized: it leaves the buffer and, if it is unmatched and on an outer
// side, becomes a row of its own. Nothing is dropped sooner. The rows are therefore exactly the join of all messages
// that were not late, in whatever order they arrived, and the buffer holds only what that requires: three window sizes
// plus the lateness, around the lagging side. A pipeline gives the rows without a partner sooner (join_deadline.go).
type joiner struct {
	*Join
	readers [2]*sideReader
	counted [2]FieldCounts
	tallies [2]sideStats
	horizon int64
	closed  [2]bool // no message of the side will come
	buf     joinBuffer
	chain   []int32
	asked   int  // messages that were asked for their nearest, until somebody sets it back
	row     pair // that is made

	disorderMs int64 // the most that a message was behind the latest of its side
	stray      bool  // the message at hand does not move the watermark
	lastDrop   drop  // of the message at hand
	probing    bool  // the rows are its pairs

	deadlines   bool // see Windowed.Upgrade
	roundedKeys bool // messages were restored whose keys an earlier version rounded

	// emit takes a row, which it must copy. False: it has no space, and the row is as good as not made; the joiner
	// stops where it is and is asked only for unfinished afterwards.
	emit func(*pair) bool
	// accepts decides whether two messages with equal keys, within the window, are a pair. Nil: they are.
	accepts func(*pair) bool
	// proceeds is asked after each pair that is not accepted. False stops the joiner as emit does. May be nil.
	proceeds func() bool
	// open is told of messages that may lack a row: those that emit had no space for, and those that a message to come
	// may join. May be nil.
	open func(side uint8, partition PartitionKey, offset uint64)
	// enough is asked before each message that is finalized: the others can be finalized with a later message, nobody
	// joins them any more. May be nil.
	enough func() bool
}

// newJoiner makes a joiner for whom rows of more than rowMax bytes have no space.
func newJoiner(j *Join, rowMax int) *joiner {
	return &joiner{
		Join: j, horizon: math.MinInt64, buf: newJoinBuffer(),
		readers: [2]*sideReader{newSideReader(&j.sides[leftSide], rowMax), newSideReader(&j.sides[rightSide], rowMax)},
		counted: [2]FieldCounts{
			newFieldCounts(j.sides[leftSide].fields, nil, nil), newFieldCounts(j.sides[rightSide].fields, nil, nil),
		},
	}
}

// push takes a message. False: emit had no space.
func (j *joiner) push(side uint8, m *Message) bool {
	t, r := &j.tallies[side], j.readers[side]
	t.scanned++
	j.lastDrop = drop{}
	switch why := r.read(m); why {
	case nil:
	case errUnwanted:
		return true
	case errUntimed:
		return j.emitAlone(&joinEntry{timeMs: r.timeMs, side: side}, nil, r.render(false))
	default:
		j.skip(side, m, why)
		return true
	}
	t.progress.note(r.timeMs)
	if t.seen {
		j.disorderMs = max(j.disorderMs, t.latestMs-r.timeMs)
	}
	j.advance(side, r.timeMs) // first: after Adopt with less lateness, it can move the horizon past the message
	if r.timeMs < j.horizon && !r.unwanted {
		j.noteLate(side)
		return true
	}
	if !j.finalizeDue() {
		return false
	}
	e := joinEntry{
		timeMs: r.timeMs, offset: m.Offset, topic: m.Topic, partition: m.Partition, side: side, ordinal: t.ordinal(),
	}
	switch {
	case r.unwanted, !r.keyed && !j.outer[side]:
		return true
	case !r.keyed:
		return j.emitAlone(&e, r.key, r.render(j.missingEmpty))
	}
	return j.admit(&e, r)
}

// admit takes a message that has a key, and is not behind the horizon. False: emit had no space.
func (j *joiner) admit(e *joinEntry, r *sideReader) bool {
	missed, ok := j.missesDeadline(e, r)
	switch {
	case !ok:
	case missed:
		j.noteLate(e.side)
	case j.once:
		ok = j.wait(e, r)
	default:
		ok = j.probeAndInsert(e, r)
	}
	return ok && (!j.awaitsDeadline(e) || j.finalizeDue()) // its own deadline may have passed
}

func (j *joiner) skip(side uint8, m *Message, why error) {
	j.tallies[side].firstSkipped.Note(m, why)
	j.tallies[side].skipped++
	j.lastDrop.why = why
}

func (j *joiner) noteLate(side uint8) {
	j.tallies[side].late++
	j.lastDrop.late = true
}

// advance moves the horizon. Times and windows are limited so that nothing overflows.
func (j *joiner) advance(side uint8, timeMs int64) {
	t := &j.tallies[side]
	if j.stray {
		return
	}
	if timeMs >= -timeMsMax && (!t.seen || timeMs > t.latestMs) {
		t.seen, t.latestMs = true, min(timeMs, timeMsMax)
	}
	if watermark, ok := j.watermark(); ok { // messages that were adopted may have been finalized with less lateness
		j.horizon = max(j.horizon, watermark-j.sizeMs)
	}
}

func (j *joiner) watermark() (ms int64, ok bool) {
	l, r := &j.tallies[leftSide], &j.tallies[rightSide]
	return min(l.latestMs, r.latestMs) - j.latenessMs, l.seen && r.seen
}

// probeAndInsert joins a message with all that wait for it, and has it wait for those to come.
func (j *joiner) probeAndInsert(e *joinEntry, r *sideReader) bool {
	opposite := 1 - e.side
	key, shown := r.key, r.render(j.missingEmpty)
	if !j.joinWaiting(e, key, shown) {
		return false
	}
	if j.roundedKeys {
		if former := r.formerKey(); string(former) != string(key) && !j.joinWaiting(e, former, shown) {
			return false
		}
	}
	if !j.closed[opposite] {
		e.settled = e.matched && j.deadlines
		j.buf.add(*e, key, shown, j.dueMs(e))
		return true
	}
	if j.isOpen(e) {
		j.reportOpen(e)
	}
	return e.matched || !j.outer[e.side] || j.emitUnmatched(e, key, shown)
}

// joinWaiting makes a row with each message that waits under key, within the window.
func (j *joiner) joinWaiting(e *joinEntry, key, shown []byte) bool {
	g := j.buf.find(j.buf.hash(key), key)
	if g == none {
		return true
	}
	j.probing = true
	defer func() { j.probing = false }()
	for slot := j.buf.from(g, 1-e.side, e.timeMs-j.sizeMs); slot != none; slot = j.buf.after(slot) {
		o := j.buf.entries.at(slot)
		if o.timeMs > e.timeMs+j.sizeMs {
			break
		}
		p := j.pairOf(e, shown, slot)
		if j.accepts != nil && !j.accepts(p) {
			if j.proceeds != nil && !j.proceeds() {
				return false
			}
			continue
		}
		if !j.emit(p) {
			return false
		}
		e.matched = true
		j.buf.match(o)
	}
	return true
}

// wait has a message wait for being finalized, where each joins once. If none of the other side will come, that is only
// needed for those that have somebody to join.
func (j *joiner) wait(e *joinEntry, r *sideReader) bool {
	key, shown := r.key, r.render(j.missingEmpty)
	if !j.closed[1-e.side] || j.hasCandidate(e, key) {
		j.buf.add(*e, key, shown, j.dueMs(e))
		return true
	}
	if j.isOpen(e) {
		j.reportOpen(e)
	}
	return !j.outer[e.side] || j.emitUnmatched(e, key, shown)
}

// hasCandidate reports whether somebody waits that e could join.
func (j *joiner) hasCandidate(e *joinEntry, key []byte) bool {
	g := j.buf.find(j.buf.hash(key), key)
	if g == none {
		return false
	}
	slot := j.buf.from(g, 1-e.side, e.timeMs-j.sizeMs)
	return slot != none && j.buf.entries.at(slot).timeMs <= e.timeMs+j.sizeMs
}

// finalizeDue deals with the messages that the horizon has left behind. False: emit had no space.
func (j *joiner) finalizeDue() bool {
	for j.buf.due.len > 0 && j.buf.due.first.dueMs < j.horizon && (j.enough == nil || !j.enough()) {
		slot := j.buf.due.first.slot
		e := j.buf.entries.at(slot)
		dueMs := int64(math.MinInt64)
		switch {
		case j.buf.hasLeft(joinDue{slot: slot}):
		case j.awaitsDeadline(e):
			if !j.settle(slot) {
				return false
			}
			continue
		case j.once && !e.matched:
			var ok bool
			if dueMs, ok = j.decide(slot); !ok {
				return false
			}
		default:
			if !e.matched && j.outer[e.side] && !j.emitUnmatched(e, j.buf.key(slot), j.buf.shown(slot)) {
				return false
			}
			j.buf.leave(slot)
		}
		j.buf.pop()
		if dueMs != math.MinInt64 {
			j.buf.push(joinDue{dueMs, slot})
			continue
		}
		j.buf.free(slot)
	}
	return true
}

// decide finds the partner of a message that joins at most once, or establishes that it has none; either way the
// message leaves its tree. If the outcome is not certain yet it returns when to ask again, and otherwise the minimum
// value. False means that emit had no space.
//
// With dedupe once, a message appears in at most one row. Of all candidate pairs, the one closest in time is taken
// first, then the closest of the rest, and so on. Ties go to the lower partition and offset of the left message, then
// of the right. A pair is taken as soon as it is certain: each is the other's nearest, and no future message (which
// cannot be older than the horizon) could be nearer to either. To finalize a message, follow the chain of nearest
// neighbours, whose pairs get ever closer, until two agree.
func (j *joiner) decide(slot int32) (againMs int64, ok bool) {
	j.chain = append(j.chain[:0], slot)
	for len(j.chain) > 0 {
		top := len(j.chain) - 1
		last := j.chain[top]
		nearest := j.nearest(last)
		j.asked++
		if nearest == none { // only the first has none: the others are somebody's nearest
			return math.MinInt64, j.finalizeUnmatched(last)
		}
		if top == 0 || nearest != j.chain[top-1] {
			j.chain = append(j.chain, nearest)
			continue
		}
		e, o := j.buf.entries.at(last), j.buf.entries.at(nearest)
		if certain := max(e.timeMs, o.timeMs) + distance(e, o); certain >= j.horizon {
			return certain, true
		}
		if !j.emit(j.pairOf(e, j.buf.shown(last), nearest)) {
			return 0, false
		}
		j.buf.match(e)
		j.buf.match(o)
		j.buf.leave(last)
		j.buf.leave(nearest)
		j.chain = j.chain[:top-1]
	}
	return math.MinInt64, true
}

// finalizeUnmatched finalizes a message that joins nobody.
func (j *joiner) finalizeUnmatched(slot int32) bool {
	e := j.buf.entries.at(slot)
	if j.outer[e.side] && !j.emitUnmatched(e, j.buf.key(slot), j.buf.shown(slot)) {
		return false
	}
	j.buf.match(e)
	j.buf.leave(slot)
	return true
}

// nearest returns the message that is the first choice of slot among those of the other side that wait, none if there
// is none in reach.
func (j *joiner) nearest(slot int32) int32 {
	b := &j.buf
	e := b.entries.at(slot)
	opposite := 1 - e.side
	best := b.from(e.group, opposite, e.timeMs)
	if earlier := b.until(e.group, opposite, e.timeMs); earlier != none {
		earlier = b.from(e.group, opposite, b.entries.at(earlier).timeMs) // of those at that time, the first
		if best == none || closer(e, b.entries.at(earlier), b.entries.at(best)) {
			best = earlier
		}
	}
	if best != none && distance(e, b.entries.at(best)) > j.sizeMs {
		return none
	}
	return best
}

// closer reports whether e prefers x to y.
func closer(e, x, y *joinEntry) bool {
	if dx, dy := distance(e, x), distance(e, y); dx != dy {
		return dx < dy
	}
	return x.orderOffset(y) < 0
}

func distance(e, o *joinEntry) int64 { return max(e.timeMs-o.timeMs, o.timeMs-e.timeMs) }

// pairOf is the row of a message and one that waits.
func (j *joiner) pairOf(e *joinEntry, shown []byte, slot int32) *pair {
	p := &j.row
	p.key, p.read = j.buf.key(slot), false
	p.sides[e.side] = e.half(shown)
	p.sides[1-e.side] = j.buf.entries.at(slot).half(j.buf.shown(slot))
	return p
}

// emitUnmatched emits the row of a message without a partner.
func (j *joiner) emitUnmatched(e *joinEntry, key, shown []byte) bool {
	p := &j.row
	p.key, p.read = key, false
	p.sides[e.side], p.sides[1-e.side] = e.half(shown), half{}
	if !j.emit(p) {
		return false
	}
	j.tallies[e.side].outer++
	return true
}

// emitAlone is emitUnmatched for a message without a time or a key.
func (j *joiner) emitAlone(e *joinEntry, key, shown []byte) bool {
	j.row.alone = true
	ok := j.emitUnmatched(e, key, shown)
	j.row.alone = false
	return ok
}

func (e *joinEntry) half(shown []byte) half {
	return half{true, e.timeMs, e.topic, e.partition, e.offset, shown, e.ordinal}
}

// finish finalizes everything: no message will come.
func (j *joiner) finish() bool {
	j.horizon = math.MaxInt64
	return j.finalizeDue()
}

// isOpen reports whether a message could still find a partner if messages of the other side came that are not late by
// more than is allowed.
func (j *joiner) isOpen(e *joinEntry) bool {
	other := &j.tallies[1-e.side]
	return !other.seen || e.timeMs+j.sizeMs >= other.latestMs-j.latenessMs
}

func (j *joiner) reportOpen(e *joinEntry) {
	if j.open != nil {
		j.open(e.side, KeyOfPartition(e.topic, e.partition), e.offset)
	}
}

// unfinished tells of all messages that wait: those that are open, or where rows are missing, those whose row may be.
func (j *joiner) unfinished(rowsMissing bool) {
	for i := range j.buf.due.len {
		e := j.buf.entries.at(j.buf.due.at(i).slot)
		owed := !e.matched && (j.once || j.outer[e.side])
		if (j.isOpen(e) && !(j.once && e.matched)) || (rowsMissing && owed) {
			j.reportOpen(e)
		}
	}
}
