package broker

import (
	"sync/atomic"
	"time"

	"ayder/engine"
	"ayder/internal/clock"
	"ayder/internal/record"
	"ayder/netpoll"
)

// clockBackMsMax is how far the clock may be set back without message times decreasing.
const clockBackMsMax = 60e3

// logClock is the clock that expires keys, messages and idempotency keys. It follows the wall clock unless the log
// holds a later time, because this machine's clock or a former leader's was once ahead. The log's time never decreases,
// so waiting for the wall clock to catch up would stop all expiry; instead it advances from the log's time by the
// monotonic clock. Messages without a time of their own still get the wall clock's.
type logClock struct {
	source     clock.Clock
	ahead      atomic.Int64         // of the monotonic clock, in milliseconds, at least
	correction func() time.Duration // of this machine's clock, if most nodes show another time; may be nil
	stamped    atomic.Uint64        // the last time given to messages
}

// wall is the wall clock in Unix milliseconds.
func (c *logClock) wall() uint64 {
	at := c.source.Now()
	if c.correction != nil {
		at = at.Add(c.correction())
	}
	return uint64(at.UnixMilli())
}

// now is the time in Unix milliseconds.
func (c *logClock) now() uint64 { return max(c.wall(), uint64(netpoll.Now()/1e6+c.ahead.Load())) }

// advance brings the time of an open batch up to now.
func (c *logClock) advance(b *record.Batch) {
	b.TimeMs = max(b.TimeMs, c.now())
	c.reached(b.TimeMs)
}

// reached notes that the log has, or is about to have, a frame of this time.
func (c *logClock) reached(ms uint64) {
	ahead := int64(ms) - netpoll.Now()/1e6
	for was := c.ahead.Load(); ahead > was && !c.ahead.CompareAndSwap(was, ahead); was = c.ahead.Load() {
	}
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

// resume has stamps go on from the log's time, after a restart.
func (c *logClock) resume() { c.stamped.Store(c.now()) }

// follow makes stamps continue from those in another leader's frame. The frame's own time is only an upper bound: once
// a clock has been ahead it stays ahead, long after the stamps have returned to the wall clock.
func (c *logClock) follow(f *record.Frame) {
	last := min(f.TimeMs, c.wall())
	it := f.Iter()
	for sec, ok := it.Next(); ok && last < f.TimeMs; sec, ok = it.Next() {
		if sec.Type != record.SectionRecords || engine.IsInternal(sec.Stream) {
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
	if bs.unseenMs.Load() == 0 { // before the stamp is taken, so that settled is never later than it
		bs.unseenMs.Store(bs.loop.broker.clock.stamped.Load())
	}
	return bs.loop.broker.clock.stamp()
}

// noteUnseen publishes the stamp of this loop's oldest batch that is not visible yet, 0 if there is none.
func (bs *batcher) noteUnseen() {
	switch {
	case len(bs.inFlight) > 0:
		bs.unseenMs.Store(bs.inFlight[0].wallMs)
	case bs.open != nil:
		bs.unseenMs.Store(bs.open.wallMs)
	default:
		bs.unseenMs.Store(0)
	}
}

// settled is a time before which every message that the server has stamped is visible. One loop's batch may still wait
// for the disk when a newer one of another loop can be read.
func (b *Broker) settled() uint64 {
	at := b.clock.stamp()
	for _, l := range b.loops {
		if ms := l.batches.unseenMs.Load(); ms != 0 {
			at = min(at, ms)
		}
	}
	return at
}
