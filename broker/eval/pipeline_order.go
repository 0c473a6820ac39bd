package eval

import (
	"math"
	"slices"

	"ayder/engine"
	"ayder/netpoll"
)

// sourceOrder decides the order in which the messages of one input are taken.
//
// The query's watermark follows the latest time it has seen, so the read order is what keeps messages from being late:
//
//   - Partitions are merged by event time.
//   - A message waits while older ones may still arrive: in a batch that is not visible yet, or in a partition that is
//     behind and not idle. In effect the watermark is the minimum over the partitions. Waiting messages stay in the
//     log.
//   - A stray, a message whose time is probably wrong, does not move the watermark. An outlier among its neighbours is
//     taken at once. One that is only ahead of the clock (see sourceTime) is taken in the order of its arrival.
type sourceOrder struct {
	heap   mergeHeap[*pipeCursor]
	held   bool  // its next message waits, so it is done for this step
	freeMs int64 // event time up to which no partition holds messages back, at least
	grewAt int64 // when a partition last grew
	wokeAt int64 // when one did after all had been idle

	idle       bool  // it has passed its idle timeout
	idleFromMs int64 // the event time that it had reached by then

	future   int   // rising times ahead of the clock, since the last time that was not
	futureMs int64 // the last time ahead of the clock; not the highest, or nothing would rise after a wrong one
	earlyMs  int64 // the last watermark that a message from the future has set, and not the server's clock
}

// cursorOrder is a partition's part in that.
type cursorOrder struct {
	latestMs  int64 // event time that the partition has reached
	grewAt    int64 // when it last grew
	late      bool  // its last message was behind the watermark: waiting for more of them helps nobody
	stray     bool  // the message at hand is a stray
	outlier   bool  // and would be one even if times ahead of the clock were believed
	strays    int   // taken since the last message that was believed and not late
	heldSince int64 // since when that waits for other partitions; 0: it does not
}

// noteGrowth notes that c's partition has grown.
func (r *Executor) noteGrowth(c *pipeCursor, now int64) {
	s := &r.sources[c.source]
	if s.grewAt == 0 || now-s.grewAt > int64(pipeIdleAfter) {
		s.wokeAt = now // an import may be starting: every partition gets time to show up
	}
	c.grewAt, s.grewAt = now, now
	s.idle = false
}

// place finds where c's message belongs. False: it has none.
func (r *Executor) place(c *pipeCursor) (there bool, err error) {
	s := &r.sources[c.source]
	times, err := s.nextTimes(&c.mergeCursor)
	switch {
	case len(times) == 0:
		r.readTo(c, c.next)
		return false, err
	case r.recovery != nil || r.windows == nil:
		c.placeMs, c.stray = int64(c.head().timeMs), false
	case (r.inFuture(times[0]) && !r.trustsFutureTime(s, times[0])) || r.isTooFarAhead(r.aheadMs(s, c)) ||
		(!r.unordered(c) && r.makesNextLate(times[0], times[1:])):
		c.placeMs = noTime
		c.stray, c.outlier = true, true
	case r.distrusts(s, c):
		// It follows the punctual messages that arrived before it, which do not contradict it, but delays none in its
		// own partition.
		c.placeMs = min(r.arrivalMs(c)+r.aheadSlackMs()+1, slices.Min(times))
		c.stray, c.outlier = true, false
	default:
		c.placeMs = times[0]
		c.stray, c.outlier = false, false
	}
	return true, nil
}

// rank is where c's message stands in the merge. Messages between two ends of windows cannot make each other late, so a
// pattern takes those topic by topic: changing among thousands of topics costs more than a message does.
func (r *Executor) rank(c *pipeCursor) mergeRank {
	if c.topic == 0 || r.windows == nil || r.paced != nil || c.placeMs == noTime {
		return c.rank()
	}
	ms := r.windows.Reach(c.placeMs)
	if c.stray { // after the punctual ones, as in place
		ms++
	}
	return c.rankAt(ms)
}

func (r *Executor) inFuture(ms int64) bool { return ms > int64(r.clockMs)+strayFutureMs }

// trustsFutureTime reports whether future times are normal for this source, as with timetables and simulations.
func (r *Executor) trustsFutureTime(s *pipeSource, ms int64) bool {
	latest, ok := r.windows.Latest(s.index)
	switch {
	case !ok:
		return s.future >= strayRunFirst
	case r.inFuture(latest):
		return ms-latest <= max(strayJumpMs, latest-int64(r.clockMs))
	}
	return s.future >= strayRun && ms-int64(r.clockMs) <= strayJumpMs
}

// rewind takes the watermark back to c's message if a clock that was ahead has moved it, or all messages would be late
// from then on. The log's time has then been as far, and the message is of the time at which it was written.
func (r *Executor) rewind(c *pipeCursor) {
	presentMs, logMs := int64(r.clockMs)+rewindSlackMs, int64(r.logMs)
	if logMs <= presentMs || r.windows == nil || c.placeMs == noTime {
		return
	}
	s := &r.sources[c.source]
	ms := c.placeMs
	writtenMs := int64(c.head().timeMs)
	latest, ok := r.windows.Latest(s.index)
	if ms > presentMs && ms > latest && ms-presentMs < logMs-ms { // nearer to the wall's time than to the log's
		s.earlyMs = ms
	}
	if !ok || latest <= presentMs || latest > logMs+rewindSlackMs || latest == s.earlyMs ||
		ms > presentMs || max(ms-writtenMs, writtenMs-ms) > rewindSlackMs {
		return
	}
	r.windows.Rewind(s.index, ms)
	r.entry.time(actionRewind, s.index, ms)
	s.freeMs = math.MinInt64
	for _, c := range s.cursors {
		c.latestMs = min(c.latestMs, ms)
	}
}

// unordered reports whether strays are the rule in c's partition, as in a history stored newest first. They close no
// window, so the state would grow without end.
func (r *Executor) unordered(c *pipeCursor) bool {
	return c.strays >= strayRun && r.op.StateBytes() >= pipeStateForStrays
}

// makesNextLate reports whether a message would make most of the next ones in its partition late.
func (r *Executor) makesNextLate(ms int64, next []int64) bool {
	late := 0
	for _, n := range next {
		if n < ms && n != noTime && r.windows.Reach(n) < ms {
			late++
		}
	}
	return late >= mergeAheadMessages/2
}

// pick returns the cursor whose message is next, or nil if none can be taken now. In a join, the side that is behind is
// read first, and the other only as far as a pair can reach, so that few messages wait for a partner.
func (r *Executor) pick() *pipeCursor {
	if r.paced == nil {
		return r.first(0)
	}
	behind, both := r.paced.Order()
	if !both && r.fellBack(1-behind) {
		if c := r.first(1 - behind); c != nil {
			return c
		}
	}
	if c := r.first(behind); c != nil || !both {
		return c
	}
	return r.first(1 - behind)
}

// fellBack reports whether a side only seems far ahead because of one wrong time, which its next message disproves.
func (r *Executor) fellBack(side int) bool {
	h := r.sources[side].heap
	other, ok := r.windows.Latest(1 - side)
	return ok && len(h) > 0 && h[0].rank.ms <= r.windows.Reach(other)
}

// first is the cursor with a source's earliest message. If that has to wait, the source is done for this step.
func (r *Executor) first(source int) *pipeCursor {
	s := &r.sources[source]
	if len(s.heap) == 0 || s.held {
		return nil
	}
	c := s.heap[0].of
	if r.windows != nil && !c.stray && r.distrusts(s, c) { // punctual messages may have been taken since it was placed
		c.stray = true
	}
	if r.windows == nil || len(s.cursors) == 1 {
		return c
	}
	until := r.holdUntil(s, c)
	if until == 0 {
		return c
	}
	s.held = true
	r.retry(until)
	r.waitsFor = timeWait{kind: waitPartitions, input: r.inputName(s)}
	return nil
}

// holdUntil is when to look at c's message again; 0: it can be taken now.
func (r *Executor) holdUntil(s *pipeSource, c *pipeCursor) (until int64) {
	ms := c.head().timeMs
	recent := ms <= r.clockMs && r.clockMs-ms < uint64(pipeIdleAfter.Milliseconds())
	switch {
	case ms > r.visibleBeforeMs && ms <= r.clockMs:
		return netpoll.Now() + int64(pipeVisiblePollInterval)
	case c.placeMs <= s.freeMs, s.clock == nil && recent: // the server's own stamps are in order once they are visible
		return 0
	}
	at := netpoll.Now()
	if s.freeMs, until = r.slowest(s, at); c.placeMs <= s.freeMs {
		return 0
	}
	if c.heldSince == 0 {
		c.heldSince = at
	}
	if at-c.heldSince >= int64(pipeHoldMax) {
		return 0
	}
	return until
}

// slowest finds the partition that is furthest behind among those that were read to their end and are not idle. It
// returns how far the others may go, and when it will be idle.
func (r *Executor) slowest(s *pipeSource, at int64) (freeMs, idleAt int64) {
	latest := r.latest()[s.index]
	freeMs = math.MaxInt64
	for _, c := range s.cursors {
		if reach, idle := r.holdsAt(s, c, latest, at); reach < freeMs {
			freeMs, idleAt = reach, idle
		}
	}
	return freeMs, idleAt
}

// holdsAt returns how far c lets the other partitions go, and until when.
func (r *Executor) holdsAt(s *pipeSource, c *pipeCursor, latest, at int64) (freeMs, idleAt int64) {
	idleAt = max(c.grewAt, s.wokeAt) + int64(pipeIdleAfter)
	if c.read < c.end || c.late || idleAt <= at {
		return math.MaxInt64, 0
	}
	if c.latestMs == noTime || r.windows.Reach(c.latestMs) < latest { // the watermark went on while it was idle
		c.latestMs = latest
	}
	if c.latestMs == noTime {
		return noTime, idleAt
	}
	return r.windows.Reach(c.latestMs), idleAt
}

// noteDrained notes that c has no more messages, so that it may hold the others back now.
func (r *Executor) noteDrained(c *pipeCursor) {
	s := &r.sources[c.source]
	if r.windows != nil && s.freeMs != math.MinInt64 {
		freeMs, _ := r.holdsAt(s, c, r.latest()[s.index], c.grewAt)
		s.freeMs = min(s.freeMs, freeMs)
	}
	if len(s.cursors) > engine.PipelinePagesMax { // or each of them would keep a page
		c.mergeCursor = mergeCursor{extent: c.extent}
	}
}

// noteTaken notes that the query was given c's message.
func (r *Executor) noteTaken(c *pipeCursor) {
	if r.windows == nil {
		return
	}
	s, ms := &r.sources[c.source], c.times[c.i]
	r.noteTime(s, c)
	c.heldSince = 0
	switch {
	case ms == noTime:
	case !r.inFuture(ms):
		s.future, s.futureMs = 0, 0
	case ms > s.futureMs:
		s.future, s.futureMs = s.future+1, ms
	default:
		s.futureMs = ms
	}
	if c.late = c.stray || ms == noTime; !c.late {
		latest, _ := r.windows.Latest(s.index)
		c.latestMs, c.late = max(c.latestMs, ms), ms < latest && r.windows.Reach(ms) < latest
	}
	if c.stray {
		c.strays++
	} else if !c.late {
		c.strays = 0
	}
}
