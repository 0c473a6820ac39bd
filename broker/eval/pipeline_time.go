package eval

import (
	"math"
	"math/bits"
	"slices"

	"ayder/internal/record"
	"ayder/query"
)

// sourceTime is what moves a source's event time besides the message at hand. Decision 0056 has the rules.
type sourceTime struct {
	// These are saved in the journal.
	stamps    record.Stamps // of its messages: see noteStamps
	reachedMs int64         // the latest time of its strays that counts, once nothing holds it back
	ahead     []int64       // times that were ahead of their arrival, and do not count yet; rising
	leadMs    int64         // the most that a time was ahead

	asOfMs     uint64 // the log's time before which all that has arrived was there at the last scan
	grewAt     int64  // when a partition last grew
	idle       bool   // it has passed its idle timeout
	idleFromMs int64  // the event time that it had reached by then
}

// noteStamps takes those of the next message. One time of a producer's counts for good. Otherwise the last message
// decides, of which the log may not know who stamped it.
func (s *sourceTime) noteStamps(of record.Stamps) {
	if s.stamps = (s.stamps & record.OwnStamps) | of; s.stamps != record.ServerStamps {
		s.stamps &= record.OwnStamps
	}
}

// peekStamps is for a source of which nothing was read, as after start = 'latest'. Its last messages speak for it.
func (r *Executor) peekStamps(s *pipeSource) error {
	for _, c := range s.cursors {
		last := scanPage{large: 1}
		if err := r.fill(&last, c.between(max(c.read, 1)-1, c.read, false), 1, 1); err != nil {
			return err
		}
		if last.messages != nil {
			s.noteStamps(last.messages[0].stamps)
		}
	}
	return nil
}

// arrivalMs is when c's message came into the log. The log's time may have a lead, so it is at most the clock's.
func (r *Executor) arrivalMs(c *pipeCursor) int64 {
	if ms := c.head().frameMs; ms != 0 {
		return int64(min(ms, r.clockMs))
	}
	return int64(r.clockMs)
}

// leadMs is how far the time of c's message is ahead of its arrival. The server's own stamps never are.
func (r *Executor) leadMs(s *pipeSource, c *pipeCursor) int64 {
	if ms := c.times[c.i]; ms != noTime && (s.clock != nil || c.head().stamps != record.ServerStamps) {
		return ms - r.arrivalMs(c)
	}
	return 0
}

func (d *definition) allowedLeadMs() int64 { return d.maxAheadMs() + d.times.ShiftMs }

func (d *definition) maxAheadMs() int64 {
	if ms := d.times.MaxAheadMs; ms != nil {
		return *ms
	}
	return 0
}

// noteAhead remembers a time until the clock reaches it. Of those that differ by less than about a sixteenth of their
// lead only the latest is kept, so that a fast clock takes few places.
func (s *sourceTime) noteAhead(ms, arrivalMs int64) {
	s.comeTrue(arrivalMs) // a source may never run out of messages
	near := func(other int64) bool { return (other^ms)>>bits.Len64(uint64(max(ms-arrivalMs, 0)/16)) == 0 }
	switch i, _ := slices.BinarySearch(s.ahead, ms); {
	case i < len(s.ahead) && near(s.ahead[i]):
	case i > 0 && near(s.ahead[i-1]):
		s.ahead[i-1] = ms
	default:
		s.ahead = slices.Insert(s.ahead, i, ms)
		s.thinAhead()
	}
}

// thinAhead makes room where the times are closest together. The first stays so that one comes true, and the last
// because no further message may come.
func (s *sourceTime) thinAhead() {
	if len(s.ahead) <= pipeAheadTimesMax {
		return
	}
	closest := 1
	for i := 2; i < len(s.ahead)-1; i++ {
		if s.ahead[i+1]-s.ahead[i-1] < s.ahead[closest+1]-s.ahead[closest-1] {
			closest = i
		}
	}
	s.ahead = slices.Delete(s.ahead, closest, closest+1)
}

// comeTrue lets the times count that a clock has reached. They wait as long as the others wait for a silent partition,
// or a device with a fast clock would make those late that are a little delayed.
func (s *sourceTime) comeTrue(clockMs int64) {
	for len(s.ahead) > 0 && s.ahead[0]+pipeSilenceMs <= clockMs {
		s.reachedMs, s.ahead = max(s.reachedMs, s.ahead[0]), s.ahead[1:]
	}
}

// catchUp advances a source by the strays that it has taken, as far as its next message allows.
func (r *Executor) catchUp(c *pipeCursor) (moved bool, err error) {
	s := &r.sources[c.source]
	ms := min(c.placeMs, s.reachedMs)
	if s.previewed {
		ms = min(max(ms, min(c.placeMs, s.promisedMs), r.waitedOut(s, s.reachedMs)), s.limitMs)
	}
	latest := r.latest(s.index)
	dueMs, due := r.windows.NextDue(s.index)
	if ms <= max(latest, query.TimeMsMin) || (latest != noTime && r.paced == nil && (!due || ms < dueMs)) {
		return false, nil
	}
	return true, r.logAdvance(s.index, ms)
}

// moveTime advances a source of which nothing can be taken, if its time can move without that and something waits for
// it. Otherwise it notes what the pipeline waits for, and when to look again.
func (r *Executor) moveTime() (moved bool, err error) {
	if r.windows == nil {
		return false, nil
	}
	for i := range r.sources {
		s := &r.sources[i]
		if len(s.heap) > 0 {
			if s.previewed {
				if moved, err := r.catchUp(s.heap[0].of); moved {
					return true, err
				}
			}
			continue
		}
		needMs, blocks, forRows := r.timeNeeded(i)
		if !forRows {
			needMs = r.timeToFree(i)
		}
		if needMs == math.MaxInt64 {
			continue
		}
		ms, waitMs := r.latest(i), never
		if ms < needMs || ms == noTime {
			ms, waitMs = r.timeWithoutMessages(s, needMs)
		}
		if ms >= needMs && ms != noTime {
			return true, r.logAdvance(i, ms)
		}
		r.await(s, waitMs)
		if forRows && r.waitsFor.kind != waitOtherSide {
			r.waitsFor = r.describeWait(s, needMs, blocks, waitMs != never)
		}
	}
	return false, nil
}

// never is the wait for something that the clock does not bring.
const never int64 = math.MaxInt64

func (r *Executor) logAdvance(source int, ms int64) error {
	ms = r.beforeFirstRow(source, ms)
	r.entry.time(actionAdvance, source, ms)
	return r.advance(source, ms)
}

func (r *Executor) advance(source int, ms int64) error {
	r.rowBytesLeft = math.MaxInt
	before := r.op.StateBytes()
	if err := r.windows.Advance(source, ms, r.emit); err != nil {
		return failPipe("%v", err)
	}
	r.usedBytes += max(before-r.op.StateBytes(), 0)
	r.sources[source].forgetFree()
	return nil
}

// timeNeeded returns the time that a source must reach for the next row, or for another source to be read, which it
// then blocks.
func (r *Executor) timeNeeded(source int) (ms int64, blocks, needed bool) {
	ms, needed = r.windows.NextDue(source)
	if r.paced == nil {
		return ms, false, needed
	}
	behind := r.slowestSource()
	if r.latest(source) >= ms && r.latest(behind) < ms {
		needed = false
	}
	for other := 0; behind == source && other < len(r.sources); other++ {
		if len(r.sources[other].heap) == 0 || !r.isFarAhead(other, source) {
			continue
		}
		if free := r.latest(other) - r.paced.SpanMs(); !needed || free < ms {
			ms = free
		}
		blocks, needed = true, true
	}
	return ms, blocks, needed
}

// timeToFree returns the time to which a side of a join should move although no row waits for that, so that its buffer
// does not keep the shared memory, or the greatest int64. It moves by a whole window at least, so that this takes few
// steps, and all sources have the same goal, so that none runs on if another cannot follow.
func (r *Executor) timeToFree(source int) int64 {
	if r.paced == nil || r.op.StateBytes() <= pipeIdleBytes {
		return math.MaxInt64
	}
	ms, ok := r.paced.NextExpiry()
	ms = max(ms, r.latest(r.slowestSource())+r.paced.SpanMs())
	if !ok || r.latest(source) >= ms {
		return math.MaxInt64
	}
	return ms
}

// timeWithoutMessages returns the time that a source with nothing to read may have now, or noTime, and how long it will
// take to reach needMs.
func (r *Executor) timeWithoutMessages(s *pipeSource, needMs int64) (ms, waitMs int64) {
	ms, waitMs = noTime, never
	for _, by := range [...]func(*pipeSource, int64) (int64, int64){
		r.timeByClock, r.timeByWriters, r.timeByStrays, r.timeWhenIdle,
	} {
		at, wait := by(s, needMs)
		ms, waitMs = max(ms, at), min(waitMs, wait)
	}
	return ms, waitMs
}

// followsClock reports whether no message can come into a source that is older than the server's clock.
func (s *pipeSource) followsClock() bool {
	if s.writers != nil {
		return s.promisedMs != noTime && s.restMs != never
	}
	return s.clock == nil && s.stamps == record.ServerStamps
}

// timeByClock is for a source whose messages the server stamps. A side of a join that has no messages is taken to be
// like the other only if that has rows without it.
func (r *Executor) timeByClock(s *pipeSource, needMs int64) (ms, waitMs int64) {
	if s.previewed || s.writers != nil || !r.goesByClock(s) {
		return noTime, never
	}
	ms = r.stampedMs(r.clockMs)
	return ms, needMs - ms
}

func (r *Executor) goesByClock(s *pipeSource) bool {
	return s.followsClock() || (!s.written && s.clock == nil && r.followsOther(s))
}

// followsOther reports whether a source goes by the clock until its first message, like another with rows of its own.
func (r *Executor) followsOther(s *pipeSource) bool {
	for i := 0; r.paced != nil && i < len(r.sources); i++ {
		if i != s.index && r.paced.Outer(i) && r.sources[i].followsClock() {
			return true
		}
	}
	return false
}

// stampedMs is a time before those of all messages that the server has stamped, and that the last scan has not found.
func (r *Executor) stampedMs(clockMs uint64) int64 {
	return min(int64(r.visibleBeforeMs)-1, int64(clockMs)-clockGraceMs)
}

// timeByStrays is for the times of messages that could not move the watermark when they were taken.
func (r *Executor) timeByStrays(s *pipeSource, needMs int64) (ms, waitMs int64) {
	s.comeTrue(int64(r.clockMs))
	ms, waitMs = s.reachedMs, never
	if i, _ := slices.BinarySearch(s.ahead, needMs); i < len(s.ahead) {
		waitMs = s.ahead[i] + pipeSilenceMs - int64(r.clockMs)
	}
	if s.previewed {
		return min(ms, s.limitMs), waitMs
	}
	if ms > r.latest(s.index) {
		if freeMs, c := r.slowest(s, r.startedMs); freeMs < ms {
			return freeMs, int64(max(c.heardMs, r.startedMs) + pipeSilenceMs - s.asOfMs)
		}
	}
	return ms, waitMs
}

// timeWhenIdle lets the time of a silent source run on from its last message. Going straight to the clock would make
// the rest of a history late whose import has paused. One of several also follows the others.
func (r *Executor) timeWhenIdle(s *pipeSource, needMs int64) (ms, waitMs int64) {
	timeoutMs := r.times.IdleTimeoutMs
	if timeoutMs == nil || r.rebuild != nil || s.followsClock() {
		return noTime, never
	}
	silentMs := (r.scannedAt - max(s.grewAt, r.startedAt)) / 1e6
	if silentMs < *timeoutMs || s.asOfMs == 0 { // a writer that has yet to recover is not silent
		return noTime, *timeoutMs - silentMs
	}
	if !s.idle {
		s.idle, s.idleFromMs = true, max(r.latest(s.index), s.reachedMs, s.promisedMs)
	}
	ms, waitMs = noTime, never
	if s.idleFromMs != noTime {
		ms = min(s.idleFromMs+silentMs, max(s.idleFromMs, int64(r.clockMs)+r.times.ShiftMs))
		waitMs = needMs - ms
	}
	for i := range r.sources {
		if i != s.index {
			ms = max(ms, r.latest(i))
		}
	}
	return ms, waitMs
}
