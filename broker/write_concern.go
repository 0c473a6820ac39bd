package broker

import (
	"slices"

	"ayder/netpoll"
)

// Concern is how durable a write must be before it is acknowledged. On a single node all three levels are the same.
type Concern uint8

// The write concerns.
const (
	ConcernMajority Concern = iota // committed: on the disks of a majority
	ConcernAsync                   // on the leader's disk
	ConcernAll                     // on the disks of all voters
)

// concernOf maps a number of disks, out of the given voters, to a concern: Async for one, All for more than a majority,
// and otherwise Majority, also for 0.
func concernOf(disks, voters int) Concern {
	switch {
	case disks > voters/2+1:
		return ConcernAll
	case disks == 1 && voters > 1:
		return ConcernAsync
	}
	return ConcernMajority
}

// disks is how many of so many voters' disks it waits for.
func (c Concern) disks(voters int) int {
	switch c {
	case ConcernAsync:
		return 1
	case ConcernAll:
		return voters
	}
	return voters/2 + 1
}

// WriteConcern returns what a write waits for: the concern that it requested, or else the default. A conditional write
// (an idempotency key, a cas) always waits for its commit, because its guarantee is void if it can be rolled back.
func (l *Loop) WriteConcern(asked Concern, asks, conditional bool) Concern {
	if !asks {
		asked = l.concern
	}
	if asked == ConcernAsync && (l.replicas == nil || conditional) {
		return ConcernMajority
	}
	return asked
}

// CommandConcern is the concern for writes other than messages and keys.
func (l *Loop) CommandConcern() Concern { return l.WriteConcern(0, false, true) }

// ConcernFor is CommandConcern for a write that must be on at least so many disks, or on all if there are fewer.
func (l *Loop) ConcernFor(disks int) Concern {
	if disks > 1 && l.replicas != nil && concernOf(disks, l.replicas.ReplicaCount(0)) == ConcernAll {
		return ConcernAll
	}
	return l.CommandConcern()
}

// WaitsForAll reports whether a commit is not enough for c. Then the repeat of a committed write must wait, too,
// because the first try may have timed out for want of a voter.
func (l *Loop) WaitsForAll(c Concern) bool { return c == ConcernAll && l.replicas != nil }

// Trails reports whether w may have to wait beyond a commit.
func (l *Loop) Trails(w *Waiter) bool { return w.Receipt || l.WaitsForAll(w.Concern) }

// trailing is a waiter whose batch is committed. It still waits for more disks, or behind one that does.
type trailing struct {
	Waiter
	index uint64
	need  uint64 // must be everywhere first; 0: only the waiters before it must be told
}

// addIfTrailing keeps w waiting if the commit is not enough for it.
func (q *waits) addIfTrailing(w *Waiter, index uint64) bool {
	need := uint64(0)
	if l := q.loop; l.WaitsForAll(w.Concern) && l.replicas.IndexOnAllVoters() < index {
		need = index
	}
	if need == 0 && !q.lacksOwnDisk(w, index) && (w.Order == nil || w.Order.trailing == 0) {
		return false
	}
	q.addTrailing(trailing{*w, index, need})
	return true
}

func (q *waits) addTrailing(t trailing) {
	if t.Order != nil {
		t.Order.trailing++
	}
	q.wakeAtIndex(t.need)
	if t.Receipt {
		q.wakeAtOwnDisk(t.index)
	}
	q.trailing = append(q.trailing, t)
}

// wakeAtIndex asks for the loop to be woken when every voter has index, unless it is waiting for an earlier index.
func (q *waits) wakeAtIndex(index uint64) {
	if index > 0 && (q.wakeIndex == 0 || index < q.wakeIndex) {
		q.wakeIndex = index
		q.loop.replicas.WakeWhenOnAllVoters(index)
	}
}

func (q *waits) scanTrailing(at int64) {
	if len(q.trailing) == 0 {
		return
	}
	everywhere := q.loop.replicas.IndexOnAllVoters()
	q.wakeIndex, q.disks.wakeIndex = 0, 0
	q.trailing = slices.DeleteFunc(q.trailing, func(t trailing) bool {
		lacksOwn := q.lacksOwnDisk(&t.Waiter, t.index)
		if q.blocked(&t.Waiter) || ((t.need > everywhere || lacksOwn) && t.Deadline > at) {
			q.keepWaiting(&t.Waiter, at)
			q.wakeAtIndex(t.need)
			if lacksOwn {
				q.wakeAtOwnDisk(t.index)
			}
			return false
		}
		q.completeTrailing(&t, at, everywhere)
		return true
	})
}

// endTrailing completes all trailing waiters now, because this node will not learn how far their writes get.
func (q *waits) endTrailing() {
	for i := range q.trailing {
		q.completeTrailing(&q.trailing[i], netpoll.Now(), q.loop.replicas.IndexOnAllVoters())
	}
	q.trailing = nil
	q.wakeIndex = 0
	q.disks.wakeIndex = 0
}

func (q *waits) completeTrailing(t *trailing, at int64, everywhere uint64) {
	if t.Order != nil {
		t.Order.trailing--
	}
	q.completeCommitted(&t.Waiter, t.index, at, t.need <= everywhere)
}
