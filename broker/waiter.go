package broker

import (
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
)

// Waiter waits for a batch. It is plain data in the batch's list, so parking allocates nothing.
type Waiter struct {
	To       Receiver          // nil once it was told
	Order    *Order            // nil: it may be told before earlier waiters
	Target   *engine.Partition // if set, the waiter fails when the topic is deleted earlier in the log
	Deadline int64             // by netpoll.Now
	Concern  Concern
	Soft     bool // at the deadline report how far the write has come, instead of problem.CommitTimeout
	Partial  bool // some of the request may be in an earlier batch, so "it was not stored" cannot be promised
	Receipt  bool // in a cluster only: wait for this node's disk too, until the deadline, and say which disks have it

	// LingerUntil, unless nil, lets a consumer's progress wait until then for another write to share. The time is
	// lowered to when that wait has ended. The wait is added to Deadline.
	LingerUntil *int64
}

// Receiver is notified of a write's outcome once, on the waiter's loop. at is the time by netpoll.Now.
type Receiver interface {
	Done(o Outcome, at int64, err error)
}

// errorFunc is a Receiver that only asks whether the batch was committed.
type errorFunc func(error)

func (f errorFunc) Done(_ Outcome, _ int64, err error) { f(err) }

// outcomeFunc is a Receiver that does not ask when.
type outcomeFunc func(Outcome, error)

func (f outcomeFunc) Done(o Outcome, _ int64, err error) { f(o, err) }

// Outcome is how far a write had come when its waiter was told.
type Outcome struct {
	Index   uint64 // of its frame; 0: not known
	Durable bool   // committed: no failure that the cluster survives takes it back
	Synced  bool   // its concern is met
	Rocket  bool   // it is in memory only
	Acked   int    // voters that have it; 0: not asked for

	// For a Waiter with Receipt.
	OwnDisk  bool // this node's disk has it
	TwoDisks bool // the disks of two voters have it
}

// Order makes the waiters that share it complete in batch order, whatever their concerns and deadlines, because a
// connection's responses must be sent in request order. It belongs to one loop. The zero value is ready to use.
type Order struct {
	scan     uint64 // the last scan that saw one of its waiters and kept it
	trailing int    // its waiters in waits.trailing
}

// waits is everything on a loop that waits for the log or the cluster.
//
// Deadlines are found by a scan that runs only when the earliest has passed, by default once in five seconds. A heap
// would avoid the scan, but slow every request.
type waits struct {
	loop      *Loop
	deadline  int64 // of the next scan; 0: none
	scans     uint64
	trailing  []trailing // oldest first
	wakeIndex uint64     // the log wakes the loop when this index is everywhere; 0: none
	disks     diskWaits
	retries   []ParkedTask // for space in a batch, oldest first
	barrier   barrier
}

// Park makes w wait for b, an uncommitted batch of this loop that an operation has just returned.
//
// If Trails, b may be nil for the repeat of a committed write. Nobody remembers that write's index, so w waits until
// the disks that it asks for have everything that is committed now.
func (l *Loop) Park(b *record.Batch, w Waiter) {
	if w.LingerUntil != nil && b == nil {
		*w.LingerUntil = 0
	} else if w.LingerUntil != nil {
		w.Deadline += max(*w.LingerUntil-l.net.Now(), 0)
	}
	l.waits.scanBy(w.Deadline)
	if b == nil {
		t := trailing{Waiter: w, index: l.replicas.CommitIndex()}
		if l.WaitsForAll(w.Concern) {
			t.need = t.index
		}
		l.waits.addTrailing(t)
		return
	}
	c := b.Tag.(*pendingBatch)
	c.waiters = append(c.waiters, w)
	if w.LingerUntil != nil {
		l.batches.addLingering(c, w.LingerUntil)
	} else {
		l.batches.clients.wrote(l.net.Now())
	}
	if w.Concern == ConcernAsync {
		b.Synced = c.onSynced
	}
}

// commitDeadline is that of a wait that begins now.
func (l *Loop) commitDeadline() int64 { return netpoll.Now() + l.broker.options.CommitTimeoutNs }

// waiting yields the waiters of c that have not been told.
func (c *pendingBatch) waiting(yield func(*Waiter) bool) {
	for i := range c.waiters {
		if w := &c.waiters[i]; w.To != nil && !yield(w) {
			return
		}
	}
}

func (c *pendingBatch) fail(err error) {
	for w := range c.waiting {
		w.complete(Outcome{}, 0, err)
	}
}

func (w *Waiter) complete(o Outcome, at int64, err error) {
	to := w.To
	w.To = nil
	to.Done(o, at, err)
}

func (q *waits) committed(c *pendingBatch, at int64) {
	for w := range c.waiting {
		if !q.addIfTrailing(w, c.batch.Index) {
			q.completeCommitted(w, c.batch.Index, at, true)
		}
	}
}

// completeCommitted tells w that its batch is committed as number index, and whether its concern is met.
func (q *waits) completeCommitted(w *Waiter, index uint64, at int64, met bool) {
	o := Outcome{Index: index, Durable: true, Synced: met}
	if w.Concern == ConcernAll {
		o.Acked = 1
		if q.loop.replicas != nil {
			o.Acked = max(1, q.loop.replicas.ReplicaCount(index))
		}
	}
	if w.Receipt {
		o.OwnDisk, o.TwoDisks = !q.lacksOwnDisk(w, index), q.onTwoDisks(index)
	}
	switch {
	case w.Target != nil && w.Target.DeletedAt() != 0 && index > w.Target.DeletedAt():
		w.complete(o, at, problem.UnknownTopic.With("the topic was deleted before this was written"))
	case met || w.Soft:
		w.complete(o, at, nil)
	default:
		q.loop.counters.CommitTimeouts.Add(1)
		e := problem.CommitTimeout.With("The write is committed, but only %d voters have it so far", o.Acked)
		e.Acked = o.Acked
		w.complete(o, at, e)
	}
}

// scanBy asks for a scan at deadline or earlier.
func (q *waits) scanBy(deadline int64) {
	if q.deadline == 0 || deadline < q.deadline {
		q.deadline = deadline
	}
}

func (q *waits) scanIfDue() {
	l := q.loop
	if (q.deadline != 0 && l.net.Now() >= q.deadline) || q.ownDiskReached() ||
		(q.wakeIndex != 0 && l.replicas.IndexOnAllVoters() >= q.wakeIndex) {
		q.scan(netpoll.Now())
	}
}

// scan completes, oldest first, the writes whose concern is met and the requests that have timed out.
func (q *waits) scan(at int64) {
	q.scans++
	q.deadline = 0
	q.scanTrailing(at)
	for c := range q.loop.batches.uncommitted {
		for w := range c.waiting {
			q.scanWaiter(c, w, at)
		}
	}
	q.scanBarrier(at)
	q.scanRetries(at)
	q.loop.atomics.scan(at)
}

func (q *waits) scanWaiter(c *pendingBatch, w *Waiter, at int64) {
	synced := c.synced && w.Concern == ConcernAsync && !q.lacksOwnDisk(w, c.batch.Index) // a commit also sets synced
	switch {
	case q.blocked(w), !synced && w.Deadline > at:
		q.keepWaiting(w, at)
	case synced:
		w.complete(Outcome{Index: c.batch.Index, Synced: true, OwnDisk: w.Receipt}, at, nil)
	case w.Soft:
		q.loop.counters.CommitTimeouts.Add(1)
		w.complete(Outcome{}, at, nil)
	default:
		q.loop.counters.CommitTimeouts.Add(1)
		w.complete(Outcome{}, at, problem.CommitTimeout)
	}
}

// blocked reports whether this scan has kept a waiter that must be told before w.
func (q *waits) blocked(w *Waiter) bool { return w.Order != nil && w.Order.scan == q.scans }

func (q *waits) keepWaiting(w *Waiter, at int64) {
	if w.Order != nil {
		w.Order.scan = q.scans
	}
	q.scanBy(max(w.Deadline, at+1e6))
}
