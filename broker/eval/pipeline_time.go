package eval

import (
	"errors"
	"fmt"
	"math"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/netpoll"
)

// sourceTime is what a pipeline has learned of the clocks behind a source. It is saved in the journal.
//
// A message is punctual unless its event time is ahead of its arrival in the log. While punctual messages keep coming,
// one that is ahead has a wrong clock, and must not make the others late. But a program may also write times ahead on
// purpose, to close its last window or in a simulation. So they are believed once the punctual ones have stopped.
type sourceTime struct {
	stamps engine.Stamps // of the messages so far

	punctual                     uint64 // messages, since one that was ahead was last believed
	punctualSinceMs, punctualMs  int64  // when the first and the last of them arrived
	ahead                        uint64 // messages that were not believed, since the last punctual one
	firstAheadMs, highestAheadMs int64  // the first and the highest of their times, without outliers
}

// oddStamps is a bit beside those of engine.Stamps: a message's timestamp is far from its frame's time.
const oddStamps engine.Stamps = 1 << 7

// hasOwnTimes reports whether the server's clock says nothing about the times of a source. Its partitions know that
// exactly, but only of the messages that this process has written. Others are judged by their frames.
func (s *pipeSource) hasOwnTimes() bool {
	return s.clock != nil || s.stamps&engine.OwnStamps != 0 || s.stamps == oddStamps
}

// arrivalMs is when c's message came into the log. The log's time may have a lead, so it is at most the clock's.
func (r *Executor) arrivalMs(c *pipeCursor) int64 {
	if ms := c.head().frameMs; ms != 0 {
		return int64(min(ms, r.clockMs))
	}
	return int64(r.clockMs)
}

// aheadMs is how far the time of c's message is ahead of its arrival. The server's own stamps never are.
func (r *Executor) aheadMs(s *pipeSource, c *pipeCursor) int64 {
	if ms := c.times[c.i]; ms != noTime && s.hasOwnTimes() {
		return ms - r.arrivalMs(c)
	}
	return math.MinInt64
}

// aheadSlackMs is by how much a message may be ahead and still be punctual.
func (r *Executor) aheadSlackMs() int64 { return min(r.windows.LatenessMs(), punctualSlackMs) }

// distrusts reports whether c's message is ahead, and must not move the watermark.
func (r *Executor) distrusts(s *pipeSource, c *pipeCursor) bool {
	return r.aheadMs(s, c) > r.aheadSlackMs() && s.punctual >= strayRun && r.arrivalMs(c) < r.trustAtMs(s)
}

func (r *Executor) isTooFarAhead(aheadMs int64) bool {
	return r.times.MaxAheadMs != nil && aheadMs > *r.times.MaxAheadMs
}

// trustAtMs is when times ahead will be believed, unless a punctual message comes first. The more punctual ones there
// were, and the longer they have been coming, the later that is.
func (r *Executor) trustAtMs(s *pipeSource) int64 {
	if s.ahead >= min(trustFactor*s.punctual, trustAheadMax) {
		return math.MinInt64
	}
	pause := max(trustFactor*(s.punctualMs-s.punctualSinceMs), trustPauseMsMin)
	if s.ahead >= strayRun {
		pause = min(pause, trustRunPauseMs)
	}
	return s.punctualMs + pause
}

// noteTime learns from the message of c that was taken.
func (r *Executor) noteTime(s *pipeSource, c *pipeCursor) {
	r.noteStamp(s, c.head())
	ahead := r.aheadMs(s, c)
	ms := c.times[c.i]
	switch {
	case ahead == math.MinInt64, r.isTooFarAhead(ahead):
	case ahead <= r.aheadSlackMs():
		s.punctualMs = max(s.punctualMs, r.arrivalMs(c))
		if s.punctual == 0 {
			s.punctualSinceMs = s.punctualMs
		}
		s.punctual++
		s.ahead = 0
	case !c.stray && s.punctual >= strayRun: // those that were not believed before it now are: see timeAhead
		s.punctual, s.punctualMs = 0, 0
	case c.stray && (s.punctual >= strayRun || !c.outlier):
		s.ahead++
		if s.ahead == 1 {
			s.firstAheadMs, s.highestAheadMs = noTime, noTime
		}
		if !c.outlier {
			s.highestAheadMs = max(s.highestAheadMs, ms)
			if s.firstAheadMs == noTime {
				s.firstAheadMs = ms
			}
		}
	}
}

// noteOldStamps looks at the last message that was read of each partition, since steps of the old format do not say
// whose timestamps they had. One that is damaged says nothing.
func (r *Executor) noteOldStamps() error {
	r.clockMs, r.logMs = r.env.Stamp(), r.env.Now()
	for i := range r.sources {
		s := &r.sources[i]
		for _, c := range s.cursors {
			if c.read == 0 {
				continue
			}
			last := scanPage{large: 1}
			switch err := r.fill(&last, c.between(c.read-1, c.read, false), 1, 1); {
			case errors.Is(err, problem.TierUnavailable):
				return err
			case err == nil && last.messages != nil:
				r.noteStamp(s, &last.messages[0])
			}
		}
	}
	return nil
}

// noteStamp notes a timestamp that the server's clock cannot have given.
func (r *Executor) noteStamp(s *pipeSource, m *pageMessage) {
	age := int64(m.frameMs - m.timeMs)
	lead := int64(r.logMs) - int64(r.clockMs)
	if m.frameMs != 0 && (age < 0 || (age > stampAgeMsMax && max(age-lead, lead-age) > stampAgeMsMax)) {
		s.stamps |= oddStamps
	}
}

// moveTime advances a source that has nothing to read, if its time can move without messages and something waits for
// that. Otherwise it notes what the pipeline waits for, and when to look again.
func (r *Executor) moveTime() (moved bool, err error) {
	if r.windows == nil {
		return false, nil
	}
	latest := r.latest()
	for i := range r.pipe.Spec().Inputs {
		s := &r.sources[i]
		if len(s.heap) > 0 {
			continue
		}
		needMs, blocks, forRows := r.timeNeeded(i, latest)
		if !forRows {
			needMs = r.timeToFree(i, latest)
		}
		if needMs == math.MaxInt64 {
			continue
		}
		ms, waitMs := latest[i], int64(math.MaxInt64)
		if ms < needMs || ms == noTime {
			ms, waitMs = r.timeWithoutMessages(s, needMs)
		}
		if ms >= needMs && ms != noTime {
			r.entry.time(actionAdvance, i, ms)
			return true, r.advance(i, ms)
		}
		if waitMs != math.MaxInt64 {
			wait := time.Duration(min(waitMs, pipeClockCheckMsMax)) * time.Millisecond
			r.retry(netpoll.Now() + int64(max(wait, pipeClockCheckMin)))
		}
		if forRows && r.waitsFor.kind != waitOtherSide {
			r.waitsFor = r.describeWait(s, needMs, blocks, waitMs != math.MaxInt64)
		}
	}
	return false, nil
}

func (r *Executor) advance(source int, ms int64) error {
	r.rowBytesLeft = math.MaxInt
	before := r.op.StateBytes()
	if err := r.windows.Advance(source, ms, r.emit); err != nil {
		return failPipe("%v", err)
	}
	r.usedBytes += max(before-r.op.StateBytes(), 0)
	r.sources[source].freeMs = math.MinInt64
	return nil
}

// timeNeeded returns the time that a source must reach for the next row, or for the other side of a join to be read,
// which it then blocks.
func (r *Executor) timeNeeded(source int, latest [engine.PipelineInputsMax]int64) (ms int64, blocks, needed bool) {
	ms, needed = r.windows.NextDue(source)
	if r.paced == nil {
		return ms, false, needed
	}
	other := 1 - source
	if latest[source] >= ms && latest[other] < ms {
		needed = false
	}
	if behind, both := r.paced.Order(); behind != source || both || len(r.sources[other].heap) == 0 {
		return ms, false, needed
	}
	if free := latest[other] - r.windows.Reach(0); !needed || free < ms {
		ms = free
	}
	return ms, true, true
}

// timeToFree returns the time to which a side of a join should move although no row waits for that, so that its buffer
// does not keep the shared memory, or the greatest int64. It moves by a whole window at least, so that this takes few
// steps, and both sides have the same goal, so that neither runs on if the other cannot follow.
func (r *Executor) timeToFree(source int, latest [engine.PipelineInputsMax]int64) int64 {
	if r.paced == nil || r.op.StateBytes() <= pipeIdleBytes {
		return math.MaxInt64
	}
	ms, ok := r.paced.NextExpiry()
	ms = max(ms, r.windows.Reach(min(latest[0], latest[1])))
	if !ok || latest[source] >= ms {
		return math.MaxInt64
	}
	return ms
}

// timeWithoutMessages returns the time that a source with nothing to read may have now, or noTime, and how long it will
// take to reach needMs, or the greatest int64 if only a message can get it there.
func (r *Executor) timeWithoutMessages(s *pipeSource, needMs int64) (ms, waitMs int64) {
	ms, waitMs = noTime, math.MaxInt64
	for _, by := range [...]func(*pipeSource, int64) (int64, int64){r.timeByClock, r.timeWhenIdle, r.timeAhead} {
		at, wait := by(s, needMs)
		ms, waitMs = max(ms, at), min(waitMs, wait)
	}
	return ms, waitMs
}

// timeByClock is for a source whose messages the server stamps: none can come that is older than its clock.
func (r *Executor) timeByClock(s *pipeSource, needMs int64) (ms, waitMs int64) {
	if s.hasOwnTimes() {
		return noTime, math.MaxInt64
	}
	// A side of a join that has shown no timestamps is probably like the other: its import may be still to come.
	if r.paced != nil && s.stamps == 0 && r.sources[1-s.index].hasOwnTimes() {
		return noTime, math.MaxInt64
	}
	// If all its messages are from before a restart, producers with their own times may still be reconnecting.
	runMs := (netpoll.Now() - r.startedAt) / 1e6
	if s.written && s.stamps == 0 && runMs < unknownStampsWaitMs {
		return noTime, unknownStampsWaitMs - runMs
	}
	ms = min(int64(r.visibleBeforeMs)-1, int64(r.clockMs)-clockGraceMs)
	return ms, needMs - ms
}

// timeWhenIdle lets the time of a silent source run on from its last message. Going straight to the clock would make
// the rest of a history late whose import has paused. A silent side of a join also follows the other one.
func (r *Executor) timeWhenIdle(s *pipeSource, needMs int64) (ms, waitMs int64) {
	timeoutMs := r.times.IdleTimeoutMs
	if timeoutMs == nil {
		return noTime, math.MaxInt64
	}
	silentMs := (netpoll.Now() - max(s.grewAt, r.startedAt)) / 1e6
	if silentMs < *timeoutMs {
		return noTime, *timeoutMs - silentMs
	}
	latest := r.latest()
	if !s.idle {
		s.idle, s.idleFromMs = true, latest[s.index]
	}
	ms, waitMs = noTime, math.MaxInt64
	if s.idleFromMs != noTime {
		ms = min(s.idleFromMs+silentMs, max(s.idleFromMs, int64(r.clockMs)))
		waitMs = needMs - ms
	}
	if r.paced != nil {
		ms = max(ms, latest[1-s.index])
	}
	return ms, waitMs
}

// timeAhead is for times that were ahead and have not been contradicted. They come true with the clock, or are believed
// when the punctual messages have stopped.
func (r *Executor) timeAhead(s *pipeSource, needMs int64) (ms, waitMs int64) {
	if s.ahead == 0 || s.highestAheadMs == noTime || s.highestAheadMs < needMs {
		return noTime, math.MaxInt64
	}
	clockMs := int64(r.clockMs)
	// The punctual ones could not come while the server was down, and lower times may still come in other partitions.
	quietAt := max(r.startedAt+trustPauseMsMin*1e6, s.grewAt+int64(pipeIdleAfter))
	trustMs := max(r.trustAtMs(s), clockMs+(quietAt-netpoll.Now())/1e6)
	switch {
	case clockMs >= trustMs:
		return s.highestAheadMs, 0
	case clockMs >= s.firstAheadMs:
		return min(clockMs, s.highestAheadMs), min(trustMs, needMs) - clockMs
	}
	return noTime, min(trustMs, s.firstAheadMs) - clockMs
}

// watermark returns nil if there is none yet.
func (r *Executor) watermark() *int64 {
	of := r.watermarks()
	ms := of[0]
	if r.paced != nil {
		ms = min(ms, of[1])
	}
	if ms == noTime {
		return nil
	}
	return &ms
}

// timeWait is what a pipeline waits for before it reads on or gives its next row.
type timeWait struct {
	kind  waitKind
	input string
	ms    int64
	sql   bool // the pipeline is written in SQL
}

type waitKind uint8

const (
	waitNothing waitKind = iota
	waitPartitions
	waitTime
	waitMessage
	waitOtherSide
	waitTable
)

func (r *Executor) describeWait(s *pipeSource, needMs int64, blocks, timeMoves bool) timeWait {
	w := timeWait{waitMessage, r.inputName(s), needMs, r.sql}
	if timeMoves {
		w.kind = waitTime
	} else if blocks {
		w.kind = waitOtherSide
	}
	return w
}

func (r *Executor) inputName(s *pipeSource) string {
	if p := r.pipe.Spec().Inputs[s.index].Pattern; p != nil {
		return p.Glob
	}
	return s.cursors[0].name
}

// String is empty if it waits only for more messages.
func (w timeWait) String() string {
	at := time.UnixMilli(w.ms).UTC().Format("2006-01-02T15:04:05.000Z")
	advice := "set window.idle_timeout_ms to go on without one"
	if w.sql {
		advice = "give the pipeline WITH (idle_timeout = INTERVAL '1 minute') to go on without one"
	}
	switch w.kind {
	case waitPartitions:
		return fmt.Sprintf("partitions of %q that are behind", w.input)
	case waitTable:
		return fmt.Sprintf("table %q to be loaded", w.input)
	case waitTime:
		return fmt.Sprintf("the time of %q to reach %s", w.input, at)
	case waitMessage:
		return fmt.Sprintf("a message in %q with a time of %s or later; %s", w.input, at, advice)
	case waitOtherSide:
		return fmt.Sprintf("a message in %q with a time of %s or later, before it reads more of the other side; %s",
			w.input, at, advice)
	}
	return ""
}
