package broker

import (
	"math"
	"slices"
	"sync/atomic"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/congestion"
	"ayder/internal/record"
	"ayder/netpoll"
)

// round writes the atomic requests that concern several loops as one frame (docs/decisions/0029-atomic-writes.md). It
// travels from loop to loop by posts, and belongs to the one that has it.
//
//	checkOn          each loop submits its open batch, opens its part, and checks. From then on its writes stall
//	deferConflicts   the last loop decides which requests are written
//	encodeOn         each loop encodes, and gives its part to the log as a prepared batch
//	appendFrame      the catalogue's loop appends the parts as one frame, and releases the others
//
// So the frame follows everything that the checks have seen, and precedes whatever builds on it. No loop stalls for
// a commit. The round is over when each has applied its last batch. The next may begin once this one has returned.
type round struct {
	requests []*roundRequest
	loops    []*Loop // the catalogue's first
	term     uint32  // term.begun
	shortage aof.Shortage
	parts    []*record.Batch
	bytes    int  // of the parts
	broken   bool // a term has ended, or the log has stopped
	returned bool // appendFrame has run; only the catalogue's loop uses this

	ends    []roundEnd   // each is written by its loop, before that counts down
	pending atomic.Int32 // loops that have not ended, and the round's own journey
}

// roundEnd is what became of a loop's last batch.
type roundEnd struct {
	round *round
	index uint64
	err   error
}

// roundRequest is an atomic request that waits for a round, or is in one.
type roundRequest struct {
	*Atomic
	task   ParkedTask
	waiter Waiter // its To is nil once the request is answered
}

// errDeferred is the verdict of a request whose conditions an earlier one of its round may have broken.
var errDeferred = &Wait{}

// JoinRound has a written by a round. w is told of a success; otherwise k is refused, or run again. a must have been
// routed with the Request that k keeps.
func (as *Atomics) JoinRound(a *Atomic, r *Request, k ParkedTask, w Waiter) {
	l := as.loop
	if len(as.waiting) >= retriesMax {
		k.Refuse(l, problem.Overloaded, nil)
		return
	}
	a.request = r
	as.waiting = append(as.waiting, &roundRequest{a, k, w})
	l.broker.inRounds.Store(true)
	l.waits.scanBy(k.Deadline)
	l.net.WakeAt(l.net.Now()) // in case this turn has passed beginRound
}

// beginRound is called at the end of each turn.
func (as *Atomics) beginRound() {
	l := as.loop
	if l.index != engine.CatalogueShard || !l.broker.inRounds.Load() || !as.mayBeginRound() {
		return
	}
	l.waits.retry() // or rounds could keep them out for good
	for len(as.waiting) > 0 {
		r, err := as.collect()
		if err == ErrStall { // the log wakes the loop
			return
		}
		if err == nil {
			as.rounds = append(as.rounds, r)
			l.counters.AtomicRounds.Add(1)
			r.checkOn(0)
			return
		}
		first := as.waiting[0]
		as.waiting = slices.Delete(as.waiting, 0, 1)
		first.task.Refuse(l, err, nil)
	}
	if len(as.rounds) > 0 {
		return
	}
	l.broker.inRounds.Store(false)
	if l.net.Draining() {
		postAll(l.broker.loops, func(*Loop) {})
	}
}

// mayBeginRound lets rounds overlap as commits do. Each stops its loops briefly, which a quick commit is not worth.
func (as *Atomics) mayBeginRound() bool {
	if len(as.rounds) == 0 {
		return true
	}
	last, window := as.rounds[len(as.rounds)-1], as.loop.broker.options.Window
	if !last.returned || last.broken || window.Quick() {
		return false
	}
	var ahead congestion.Load
	for _, r := range as.rounds {
		ahead.Add(r.bytes, len(r.requests))
	}
	return window.HasRoom(ahead)
}

// collect opens this loop's part with space for the first waiting request, and adds those that fit behind it.
func (as *Atomics) collect() (*round, error) {
	l := as.loop
	bs := &as.loop.batches
	first := as.waiting[0]
	switch {
	case bs.failed != nil:
		return nil, problem.StorageFailed
	case !l.broker.allRunning():
		return nil, errStopped
	case len(bs.inFlight) > l.broker.options.Window.Size(): // an earlier try has submitted one too many
		return nil, ErrStall
	}
	bs.submitNow()
	c, err := bs.openBatch(first.refused, first.bytes)
	if err != nil {
		return nil, err
	}
	n, bytes := 1, first.bytes
	for ; n < len(as.waiting) && c.shortage == aof.NoShortage; n++ {
		bytes += as.waiting[n].bytes
		if bytes > BatchBytes || !bs.reserveLogSpace(bytes) {
			break
		}
	}
	r := &round{requests: slices.Clone(as.waiting[:n]), term: l.term.begun, shortage: c.shortage}
	as.waiting = slices.Delete(as.waiting, 0, n)
	for _, owner := range l.broker.owners {
		concerned := func(e *roundRequest) bool { return slices.Contains(e.shards, owner.index) }
		if owner == l || slices.ContainsFunc(r.requests, concerned) {
			r.loops = append(r.loops, owner)
		}
	}
	r.ends = make([]roundEnd, len(r.loops))
	r.pending.Store(1)
	return r, nil
}

// stillValid reports whether the round may still change the state of l.
func (r *round) stillValid(l *Loop) bool {
	r.broken = r.broken || l.term.over || l.term.begun != r.term || l.batches.failed != nil
	return !r.broken
}

// checkOn checks the requests on the i-th loop, and passes the round on.
func (r *round) checkOn(i int) {
	l := r.loops[i]
	bs := &l.batches
	if i > 0 {
		bs.submitNow()
		if r.stillValid(l) {
			bs.openAdmitted(r.shortage)
		}
	}
	bs.held = true
	if !r.broken {
		for _, e := range r.requests {
			e.check(l, bs.open)
		}
	}
	if i+1 < len(r.loops) {
		r.loops[i+1].net.Post(func() { r.checkOn(i + 1) })
		return
	}
	r.deferConflicts()
	r.encodeOn(i)
}

// deferConflicts leaves to a later round the requests whose checks an earlier request of this one may have broken.
func (r *round) deferConflicts() {
	if len(r.requests) == 1 {
		return
	}
	changed := make(map[subject]struct{}, 2*len(r.requests))
	var changes []subject
	for _, e := range r.requests {
		touch := func(s subject, relies, writes bool) {
			if _, is := changed[s]; is && relies {
				e.err = errDeferred
			}
			if writes {
				changes = append(changes, s)
			}
		}
		changes = changes[:0]
		if e.Key != nil && e.passed() {
			touch(subject{kind: OpCheck, name: e.keys + "\x00" + string(e.Key)}, true, true)
		}
		for i := 0; i < len(e.Ops) && e.passed(); i++ {
			e.Ops[i].touch(touch)
		}
		for i := 0; i < len(changes) && e.passed(); i++ {
			changed[changes[i]] = struct{}{}
		}
	}
}

func (e *roundRequest) passed() bool { return e.err == nil && e.First == 0 }

// encodeOn encodes the requests on the i-th loop, and passes the round back.
func (r *round) encodeOn(i int) {
	l := r.loops[i]
	bs := &l.batches
	if r.stillValid(l) {
		l.broker.clock.advance(bs.open.batch)
		for _, e := range r.requests {
			if e.passed() {
				e.encode(l, bs.open)
			}
		}
	}
	var part *record.Batch
	if bs.open != nil { // else the end of the term has discarded it
		part = bs.closeOpen()
	}
	if part != nil {
		r.parts, r.bytes = append(r.parts, part), r.bytes+part.Size()
		bs.log.PrepareAppend(part)
	}
	if last := l.LastBatch(); last != nil && !r.broken {
		r.pending.Add(1)
		r.ends[i].round = r
		l.Park(last, Waiter{To: &r.ends[i], Deadline: math.MaxInt64, Partial: last != part})
	}
	if i > 0 {
		r.loops[i-1].net.Post(func() { r.encodeOn(i - 1) })
		return
	}
	r.appendFrame(l)
}

// appendFrame runs on the catalogue's loop. If the round is broken, some loops may lack their operations. Those that
// have theirs lose their part, which ends their term too and rolls them back.
func (r *round) appendFrame(l *Loop) {
	bs := &l.batches
	switch {
	case len(r.parts) == 0:
		bs.releaseLogSpace()
	case r.broken:
		bs.log.CancelPrepared(r.parts)
		bs.releaseLogSpace()
	default:
		bs.log.AppendPrepared(r.parts)
	}
	r.returned = true
	for _, e := range r.requests {
		l.waits.scanBy(e.waiter.Deadline)
	}
	postAll(r.loops[1:], (*Loop).releaseWrites)
	l.releaseWrites()
	r.countDown()
}

// releaseWrites ends a hold. The writes that have stalled go first.
func (l *Loop) releaseWrites() {
	l.batches.held = false
	l.waits.retry()
}

// Done implements Receiver.
func (e *roundEnd) Done(o Outcome, _ int64, err error) {
	e.index, e.err = o.Index, err
	e.round.countDown()
}

func (r *round) countDown() {
	home := r.loops[0]
	if r.pending.Add(-1) == 0 {
		home.net.Post(func() { home.atomics.endRound(r) })
	}
}

// outcome is the index of the round's frame, if it has one, or why its verdicts do not count.
func (r *round) outcome(l *Loop) (index uint64, err error) {
	switch {
	case r.broken && l.broker.failure.Load() != nil:
		return 0, problem.StorageFailed
	case r.broken:
		return 0, errNotWritten
	}
	for _, end := range r.ends {
		index = max(index, end.index)
		if err == nil || end.err == error(errNotWritten) {
			err = end.err
		}
	}
	return index, err
}

// endRound answers the requests of the round. Those that must run again keep their place in line.
func (as *Atomics) endRound(r *round) {
	l := as.loop
	later := as.waiting
	as.rounds, as.waiting = slices.DeleteFunc(as.rounds, func(other *round) bool { return other == r }), nil
	index, failed := r.outcome(l)
	at := netpoll.Now()
	for _, e := range r.requests {
		_, again := e.err.(*Wait)
		switch {
		case e.waiter.To == nil:
		case again && at >= e.task.Deadline:
			e.task.Refuse(l, errDropped, nil)
		case again:
			e.task.resume(l, nil)
		case failed != nil:
			e.task.Refuse(l, failed, nil)
		case len(r.parts) == 0 && l.ConfirmLeadership(e.request, nil) != nil: // no commit proves that this node leads
			l.waits.await(&Wait{}, e.task)
		case e.err != nil:
			e.task.Refuse(l, e.err, nil)
		default:
			as.succeed(e, index, at)
		}
	}
	as.waiting = append(as.waiting, later...)
}

func (as *Atomics) succeed(e *roundRequest, index uint64, at int64) {
	l, w := as.loop, &e.waiter
	if e.First == 0 && !e.spread {
		l.counters.AtomicRequests.Add(1)
	}
	if !e.Wrote {
		index = 0
	}
	l.waits.scanBy(w.Deadline)
	switch {
	case index == 0 && l.Trails(w):
		l.Park(nil, *w)
	case !l.waits.addIfTrailing(w, index):
		l.waits.completeCommitted(w, index, at, true)
	}
}

// scan ends the requests that have timed out. One in a round stays until that has returned, which needs no disk.
func (as *Atomics) scan(at int64) {
	l := as.loop
	waiting := as.waiting
	as.waiting = nil
	for _, e := range waiting {
		if e.task.Deadline > at {
			l.waits.scanBy(e.task.Deadline)
			as.waiting = append(as.waiting, e)
		} else {
			e.task.Refuse(l, errDropped, nil)
		}
	}
	for _, r := range as.rounds {
		if r.returned {
			r.scan(l, at)
		}
	}
}

func (r *round) scan(l *Loop, at int64) {
	for _, e := range r.requests {
		switch w := &e.waiter; {
		case w.To == nil:
		case w.Deadline > at || l.waits.blocked(w):
			l.waits.keepWaiting(w, at)
		case w.Soft && e.passed() && !r.broken:
			w.complete(Outcome{}, at, nil)
		default:
			l.counters.CommitTimeouts.Add(1)
			w.complete(Outcome{}, at, problem.CommitTimeout)
		}
	}
}
