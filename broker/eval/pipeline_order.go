package eval

import (
	"math"
	"slices"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
)

// sourceOrder decides the order in which the messages of one input are taken. Decision 0056 has the rules.
//
// The query's watermark follows the latest time it has seen, so the read order is what keeps messages from being late:
//
//   - Partitions are merged by event time.
//   - A message waits in the log while older ones may still arrive: in a batch that is not visible yet, or in a
//     partition that is behind and not silent.
//   - A stray does not move the watermark: its time is ahead of the clock, or far ahead of the messages after it.
//
// The rows of other pipelines have their own order (pipeline_chain.go).
type sourceOrder struct {
	heap mergeHeap[*pipeCursor]
	held bool // its next message waits, so it is done for this step

	// Event time up to which no partition holds messages back, at least: for old ones, and for those that are so young
	// that silent partitions do too.
	freeMs, freeYoungMs int64

	heldSince, heldMs int64 // since when the source has been kept from which event time; 0: it has not
}

// cursorOrder is a partition's part in that.
type cursorOrder struct {
	latestMs int64  // event time that the partition has reached
	heardMs  uint64 // the log's time of its last message that was neither late nor a stray
	stray    bool   // the message at hand is a stray
	ahead    bool   // because its time is ahead of its arrival
	strays   int    // taken since heardMs
}

// place finds where c's message belongs. False: it has none.
func (r *Executor) place(c *pipeCursor) (there bool, err error) {
	s := &r.sources[c.source]
	times, err := s.nextTimes(&c.mergeCursor)
	if len(times) == 0 {
		r.readTo(c, c.next)
		return false, err
	}
	if r.recovery != nil || r.windows == nil {
		c.placeMs, c.stray = int64(c.head().timeMs), false
		return true, nil
	}
	c.ahead, c.stray = r.leadMs(s, c) > r.allowedLeadMs(), true
	switch {
	case s.previewed:
		c.placeMs = c.lowestUnread()
	case c.ahead: // the partition stays where it is, unless it has only such times, and they are coming true
		c.placeMs = c.latestMs
		arrivalMs := r.arrivalMs(c)
		if c.head().frameMs >= c.heardMs+pipeSilenceMs {
			s.comeTrue(arrivalMs)
			c.placeMs = max(c.latestMs, min(s.reachedMs, arrivalMs-pipeSilenceMs, slices.Min(times)))
		}
	case times[0] != noTime && !r.unordered(c) && r.makesNextLate(times[0], times[1:]):
		c.placeMs = noTime
	default:
		c.placeMs, c.stray = times[0], false
	}
	return true, nil
}

// rank is where c's message stands in the merge. Messages between two ends of windows cannot make each other late, so a
// pattern takes those topic by topic: changing among thousands of topics costs more than a message does. The
// messages behind c's may be older by the lateness.
func (r *Executor) rank(c *pipeCursor) mergeRank {
	if c.compacted && c.i < len(c.page.messages) {
		return c.rankAsStored()
	}
	if c.topic == 0 || r.windows == nil || r.paced != nil || c.placeMs == noTime {
		return c.rank()
	}
	return c.rankAt(r.windows.Reach(c.placeMs - r.windows.LatenessMs()))
}

// rewind takes the watermark back to c's message if the server's clock was ahead and has moved it, or all messages
// would be late from then on. The log's time has then been as far, and the message has the time of its writing.
func (r *Executor) rewind(c *pipeCursor) {
	presentMs, logMs := int64(r.clockMs)+rewindSlackMs, int64(r.logMs)
	if logMs <= presentMs || r.windows == nil || c.times[c.i] == noTime {
		return
	}
	s := &r.sources[c.source]
	ms, writtenMs := c.times[c.i], int64(c.head().timeMs)
	latest, ok := r.windows.Latest(s.index)
	if !ok || latest <= presentMs+r.allowedLeadMs() || latest > logMs+rewindSlackMs ||
		ms > presentMs || max(ms-writtenMs, writtenMs-ms) > rewindSlackMs {
		return
	}
	r.windows.Rewind(s.index, ms)
	r.entry.time(actionRewind, s.index, ms)
	s.forgetFree()
	s.reachedMs, r.writtenMs = noTime, min(r.writtenMs, ms)
	for _, c := range s.cursors {
		c.latestMs = min(c.latestMs, ms)
	}
}

// unordered reports whether strays are the rule in c's partition, as in a history stored newest first. They close no
// window, so the state would grow without end.
func (r *Executor) unordered(c *pipeCursor) bool {
	return c.strays >= mergeAheadMessages && r.op.StateBytes() >= pipeStateForStrays
}

// makesNextLate reports whether a message would make most of the next ones in its partition late.
func (r *Executor) makesNextLate(ms int64, next []int64) bool {
	late := 0
	for _, n := range next {
		if n < ms && n != noTime && r.isBehind(n, ms) {
			late++
		}
	}
	return late >= mergeAheadMessages/2
}

// isBehind reports whether a message of ms may be late once a source has reached latestMs.
func (r *Executor) isBehind(ms, latestMs int64) bool {
	return ms < latestMs && r.windows.Reach(ms) < latestMs
}

// pick returns the cursor whose message is next, or nil if none can be taken now. The source that is behind is read
// first, and the others only as far as a pair can reach, so that few messages wait for a partner.
func (r *Executor) pick() *pipeCursor {
	if r.paced == nil {
		return r.first(r.oldestSource())
	}
	behind := r.slowestSource()
	for i := range r.sources {
		if i != behind && r.isFarAhead(i, behind) && r.fellBack(i, behind) {
			if c := r.first(i); c != nil {
				return c
			}
		}
	}
	c := r.first(behind)
	for i := 0; c == nil && i < len(r.sources); i++ {
		if r.rebuild != nil || !r.isFarAhead(i, behind) {
			c = r.first(i)
		}
	}
	return c
}

// oldestSource is the one whose next message has the earliest time.
func (r *Executor) oldestSource() (oldest int) {
	for i := 1; i < len(r.sources); i++ {
		own, other := r.sources[i].heap, r.sources[oldest].heap
		if len(other) == 0 || (len(own) > 0 && own[0].rank.ms < other[0].rank.ms) {
			oldest = i
		}
	}
	return oldest
}

// slowestSource is the first of those whose event time is furthest behind.
func (r *Executor) slowestSource() (slowest int) {
	for i := 1; i < len(r.sources); i++ {
		if r.latest(i) < r.latest(slowest) {
			slowest = i
		}
	}
	return slowest
}

// isFarAhead reports whether nothing can come of a source's messages before one that is behind has some.
func (r *Executor) isFarAhead(source, behind int) bool {
	ms, behindMs := r.latest(source), r.latest(behind)
	return ms != noTime && (behindMs == noTime || ms-behindMs > r.paced.SpanMs())
}

// fellBack reports whether a source only seems far ahead because of one wrong time, which its next message disproves.
func (r *Executor) fellBack(source, behind int) bool {
	h, behindMs := r.sources[source].heap, r.latest(behind)
	return behindMs != noTime && len(h) > 0 && h[0].rank.ms <= behindMs+r.paced.SpanMs()
}

// first is the cursor with a source's earliest message. If that has to wait, the source is done for this step.
func (r *Executor) first(source int) *pipeCursor {
	s := &r.sources[source]
	if len(s.heap) == 0 || s.held {
		return nil
	}
	c := s.heap[0].of
	if s.previewed {
		s.held = r.awaitsWriters(s, c)
	} else {
		s.held = r.windows != nil && len(s.cursors) > 1 && r.awaitsPartitions(s, c)
	}
	s.held = s.held || (c.compacted && r.awaitsEarlierFrames(s, c))
	if s.held {
		return nil
	}
	return c
}

// awaitsPartitions reports whether c's message has to wait, and if so arranges to look again.
func (r *Executor) awaitsPartitions(s *pipeSource, c *pipeCursor) bool {
	m := c.head()
	if m.timeMs > r.visibleBeforeMs && m.timeMs <= r.clockMs {
		r.retry(netpoll.Now() + int64(pipeVisiblePollInterval))
		return true
	}
	if s.clock == nil && m.stamps == record.ServerStamps && s.stamps != record.OwnStamps {
		return false // the server's stamps are in order once they are visible
	}
	sinceMs, freeMs := max(m.frameMs, r.startedMs), &s.freeMs
	if sinceMs+pipeSilenceMs > s.asOfMs {
		freeMs = &s.freeYoungMs
	}
	if c.placeMs <= *freeMs {
		return false
	}
	var slowest *pipeCursor
	if *freeMs, slowest = r.slowest(s, sinceMs); c.placeMs <= max(*freeMs, r.waitedOut(s, c.placeMs)) {
		return false
	}
	r.retryIn(int64(max(slowest.heardMs, sinceMs) + pipeSilenceMs - s.asOfMs))
	r.waitsFor = timeWait{kind: waitPartition, input: slowest.name, ms: int64(slowest.stream.Partition), sql: r.sql}
	return true
}

// retryIn is retry for something that only the clock causes.
func (r *Executor) retryIn(ms int64) {
	wait := time.Duration(min(ms, pipeClockCheckMsMax)) * time.Millisecond
	r.retry(netpoll.Now() + int64(max(wait, pipeClockCheckMin)))
}

// waitedOut notes that messages which are behind keep a source from reaching ms. Only an idle timeout ends that wait:
// it then returns the time that the source may reach without them, and otherwise noTime.
func (r *Executor) waitedOut(s *pipeSource, ms int64) int64 {
	if s.heldSince == 0 || r.latest(s.index) >= s.heldMs {
		s.heldSince, s.heldMs = r.scannedAt, ms
	}
	if r.outwaited(s.heldSince) {
		return s.heldMs
	}
	return noTime
}

// outwaited reports whether the idle timeout ends a wait for a partition or a writer that is behind.
func (r *Executor) outwaited(since int64) bool {
	timeoutMs := r.times.IdleTimeoutMs
	return timeoutMs != nil && r.rebuild == nil && (r.scannedAt-since)/1e6 >= max(*timeoutMs, pipeHoldMsMin)
}

// slowest finds the partition that is furthest behind among those that were read to their end, and how far it lets the
// others go. One that has been silent, also after the log's time sinceMs, does not count. There may be none.
func (r *Executor) slowest(s *pipeSource, sinceMs uint64) (freeMs int64, slowest *pipeCursor) {
	latest := r.latest(s.index)
	freeMs = math.MaxInt64
	for _, c := range s.cursors {
		if c.read < c.end || max(c.heardMs, sinceMs)+pipeSilenceMs <= s.asOfMs {
			continue
		}
		if ms := r.lets(c, latest); ms < freeMs {
			freeMs, slowest = ms, c
		}
	}
	return freeMs, slowest
}

// lets returns how far the other partitions may go without harm to c's next message.
func (r *Executor) lets(c *pipeCursor, latest int64) int64 {
	// After a restart, or if the watermark went on while it was silent, its next message may be right at the watermark.
	if latest != noTime && (c.latestMs == noTime || r.isBehind(c.latestMs, latest)) {
		c.latestMs = latest - r.windows.LatenessMs()
	}
	if c.latestMs == noTime {
		return noTime
	}
	if r.paced != nil { // an inner join could take older messages, but its frontier promises that none come
		return c.latestMs + r.windows.LatenessMs()
	}
	return r.windows.Reach(c.latestMs)
}

func (s *sourceOrder) forgetFree() { s.freeMs, s.freeYoungMs = noTime, noTime }

// noteDrained notes that c has no more messages, so that it may hold the others back now.
func (r *Executor) noteDrained(c *pipeCursor) {
	s := &r.sources[c.source]
	if r.windows != nil {
		ms := r.lets(c, r.latest(s.index))
		s.freeYoungMs = min(s.freeYoungMs, ms)
		if c.heardMs+pipeSilenceMs > s.asOfMs {
			s.freeMs = min(s.freeMs, ms)
		}
	}
	if len(s.cursors) > engine.PipelinePagesMax { // or each of them would keep a page
		c.mergeCursor = mergeCursor{extent: c.extent}
	}
}

// noteTaken notes that the query was given c's message.
func (r *Executor) noteTaken(c *pipeCursor) {
	s, ms := &r.sources[c.source], c.times[c.i]
	if !c.piped { // the writer speaks for those
		s.noteStamps(c.head().stamps)
	}
	if r.windows == nil || r.rebuild != nil || ms == noTime {
		return
	}
	s.leadMs = max(s.leadMs, r.leadMs(s, c))
	switch {
	case c.ahead:
		s.noteAhead(ms, r.arrivalMs(c))
	case s.promisedMs != noTime: // the writers move the time
	case s.previewed:
		s.reachedMs = max(s.reachedMs, ms)
	case c.stray:
		c.strays++
	default:
		c.latestMs = max(c.latestMs, ms)
		if latest, _ := r.windows.Latest(s.index); !r.isBehind(ms, latest) {
			c.heardMs, c.strays = c.head().frameMs, 0
		}
	}
}
