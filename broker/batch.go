package broker

import (
	"cmp"
	"errors"
	"slices"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/raftlog"
)

// commit is one batch and those who wait for it.
//
// Group commit paces itself by the disk. What arrived in one turn is in the open batch at EndTurn. That goes to the log
// if fewer than Options.CommitsInFlight batches are under way, and else keeps filling (see also gather.go).
type commit struct {
	batch     *record.Batch
	loop      *Loop
	waiters   []Waiter
	submitted int64
	messages  int

	// As of when it was opened.
	wallMs   uint64 // the time of messages that bring none
	term     uint32
	shortage aof.Shortage

	synced    bool // on this node's disk
	onSynced  func(*record.Batch)
	pipelines bool // it creates or deletes one
	expires   bool // it deletes the offsets of unused groups
}

// room returns the open batch with room for size more bytes, and opens one if need be. On a full disk the log has space
// for small commands only, so each write names the shortage from which on it is refused.
func (l *Loop) room(refused aof.Shortage, size int) (*commit, error) {
	if size > l.broker.options.FrameBytesMax-batchOverheadMax {
		return nil, problem.TooLarge.With(
			"the lines with their keys and headers are too large for one batch; split them")
	}
	if l.failed != nil { // even if one is open: the batches that it builds on may have failed
		return nil, problem.StorageFailed
	}
	c := l.open
	switch {
	case c == nil:
	case c.shortage >= refused:
		return nil, problem.DiskFull
	case c.takes(size):
		if !l.claim(c.batch.Size() + size) {
			return nil, ErrStall
		}
		return c, nil
	case !l.submit():
		return nil, ErrStall
	}
	return l.openCommit(refused, size)
}

// opener is room for the engine's commands, which ask for a batch only if they have something to write.
func (l *Loop) opener(refused aof.Shortage) engine.Opener {
	return func(size int) (*record.Batch, error) {
		c, err := l.room(refused, size)
		if err != nil {
			return nil, err
		}
		return c.batch, nil
	}
}

func (l *Loop) openCommit(refused aof.Shortage, size int) (*commit, error) {
	shortage, err := l.admit()
	switch {
	case err != nil:
		return nil, err
	case shortage >= refused:
		return nil, problem.DiskFull
	case !l.claim(size):
		return nil, ErrStall
	}
	c := l.newCommit()
	c.shortage, c.term = shortage, l.term.number
	c.wallMs = l.stamp()
	l.broker.clock.advance(c.batch)
	if disks := l.broker.options.WriteDisks; disks > 0 && l.replicas != nil {
		l.concern = concernOf(disks, l.replicas.Holders(0))
	}
	l.open = c
	return c, nil
}

// claim makes sure that the log has room for an open batch of size bytes. It asks in steps, so that most requests take
// no lock.
func (l *Loop) claim(size int) bool {
	return l.shared == nil || l.shared.Claim((size/batchOverheadMax+2)*batchOverheadMax)
}

// takes tells whether a request of size bytes may still go into c.
func (c *commit) takes(size int) bool {
	if c.batch.Empty() && len(c.waiters) == 0 {
		return true
	}
	most := BatchBytes
	if c.shortage != aof.NoShortage {
		most = c.loop.broker.options.ShortBatchBytes
	}
	return c.batch.Fits(size, most) && len(c.waiters) < waitersMax
}

// admit asks the log whether another batch may be opened, and during what shortage.
func (l *Loop) admit() (aof.Shortage, error) {
	if l.term.over {
		return aof.NoShortage, ErrNotLeader
	}
	err := l.log.Admit()
	switch {
	case err == nil:
		return aof.NoShortage, nil
	case errors.Is(err, ErrNotLeader):
		return aof.NoShortage, ErrNotLeader
	case errors.Is(err, aof.ErrBusy):
		return aof.NoShortage, ErrStall
	case errors.Is(err, aof.ErrNoSpace):
		if shortage := l.broker.shortage(); shortage != aof.NoShortage {
			return shortage, nil
		}
		if l.broker.options.Shortage != nil {
			return aof.NoShortage, ErrStall // space has just come back
		}
		return aof.NoRoom, nil
	}
	l.fail(err)
	return aof.NoShortage, problem.StorageFailed.With("%v", err)
}

func (l *Loop) newCommit() *commit {
	if n := len(l.idle); n > 0 {
		c := l.idle[n-1]
		l.idle = l.idle[:n-1]
		return c
	}
	c := &commit{batch: record.NewBatch(), loop: l}
	c.batch.Tag = c
	c.batch.Done = l.done
	c.onSynced = func(*record.Batch) { c.synced = true; l.waits.scan(netpoll.Now()) }
	return c
}

// inFlightMax is how many batches may be under way for c to follow them at once. A batch that nobody
// waits for gains nothing from overlapping another: it goes on filling, which costs fewer commits.
func (l *Loop) inFlightMax(c *commit) int {
	if len(c.waiters) == 0 && c.batch.Fits(0, BatchBytes) {
		return 1
	}
	return l.broker.options.CommitsInFlight
}

// submit gives the open batch to the log if that may take one more now.
func (l *Loop) submit() bool {
	c := l.open
	if c == nil || len(l.inFlight) >= l.inFlightMax(c) {
		return c == nil
	}
	l.open = nil
	if c.batch.Empty() { // every request that wanted it was refused
		if l.shared != nil {
			l.shared.Release()
		}
		l.idle = append(l.idle, c)
		return true
	}
	l.broker.clock.advance(c.batch) // idempotency keys and retention count from the frame's time
	c.submitted = netpoll.Now()
	l.inFlight = append(l.inFlight, c)
	l.log.Append(c.batch)
	return true
}

// LastBatch is the newest batch that is not committed, nil if there is none.
func (l *Loop) LastBatch() *record.Batch {
	if l.open != nil && !l.open.batch.Empty() {
		return l.open.batch
	}
	if n := len(l.inFlight); n > 0 {
		return l.inFlight[n-1].batch
	}
	return nil
}

// uncommitted yields the batches in flight, oldest first, and then the open one.
func (l *Loop) uncommitted(yield func(*commit) bool) {
	for _, c := range l.inFlight {
		if !yield(c) {
			return
		}
	}
	if l.open != nil {
		yield(l.open)
	}
}

// done is called by the log, in log order: the batch is durable, or leadership was lost, or the log has stopped.
func (l *Loop) done(b *record.Batch, err error) {
	c, lost := b.Tag.(*commit), errors.Is(err, raftlog.ErrLeadershipLost)
	if lost && c.term == l.term.number {
		l.endTermAt(c, err) // which fails the waiters of this batch and of all after it
	}
	i := slices.Index(l.inFlight, c)
	if i < 0 || i > 0 && c.term == l.term.number && l.inFlight[i-1].term == c.term {
		panic("bug: batches became durable out of order")
	}
	l.inFlight = slices.Delete(l.inFlight, i, i+1)

	at := netpoll.Now()
	switch {
	case err == nil:
		l.gatherAfter(c, at)
		l.timeCommit(at - c.submitted)
		l.apply(c)
		l.commits.Observe(at-c.submitted, c.messages, b.Size())
		l.waits.committed(c, at)
	case lost:
		l.commits.Failures.Add(1)
		c.fail(problem.LeadershipLost)
	default:
		l.commits.Failures.Add(1)
		l.fail(err)
		l.waits.endTrailing()
		l.shard.RollbackCommands()
		c.fail(problem.StorageFailed)
	}
	l.recycle(c)
	if len(l.inFlight) > 0 && l.inFlight[0].synced {
		l.waits.scan(at) // what waited behind this batch's answers may go
	}
}

// apply makes a durable batch visible.
func (l *Loop) apply(c *commit) {
	if f := c.batch.Frame(); c.term == l.term.number {
		l.applied(&f, l.shard.Apply(f))
	} else {
		l.applyForeign(f)
	}
	if c.pipelines {
		l.broker.postAll(func(l *Loop) { l.pipelines.reconcile() })
	}
}

// applyForeign applies this shard's sections of a frame that another node made, or this one in a past term.
func (l *Loop) applyForeign(f record.Frame) {
	l.applied(&f, l.shard.ApplyCommitted(f))
	l.broker.clock.follow(&f)
}

func (l *Loop) applied(f *record.Frame, err error) {
	if err != nil {
		panic("bug: " + err.Error())
	}
	l.broker.clock.reached(f.TimeMs)
	l.notifier.applied(f)
}

// recycle makes a commit that owes nothing ready for use again.
func (l *Loop) recycle(c *commit) {
	clear(c.waiters)
	c.waiters, c.messages, c.synced, c.pipelines, c.expires = c.waiters[:0], 0, false, false, false
	c.batch.Reset(batchBytesKept)
	l.idle = append(l.idle, c)
}

// fail notes that the log has stopped. The open batch goes to the log like any other: it comes back with the error
// after those in flight, so that answers keep their order.
func (l *Loop) fail(err error) {
	l.failed = cmp.Or(l.failed, err)
	if l.broker.failure.CompareAndSwap(nil, &err) {
		l.broker.options.Logger.Error("the log has stopped: every write is refused from now on", "error", err)
	}
}
