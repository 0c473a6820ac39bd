package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"ayder/broker/problem"
	"ayder/internal/record"
)

// WrongLoop says that the request belongs on the loop with this index.
type WrongLoop int

// Error implements error.
func (e WrongLoop) Error() string { return "the request belongs on loop " + strconv.Itoa(int(e)) }

// ErrStall says that no batch has space just now. The request is run again at the end of each turn until one has.
var ErrStall = errors.New("the request must wait for a batch")

// Wait says that the request depends on something that is not certain or not at hand yet, and is to be run again once
// it is. With no field set it waits for proof that this node still leads.
type Wait struct {
	batch *record.Batch // the commit of this batch
	loop  *Loop         // the commit of all that this loop has in flight
	queue *Queue        // the messages that this group is reading; with batch, the commit of the request's own verdict

	read func(done func(error)) // this job, which it begins, and which may wait for the disk
}

// Error implements error.
func (*Wait) Error() string { return "the request must wait for a commit" }

// waitFor returns a Wait for b, or nil if there is no batch.
func waitFor(b *record.Batch) error {
	if b == nil {
		return nil
	}
	return &Wait{batch: b}
}

// Task is a request that Loop.Run runs from its start, as often as it takes. Its methods are called on the loop that
// they are given, one at a time, and must not block.
type Task interface {
	// Begin prepares a run without looking at the broker's state. An error refuses the request.
	Begin(*Loop) (*Request, error)

	// Try does the work, and asks Loop.ConfirmLeadership before it answers. It returns nil if it has responded or will,
	// and otherwise the error of ConfirmLeadership or of an operation, unwrapped.
	Try(*Loop) error

	// Refuse ends the request with err, or sends it on if that is WrongLoop or ErrNotLeader. If after is not nil, err
	// holds only once that batch is committed, so the response must be parked on it.
	Refuse(l *Loop, err error, after *record.Batch)

	// Keep is called before the request waits, and returns it in a form that outlives the run.
	Keep(*Loop) ParkedTask

	// Abandon is called after a stall or a Wait. It reports whether it has ended the request, as its client left.
	Abandon(l *Loop, stalled bool) bool
}

// ParkedTask is a Task that waits to be run again.
type ParkedTask struct {
	Task
	Home     *Loop         // where it continues after a Wait; nil: where it has waited
	Timeout  time.Duration // of a Wait, besides the commit timeout; 0: none
	Deadline int64         // of a stall, by netpoll.Now; 0: the commit timeout from now
}

// Run runs t, now and after every stall or Wait, until it has responded or is refused. Each run passes CheckCanServe,
// and a refusal passes ConfirmRefusal. Unlike a write that times out waiting for its commit, one that times out in a
// stall is never stored.
func (l *Loop) Run(t Task) {
	if l.attempt(t) {
		l.waits.stall(t.Keep(l))
	}
}

// attempt runs t once, and acts on every result but a stall.
func (l *Loop) attempt(t Task) (stalled bool) {
	r, err := t.Begin(l)
	if err != nil {
		t.Refuse(l, err, nil)
		return false
	}
	if err = l.CheckCanServe(r); err == nil {
		err = t.Try(l)
	}
	if err == nil || err == ErrStall {
		return err != nil
	}
	after, err := l.ConfirmRefusal(r, err)
	if w, waits := err.(*Wait); waits {
		l.waits.await(w, t.Keep(l))
	} else {
		t.Refuse(l, err, after)
	}
	return false
}

// resume continues k on l after a Wait that ended with err.
func (k ParkedTask) resume(l *Loop, err error) {
	switch {
	case k.Abandon(l, false):
	case err != nil:
		k.Refuse(l, err, nil)
	default:
		l.Run(k.Task)
	}
}

// resumeOn returns a function that has k continue on l. Any goroutine may call it, once.
func (k ParkedTask) resumeOn(l *Loop) func(error) {
	post := func(err error) { l.net.Post(func() { k.resume(l, err) }) }
	if k.Timeout == 0 {
		return post
	}
	timer := time.AfterFunc(k.Timeout, func() {
		post(problem.NoLeader.With("this node could not confirm within %v that it is up to date", k.Timeout))
	})
	return func(err error) {
		if timer.Stop() {
			post(err)
		}
	}
}

// await continues k when w is over. A take stays on its group's loop, where it goes before the takes that came later.
func (q *waits) await(w *Wait, k ParkedTask) {
	l := q.loop
	home := cmp.Or(k.Home, l)
	switch {
	case w.queue != nil && w.batch != nil:
		own := w.queue.Waiter()
		own.To, own.Deadline = errorFunc(k.resumeOn(l)), l.commitDeadline()
		l.Park(w.batch, own)
	case w.queue != nil:
		w.queue.awaitMessages(k)
	case w.batch != nil:
		q.awaitBatch(w.batch, k.resumeOn(home))
	case w.read != nil:
		w.read(k.resumeOn(home))
	case w.loop != nil:
		then := k.resumeOn(home)
		w.loop.net.Post(func() { w.loop.waits.awaitBatch(w.loop.LastBatch(), then) })
	default:
		k.Task = confirmed{k.Task}
		q.awaitBarrier(k.resumeOn(home))
	}
}

// confirmed is a Task after a barrier. One that failed leaves no mark, because a Call may go on with further steps.
type confirmed struct{ Task }

func (t confirmed) Begin(l *Loop) (*Request, error) {
	r, err := t.Task.Begin(l)
	if err == nil {
		r.Confirmed = true
	}
	return r, err
}

func (q *waits) awaitBatch(b *record.Batch, then func(error)) {
	if b == nil {
		then(nil)
		return
	}
	q.loop.Park(b, Waiter{Deadline: q.loop.commitDeadline(), Partial: true, To: errorFunc(func(err error) {
		if err == problem.LeadershipLost {
			err = nil // The next run finds out who leads now.
		}
		then(err)
	})})
}

// stall queues k until a batch has space.
func (q *waits) stall(k ParkedTask) {
	if len(q.retries) >= retriesMax {
		k.Refuse(q.loop, problem.Overloaded, nil)
		return
	}
	k.Deadline = cmp.Or(k.Deadline, q.loop.commitDeadline())
	q.retries = append(q.retries, k)
	q.scanBy(k.Deadline)
}

// retry runs the stalled requests in order, until one stalls again.
func (q *waits) retry() {
	for len(q.retries) > 0 {
		if t := q.retries[0].Task; !t.Abandon(q.loop, true) && q.loop.attempt(t) {
			return
		}
		q.retries = slices.Delete(q.retries, 0, 1)
	}
}

var errDropped = problem.Overloaded.With(
	"the log accepted no writes before the timeout, so this write was dropped; try again")

func (q *waits) scanRetries(at int64) {
	q.retries = slices.DeleteFunc(q.retries, func(k ParkedTask) bool {
		if k.Deadline > at {
			q.scanBy(k.Deadline)
			return false
		}
		k.Refuse(q.loop, errDropped, nil)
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
	b.current = b.next
	b.next = nil
	b.busy = true
	go func() {
		ctx, cancel := context.WithTimeout(l.broker.lifetime, barrierTimeout)
		defer cancel()
		err := l.broker.confirmLeader(ctx)
		l.net.Post(func() { b.end(err) }) // It follows the frames that were committed before it.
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
