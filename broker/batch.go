package broker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/congestion"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/raftlog"
)

// batcher collects a loop's writes in batches, and sees each through the log.
//
// Group commit paces itself by the disk. What arrived in one turn is in the open batch at EndTurn. That goes to the log
// if Options.Window admits it, and else keeps filling (see also batch_linger.go).
// A batch with nothing but consumers' progress may wait for another write (batch_commits.go).
type batcher struct {
	loop   *Loop
	log    Log
	shared Shared // log, or nil if that does not implement Shared
	failed error  // why the log stopped
	stats  *metrics.CommitStats

	held            bool            // for an atomic request: nobody else adds to the open batch, or submits it
	upkeep          bool            // the loop does its own work, which may go into a batch that is full
	open            *pendingBatch   // being filled; nil until a request needs it
	inFlight        []*pendingBatch // given to the log, oldest first
	idle            []*pendingBatch // for reuse
	begun           uint32          // batches, for round robin
	begunAt         int64           // when the last began, by the loop's clock
	oldestPendingMs atomic.Uint64   // read by workers: see Broker.visibleBeforeMs
	holdsSpace      atomic.Bool     // a batch may be lingering; other loops clear it: see hurryOthers

	linger      linger
	clients     closedLoop
	pace        pace
	slowCommits int // in a row, up to slowCommitsMax, that took longer than Options.BusyPollNs
}

func (bs *batcher) start(l *Loop) {
	bs.loop, bs.stats = l, metrics.NewCommitStats()
	if !l.OwnsShard() {
		bs.log = noLog{}
		return
	}
	var err error
	wake := func() { l.net.Post(func() {}) } // Any post ends the wait, and EndTurn delivers.
	if bs.log, err = l.broker.options.OpenLog(l.net, wake); err != nil {
		bs.log = brokenLog{err}
		bs.fail(fmt.Errorf("loop %d: %w", l.index, err))
	}
	bs.shared, _ = bs.log.(Shared)
}

// brokenLog refuses everything.
type brokenLog struct{ err error }

func (b brokenLog) Admit() error { return b.err }

func (b brokenLog) Append(*record.Batch) { panic("bug: append to a log that admits nothing") }

func (b brokenLog) Deliver() {}

func (b brokenLog) PrepareAppend(batch *record.Batch) { b.Append(batch) }
func (b brokenLog) AppendPrepared([]*record.Batch)    { b.Append(nil) }
func (b brokenLog) CancelPrepared([]*record.Batch)    { b.Append(nil) }

// noLog is the log of a loop that owns no shard.
type noLog struct{ brokenLog }

func (noLog) Admit() error { panic("bug: a write on a loop that owns no shard") }

func (bs *batcher) busy() bool {
	return len(bs.inFlight) > 0 || bs.open != nil || (bs.shared != nil && bs.shared.Writing())
}

// pendingBatch is a batch that is not committed yet, and those who wait for it.
type pendingBatch struct {
	batch       *record.Batch
	loop        *Loop
	waiters     []Waiter
	submitted   int64
	closedMs    uint64 // the batch's time when it was closed
	closedBytes int    // and its size
	messages    int
	upkeepBytes int // that were added since it was full
	lingering   lingeringCommits

	// As of when it was opened, or renewed.
	wallMs   uint64 // the default timestamp of messages
	opened   int64  // by the loop's clock
	term     uint32
	shortage aof.Shortage

	synced    bool // on this node's disk
	onSynced  func(*record.Batch)
	pipelines bool // it creates or deletes a pipeline
	expires   bool // it deletes the offsets of unused groups
	large     bool // it may keep much memory between uses
}

// timeMs is not later than the time of p's frame. The time in a batch in flight belongs to the log, which may set it
// on another goroutine.
func (p *pendingBatch) timeMs() uint64 {
	if p == p.loop.batches.open {
		return p.batch.TimeMs
	}
	return p.closedMs
}

var errBatchTooLarge = problem.TooLarge.With(
	"the lines with their keys and headers are too large for one batch; split them")

// batchFor returns the open batch with space for size more bytes, and opens one if need be. On a full disk the log has
// space for small commands only, so each write names the shortage from which on it is refused.
func (bs *batcher) batchFor(refuseAt aof.Shortage, size int) (*pendingBatch, error) {
	spare := bs.loop.broker.options.FrameBytesMax - batchOverheadMax - size
	if spare < 0 {
		return nil, errBatchTooLarge
	}
	splits := min(record.SplitBytesFor(size), spare)
	p, err := bs.findBatch(refuseAt, size+splits)
	if err == nil {
		p.batch.AllowSplits(splits)
	}
	return p, err
}

func (bs *batcher) findBatch(refuseAt aof.Shortage, size int) (*pendingBatch, error) {
	if bs.failed != nil { // even if one is open: the batches that it builds on may have failed
		return nil, problem.StorageFailed
	}
	p := bs.open
	switch {
	case bs.held:
		return nil, ErrStall
	case p == nil:
	case p.mayHaveLingered() && !bs.readmit(p):
		if !bs.submit() {
			return nil, ErrStall
		}
	case p.shortage >= refuseAt:
		return nil, bs.loop.broker.errDiskFull()
	case p.fits(size):
		return bs.extend(p, size)
	case bs.submit():
	case bs.upkeep && p.fitsUpkeep(size):
		p.upkeepBytes += size
		return bs.extend(p, size)
	default:
		return nil, ErrStall
	}
	return bs.openBatch(refuseAt, size)
}

func (bs *batcher) extend(p *pendingBatch, size int) (*pendingBatch, error) {
	if !bs.reserveLogSpace(p.batch.Size() + size) {
		return nil, ErrStall
	}
	return p, nil
}

// opener is batchFor for the engine's commands, which ask for a batch only if they have something to write.
func (bs *batcher) opener(refuseAt aof.Shortage) engine.Opener {
	return func(size int) (*record.Batch, error) {
		p, err := bs.batchFor(refuseAt, size)
		if err != nil {
			return nil, err
		}
		return p.batch, nil
	}
}

// refusedFrom is the shortage from which on a consumer group may not write that many bytes.
func refusedFrom(size int) aof.Shortage {
	if size > aof.ShortBatchBytes {
		return aof.NoData
	}
	return aof.NoCommits
}

func (bs *batcher) openBatch(refuseAt aof.Shortage, size int) (*pendingBatch, error) {
	shortage, err := bs.admit()
	switch {
	case err != nil:
		return nil, err
	case shortage >= refuseAt:
		return nil, bs.loop.broker.errDiskFull()
	case shortage == aof.NoShortage && bs.loop.mustAwaitEpoch(), !bs.reserveLogSpace(size):
		return nil, ErrStall
	}
	p := bs.openAdmitted(shortage)
	if shortage == aof.NoShortage && bs.loop.index == engine.CatalogueShard { // A full disk takes no messages.
		bs.loop.addEpoch(p.batch)
	}
	return p, nil
}

func (bs *batcher) openAdmitted(shortage aof.Shortage) *pendingBatch {
	p := bs.newBatch()
	p.shortage = shortage
	p.term = bs.loop.term.number
	p.upkeepBytes = 0
	p.lingering = lingeringCommits{}
	bs.renew(p)
	bs.open = p
	return p
}

// renew gives a batch without messages the time of now.
func (bs *batcher) renew(p *pendingBatch) {
	l := bs.loop
	p.wallMs, p.opened = bs.stamp(), l.net.Now()
	l.broker.clock.advance(p.batch)
	if disks := l.broker.options.WriteDisks; disks > 0 && l.replicas != nil {
		l.concern = concernOf(disks, l.replicas.ReplicaCount(0))
	}
}

// reserveLogSpace makes sure that the log has space for an open batch of size bytes. It asks in steps, so that most
// requests take no lock.
func (bs *batcher) reserveLogSpace(size int) bool {
	if bs.shared == nil || bs.shared.ReserveSpace((size/batchOverheadMax+2)*batchOverheadMax) {
		return true
	}
	bs.hurryOthers()
	return false
}

// fits reports whether a request of size bytes may still go into p.
func (p *pendingBatch) fits(size int) bool {
	if p.batch.Empty() && len(p.waiters) == 0 {
		return true
	}
	most := BatchBytes
	if p.shortage != aof.NoShortage {
		most = p.loop.broker.options.ShortBatchBytes
	}
	expandedMax := max(p.loop.broker.options.Memory.Share(expandedBatchBytes), BatchBytes)
	return p.batch.Fits(size, most) && p.batch.ExpandedSize() <= expandedMax && len(p.waiters) < waitersMax
}

// fitsUpkeep reports whether a full batch may take size more bytes of the loop's own work. That does not queue up as
// requests do, so producers who fill every batch would keep floors from moving and keys from expiring.
func (p *pendingBatch) fitsUpkeep(size int) bool {
	return p.shortage == aof.NoShortage && p.upkeepBytes+size <= BatchBytes &&
		p.batch.Fits(size, p.loop.broker.options.FrameBytesMax-batchOverheadMax)
}

// admit asks the log whether another batch may be opened, and during what shortage.
func (bs *batcher) admit() (aof.Shortage, error) {
	l := bs.loop
	if l.term.over {
		return aof.NoShortage, ErrNotLeader
	}
	err := bs.log.Admit()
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
		return aof.NoWrites, nil
	}
	bs.fail(err)
	return aof.NoShortage, problem.StorageFailed.With("%v", err)
}

func (bs *batcher) newBatch() *pendingBatch {
	if n := len(bs.idle); n > 0 {
		p := bs.idle[n-1]
		bs.idle = bs.idle[:n-1]
		return p
	}
	p := &pendingBatch{batch: record.NewBatch(), loop: bs.loop}
	p.batch.Tag = p
	p.batch.Done = bs.done
	p.onSynced = func(*record.Batch) { p.synced = true; bs.loop.waits.scan(netpoll.Now()) }
	return p
}

// load is what this loop has in flight.
func (bs *batcher) load() (ahead congestion.Load) {
	for _, p := range bs.inFlight {
		ahead.Add(p.closedBytes, p.clients())
	}
	return ahead
}

// submit gives the open batch to the log if the window has room. A batch that nobody waits for gains nothing from
// overlapping another: it goes on filling, which costs fewer commits.
func (bs *batcher) submit() bool {
	if p := bs.open; p != nil && len(bs.inFlight) > 0 {
		unhurried := p.clients() == 0 && len(p.waiters) < waitersMax && p.batch.Fits(0, BatchBytes)
		if unhurried || !bs.loop.broker.options.Window.HasRoom(bs.load()) {
			return false
		}
	}
	bs.submitNow()
	return true
}

func (bs *batcher) submitNow() {
	if bs.open == nil || bs.held {
		return
	}
	if b := bs.closeOpen(); b != nil {
		bs.log.Append(b)
	} else {
		bs.releaseLogSpace()
	}
}

func (bs *batcher) releaseLogSpace() {
	if bs.shared != nil {
		bs.shared.Release()
	}
}

// closeOpen returns the open batch, which is in flight from now on, or nil if it is empty.
func (bs *batcher) closeOpen() *record.Batch {
	p := bs.open
	bs.open = nil
	if p.batch.Empty() { // every request that wanted it was refused
		bs.idle = append(bs.idle, p)
		return nil
	}
	if p.mayHaveLingered() {
		bs.renew(p) // or Broker.visibleBeforeMs would step back
	}
	bs.loop.broker.clock.advance(p.batch) // idempotency keys and retention count from the frame's time
	p.closedMs, p.closedBytes = p.batch.TimeMs, p.batch.Size()
	p.submitted = netpoll.Now()
	bs.pace.submitted = p.submitted
	if p.lingering.waiters > 0 {
		p.endLinger()
	}
	bs.inFlight = append(bs.inFlight, p)
	return p.batch
}

// LastBatch is the newest batch that is not committed, nil if there is none.
func (l *Loop) LastBatch() *record.Batch {
	bs := &l.batches
	if bs.open != nil && !bs.open.batch.Empty() {
		return bs.open.batch
	}
	if n := len(bs.inFlight); n > 0 {
		return bs.inFlight[n-1].batch
	}
	return nil
}

// uncommitted yields the batches in flight, oldest first, and then the open one.
func (bs *batcher) uncommitted(yield func(*pendingBatch) bool) {
	for _, p := range bs.inFlight {
		if !yield(p) {
			return
		}
	}
	if bs.open != nil {
		yield(bs.open)
	}
}

// done is called by the log, in log order: the batch is durable, or leadership was lost, or the log has stopped.
func (bs *batcher) done(b *record.Batch, err error) {
	l := bs.loop
	p, lost := b.Tag.(*pendingBatch), errors.Is(err, raftlog.ErrLeadershipLost)
	if lost && p.term == l.term.number {
		l.endTermAt(p, err) // which fails the waiters of this batch and of all after it
	}
	i := slices.Index(bs.inFlight, p)
	if i < 0 || (i > 0 && p.term == l.term.number && bs.inFlight[i-1].term == p.term) {
		panic("bug: batches became durable out of order")
	}
	bs.inFlight = slices.Delete(bs.inFlight, i, i+1)

	at := netpoll.Now()
	switch {
	case err == nil:
		bs.lingerAfter(p, at)
		bs.timeCommit(at - p.submitted)
		l.apply(p)
		bs.stats.Observe(at-p.submitted, p.messages, b.Size())
		l.slow.CountCommit(at, at-p.submitted)
		l.noteFill(p, at)
		l.waits.committed(p, at)
	case lost:
		bs.stats.Failures.Add(1)
		p.fail(problem.LeadershipLost)
	default:
		bs.stats.Failures.Add(1)
		bs.fail(err)
		l.waits.endTrailing()
		l.shard.RollbackCommands()
		p.fail(problem.StorageFailed)
	}
	bs.recycle(p)
	if len(bs.inFlight) > 0 && bs.inFlight[0].synced {
		l.waits.scan(at) // what waited for this batch's responses may go
	}
}

// apply makes a durable batch visible.
func (l *Loop) apply(p *pendingBatch) {
	f := p.batch.Frame()
	if p.term == l.term.number {
		l.applied(&f, l.shard.ApplyJoined(f, p.batch.Sections()))
	} else {
		l.applyForeign(&f)
	}
	if p.pipelines {
		postAll(l.broker.owners, func(l *Loop) { l.pipelines.reconcile() })
	}
}

// applyForeign applies this shard's sections of a frame that another node made, or this one in a past term.
func (l *Loop) applyForeign(f *record.Frame) {
	l.applied(f, l.shard.ApplyCommitted(*f))
	l.broker.clock.followStamps(f)
}

func (l *Loop) applied(f *record.Frame, err error) {
	if err != nil {
		panic("bug: " + err.Error())
	}
	l.broker.clock.observeFrame(f.TimeMs)
	l.notifier.applied(f)
	l.broker.wakeRetention()
	if tell := l.broker.options.OnApplied; tell != nil {
		tell()
	}
}

// recycle makes a batch whose waiters were all told ready for use again.
func (bs *batcher) recycle(p *pendingBatch) {
	clear(p.waiters)
	p.waiters = p.waiters[:0]
	p.messages = 0
	p.synced = false
	p.pipelines = false
	p.expires = false
	// Only a few batches keep much memory, however many overlap. Those are used first.
	p.large = (p.large || p.closedBytes > smallBatchBytes) && bs.largeBatches() < largeBatchesMax
	if p.large {
		p.batch.Reset(max(bs.loop.broker.options.Memory.Share(batchBytesKept), 2*BatchBytes))
		bs.idle = append(bs.idle, p)
	} else {
		p.batch.Reset(2 * smallBatchBytes)
		bs.idle = slices.Insert(bs.idle, 0, p)
	}
}

func (bs *batcher) largeBatches() (n int) {
	for _, batches := range [...][]*pendingBatch{bs.idle, bs.inFlight} {
		for _, p := range batches {
			if p.large {
				n++
			}
		}
	}
	return n
}

// fail notes that the log has stopped. The open batch goes to the log like any other: it comes back with the error
// after those in flight, so that responses keep their order.
func (bs *batcher) fail(err error) {
	bs.failed = cmp.Or(bs.failed, err)
	if bs.loop.broker.failure.CompareAndSwap(nil, &err) {
		bs.loop.broker.options.Logger.Error("the log has stopped: every write is refused from now on", "error", err)
	}
}
