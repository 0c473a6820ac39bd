package broker

import (
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"ayder/engine"
	"ayder/internal/clock"
	"ayder/internal/record"
)

const (
	clockBackMsMax = 60e3              // how far the clock may be set back without message times decreasing
	clockSetMsMin  = 1_735_689_600_000 // 2025: a clock that shows an earlier date has never been set
)

// logClock keeps the two times of docs/internals.md: a date is the wall's, and a span is the log's.
//
// The wall's time is whatever the clock shows. The log's time never goes back, never stands still, and is never behind
// the wall's: when the clock is set back, it goes on by the steady clock, and so has a lead. When the clock is set
// forward it jumps along, and the jump is noted (clock_jumps.go).
type logClock struct {
	source     clock.Clock
	correction func() time.Duration    // of this machine's clock, if most nodes show another time; may be nil
	saveNotes  func(*ClockNotes) error // may be nil
	logger     *slog.Logger

	alone bool // these two are set by start
	began struct {
		wallMs   uint64
		steadyMs int64
	}

	ahead   atomic.Int64  // of the steady clock, in milliseconds. Only frames raise it, not a follower's wall clock
	firstMs atomic.Uint64 // from which on this process has seen frames being written; 0: not yet
	stamped atomic.Uint64 // the last time given to messages

	mu    sync.Mutex                 // held to change or save notes, which is rare
	notes atomic.Pointer[ClockNotes] // replaced, never changed
	saved *ClockNotes
}

// start has the log's time go on from that of the last frame. Alone, a node knows its lead from its notes, and so how
// long it was stopped, unless most of the lead is gone: then the clock was probably corrected meanwhile. In a cluster
// the others may have gone on.
func (c *logClock) start(lastMs uint64, notes ClockNotes, alone bool) {
	wall, steady := c.read()
	c.alone = alone
	c.began.wallMs = wall
	c.began.steadyMs = steady
	c.saved = &notes
	c.notes.Store(&notes)
	c.ahead.Store(int64(lastMs) - steady)
	if lastMs == 0 {
		c.ahead.Store(math.MinInt64 / 2) // an empty log has no time to go on from
	}
	if alone && wall+notes.LeadMs/2 < lastMs && wall >= clockSetMsMin {
		c.advanceTo(wall+notes.LeadMs, steady, true)
	}
}

func (c *logClock) read() (wallMs uint64, steadyMs int64) {
	at, steady := c.source.Read()
	if c.correction != nil {
		at = at.Add(c.correction())
	}
	return uint64(max(at.UnixMilli(), 1)), steady.Milliseconds()
}

// wall is the wall's time in Unix milliseconds.
func (c *logClock) wall() uint64 {
	ms, _ := c.read()
	return ms
}

// now is the log's time in Unix milliseconds.
func (c *logClock) now() uint64 {
	ms, _ := c.nowAndLead()
	return ms
}

// nowAndLead is the log's time, and how far that is ahead of the wall's. The lead is only good for this moment: what is
// converted by it must not be stored.
func (c *logClock) nowAndLead() (nowMs, leadMs uint64) {
	wall, steady := c.read()
	nowMs = max(wall, uint64(max(steady+c.ahead.Load(), 0)))
	return nowMs, nowMs - wall
}

// tick is now for something that is being written.
func (c *logClock) tick() uint64 {
	wall, steady := c.read()
	ms := c.advanceTo(wall, steady, true)
	if c.firstMs.Load() == 0 {
		c.firstMs.CompareAndSwap(0, ms)
	}
	return ms
}

// advance brings the time of an open batch up to now.
func (c *logClock) advance(b *record.Batch) { b.TimeMs = max(b.TimeMs, c.tick()) }

// passBeyond makes all further frames later than a time that the log has reached.
func (c *logClock) passBeyond(ms uint64) {
	if c.now() <= ms {
		_, steady := c.read()
		c.advanceTo(ms+1, steady, false)
	}
}

// observeFrame notes that the log has a frame of this time. The frames with which a cluster begins have none.
func (c *logClock) observeFrame(ms uint64) {
	if ms == 0 {
		return
	}
	wall, steady := c.read()
	c.advanceTo(ms, steady, false)
	if c.firstMs.Load() == 0 && max(ms, wall)-min(ms, wall) < jumpMsMin { // it has caught up
		c.firstMs.CompareAndSwap(0, ms)
	}
}

// advanceTo makes the log's time at least ms, and returns it. A jump is noted and saved first, so that nothing is
// judged without the note, even after a power cut. Only the pauses in another node's frames are too many to wait for
// the disk.
func (c *logClock) advanceTo(ms uint64, steady int64, own bool) uint64 {
	if int64(ms)-steady-c.ahead.Load() >= jumpMsMin {
		c.mu.Lock()
		defer c.mu.Unlock()
		if lasting := c.recordJump(uint64(max(steady+c.ahead.Load(), 0)), ms); lasting || own {
			c.save()
		}
	}
	for {
		if was, ahead := c.ahead.Load(), int64(ms)-steady; was >= ahead || c.ahead.CompareAndSwap(was, ahead) {
			return uint64(steady + max(was, ahead))
		}
	}
}

// deliveryMs is the log's time at which a message of a frame may be handed to a worker.
//
// A delay counts from the frame's time. The stored distance also includes how long the batch had been open when the
// message came, so that the date is right for those who read it as one, as links do. So a job is never early, but may
// be late by that much, and then be due after one with the same delay in the next batch.
func (c *logClock) deliveryMs(m *record.Record, frameMs, nowMs, leadMs uint64) uint64 {
	switch {
	case m.DeliverAtMs == 0:
		return min(m.TimeMs+leadMs, nowMs)
	case m.IsDelay && frameMs != 0:
		return c.notes.Load().written(frameMs, nowMs, 0) + m.DeliverAtMs - m.TimeMs
	}
	return m.DeliverAtMs + leadMs
}

// misdated reports that a section was written before a past date, although its messages have a date in the future
// from a clock that was ahead. They would end every later search by time.
func misdated(sec *record.Section, sinceMs, wallMs, leadMs uint64) bool {
	if sinceMs == 0 || sinceMs > wallMs || sec.FrameMs <= wallMs+clockBackMsMax || sec.FrameMs >= sinceMs+leadMs {
		return false
	}
	it := sec.Records()
	m, _ := it.Next()
	return m.TimeMs <= sec.FrameMs && sec.FrameMs-m.TimeMs < jumpMsMin
}

// stamp returns the time for messages that have none. If the wall clock is set back a little, it holds still, or
// messages would fall into closed windows. A large step back means that the clock was wrong before, and is followed.
func (c *logClock) stamp() uint64 {
	for {
		last := c.stamped.Load()
		at := c.wall()
		if at <= last && last-at <= clockBackMsMax {
			return last
		}
		if c.stamped.CompareAndSwap(last, at) {
			return at
		}
	}
}

// resumeStamps has stamps go on from the log's time, after a restart. The wall clock has no part in that: if it
// is ahead for now, nothing was stamped with it yet.
func (c *logClock) resumeStamps() {
	_, steady := c.read()
	c.stamped.Store(uint64(max(steady+c.ahead.Load(), 0)))
}

// followStamps makes stamps continue from those in another leader's frame. The frame's own time is only an upper bound:
// once a clock has been ahead it stays ahead, long after the stamps have returned to the wall clock.
func (c *logClock) followStamps(f *record.Frame) {
	last := min(f.TimeMs, c.wall())
	it := f.Iter()
	for sec, ok := it.Next(); ok && last < f.TimeMs; sec, ok = it.Next() {
		if sec.Type != record.SectionRecords || engine.IsInternal(sec.Stream) {
			continue
		}
		if c, ok := sec.Compressed(); ok { // if one of its records has the server's time, all have
			if c.NewestMs <= f.TimeMs {
				last = max(last, c.NewestMs)
			}
			continue
		}
		var m record.Record
		for records := sec.Records(); last < f.TimeMs && records.Read(&m); {
			if m.TimeMs <= f.TimeMs { // a later one is the producer's own
				last = max(last, m.TimeMs)
			}
		}
	}
	for was := c.stamped.Load(); last > was && !c.stamped.CompareAndSwap(was, last); was = c.stamped.Load() {
	}
}

// stamp is the time for the messages of a batch that is being opened.
func (bs *batcher) stamp() uint64 {
	if bs.oldestPendingMs.Load() == 0 { // before the stamp is taken, so that visibleBeforeMs is never later than it
		bs.oldestPendingMs.Store(bs.loop.broker.clock.stamped.Load())
	}
	return bs.loop.broker.clock.stamp()
}

// publishOldestPending publishes the stamp of this loop's oldest batch that is not visible yet, 0 if there is none.
func (bs *batcher) publishOldestPending() {
	switch {
	case len(bs.inFlight) > 0:
		bs.oldestPendingMs.Store(bs.inFlight[0].wallMs)
	case bs.open != nil && !bs.open.mayHaveLingered(): // which is renewed before it takes a message
		bs.oldestPendingMs.Store(bs.open.wallMs)
	default:
		bs.oldestPendingMs.Store(0)
	}
}

// visibleBeforeMs is a time before which every message that the server has stamped is visible. One loop's batch may
// still wait for the disk when a newer one of another loop can be read.
func (b *Broker) visibleBeforeMs() uint64 {
	at := b.clock.stamp()
	for _, l := range b.owners {
		if ms := l.batches.oldestPendingMs.Load(); ms != 0 {
			at = min(at, ms)
		}
	}
	return at
}
