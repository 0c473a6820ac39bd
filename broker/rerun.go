package broker

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"ayder/broker/problem"
	"ayder/internal/record"
)

// Elsewhere says that the request belongs on the loop with this index.
type Elsewhere int

// Error implements error.
func (e Elsewhere) Error() string { return "the request belongs on loop " + strconv.Itoa(int(e)) }

// ErrStall says that no batch has room just now. See Loop.Retry.
var ErrStall = errors.New("the request must wait for a batch")

// Wait says that the request depends on something that is not certain yet. See Loop.Await.
type Wait struct {
	// With neither field set it waits for proof that this node still leads.
	batch *record.Batch // for this batch
	loop  *Loop         // for all that this loop has in flight
}

// Error implements error.
func (*Wait) Error() string { return "the request must wait for a commit" }

// waitFor is a Wait for b, or nil if there is no batch.
func waitFor(b *record.Batch) error {
	if b == nil {
		return nil
	}
	return &Wait{batch: b}
}

// Await calls then once: with nil if the request should be rerun, and otherwise with its error. It must be called in
// the same turn, right after w was returned. The callback may run immediately, and on another loop.
func (l *Loop) Await(w *Wait, then func(error)) {
	switch {
	case w.batch != nil:
		l.awaitBatch(w.batch, then)
	case w.loop != nil:
		w.loop.net.Post(func() { w.loop.awaitBatch(w.loop.LastBatch(), then) })
	default:
		l.waits.awaitBarrier(then)
	}
}

func (l *Loop) awaitBatch(b *record.Batch, then func(error)) {
	if b == nil {
		then(nil)
		return
	}
	l.Park(b, Waiter{Deadline: l.commitDeadline(), Partial: true, To: errorFunc(func(err error) {
		if err == problem.LeadershipLost {
			err = nil // run again, the request finds out who leads now
		}
		then(err)
	})})
}

type retry struct {
	deadline int64
	try      func() (stalled bool)
	giveUp   func(error)
}

// Retry queues a request that got ErrStall. It calls try at the end of each turn until it no longer stalls, or giveUp
// at the deadline. Unlike a write that times out waiting for its commit, a write abandoned here is never stored.
func (l *Loop) Retry(deadline int64, try func() (stalled bool), giveUp func(error)) {
	q := &l.waits
	if len(q.retries) >= retriesMax {
		giveUp(problem.Overloaded)
		return
	}
	q.retries = append(q.retries, retry{deadline, try, giveUp})
	q.scanBy(deadline)
}

func (q *waits) retry() {
	for len(q.retries) > 0 && !q.retries[0].try() {
		q.retries = slices.Delete(q.retries, 0, 1)
	}
}

func (q *waits) scanRetries(at int64) {
	q.retries = slices.DeleteFunc(q.retries, func(r retry) bool {
		if r.deadline > at {
			q.scanBy(r.deadline)
			return false
		}
		r.giveUp(problem.Overloaded.With(
			"the log accepted no writes before the timeout, so this write was dropped; try again"))
		return true
	})
}

// barrierTimeout bounds one round of asking the majority.
const barrierTimeout = 5 * time.Second

// barrier holds the requests that wait for a majority to confirm this node's leadership. A round counts only for
// requests that arrived before it started, so later ones wait for the next round.
type barrier struct {
	current, next []unconfirmed
	busy          bool
}

type unconfirmed struct {
	deadline int64
	then     func(error)
}

func (b *barrier) len() int { return len(b.current) + len(b.next) }

func (q *waits) awaitBarrier(then func(error)) {
	if q.barrier.len() >= retriesMax {
		then(problem.Overloaded)
		return
	}
	deadline := q.loop.commitDeadline()
	q.barrier.next = append(q.barrier.next, unconfirmed{deadline, then})
	q.scanBy(deadline)
}

func (q *waits) beginBarrier() {
	l, b := q.loop, &q.barrier
	if b.busy || len(b.next) == 0 {
		return
	}
	b.current, b.next, b.busy = b.next, nil, true
	go func() {
		ctx, cancel := context.WithTimeout(l.broker.lifetime, barrierTimeout)
		defer cancel()
		err := confirmLeader(ctx, l.broker.options.Cluster)
		l.net.Post(func() { b.end(err) }) // behind the frames that were committed before it
	}()
}

func (b *barrier) end(err error) {
	if err != nil {
		err = problem.NoLeader.With("This node could not confirm that it is still the leader: %v", err)
	}
	for _, u := range b.current {
		u.then(err)
	}
	b.current, b.busy = nil, false
}

func (q *waits) scanBarrier(at int64) {
	expired := func(u unconfirmed) bool {
		if u.deadline > at {
			q.scanBy(u.deadline)
			return false
		}
		u.then(problem.NoLeader.With("This node could not confirm in time that it is still the leader"))
		return true
	}
	q.barrier.current = slices.DeleteFunc(q.barrier.current, expired)
	q.barrier.next = slices.DeleteFunc(q.barrier.next, expired)
}
