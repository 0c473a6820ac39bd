package broker

import (
	"errors"
	"slices"

	"ayder/broker/problem"
	"ayder/raftlog"
)

// term is a loop's view of this node's leadership. On a single node the first term never ends.
//
// While this node is the leader, each batch's offsets build on the batches before it. When leadership is lost, the
// outcome of the batches in flight is unknown, and nothing that builds on them may commit. So the first lost batch ends
// the term: all waiters fail in order, the open batch is discarded, and the shard rolls back. A batch from a past term
// that ends up committed is applied like a frame from another node.
type term struct {
	over   bool   // no batch may be opened before the next one begins
	number uint32 // a batch belongs to the term that it was opened in
	begun  uint32 // calls of BeginTerm, which all loops count alike
}

var errNotWritten = problem.NoLeader.With(
	"This node lost leadership before proposing the write: it was not stored and is safe to retry")

// BeginTerm must be called once this node has become leader and ApplyCommitted has returned for everything before its
// term, and before Cluster.Leading or Log.Admit report leadership. It returns when every loop has applied all of that.
// After a lost batch, no batch is opened until it is called again, even if this node stayed the leader.
func (b *Broker) BeginTerm() {
	if !b.awaitStart() {
		return
	}
	b.groups.reset() // the last leader may have left the cluster, with all that it knew of their use
	b.epoch.Store(nil)
	lastMs := make([]uint64, len(b.loops))
	begun := b.onLoops(b.loops, func(l *Loop) {
		l.endTerm()
		lastMs[l.index] = l.shard.TimeMs()
		l.term.over = false
		l.term.begun++
		l.coordinate(Coordinator.BeginTerm)
		l.keys.checkBy(l.net.Now())
		l.streams.watchExpiry()
		l.pipelines.reconcileIn(pipelineLeadEvery)
	})
	if begun {
		b.beginEpoch(slices.Max(lastMs))
	}
}

// EndTerm fails all waiters at once when this node loses leadership, instead of batch by batch. It does not wait.
func (b *Broker) EndTerm() {
	if b.awaitStart() {
		b.epoch.Store(nil)
		postAll(b.loops, (*Loop).endTerm)
	}
}

// SubmitOpen gives the open batches to the log, however many are in flight, and returns when they are there. It is for
// a leader that admits no more batches and is about to hand over: their writes would otherwise fail.
func (b *Broker) SubmitOpen() {
	if b.awaitStart() {
		b.onLoops(b.owners, func(l *Loop) { l.batches.submitNow() })
	}
}

func (l *Loop) endTerm() {
	l.batches.log.Deliver() // which knows what was never proposed
	l.endTermAt(nil, nil)
}

// endTermAt ends the term because a batch was lost with err.
func (l *Loop) endTermAt(lost *pendingBatch, err error) {
	l.term.over = true
	l.term.number++
	l.waits.endTrailing()
	proposed := true
	for c := range l.batches.uncommitted {
		if c == l.batches.open || (c == lost && errors.Is(err, raftlog.ErrNotProposed)) {
			proposed = false // nor was any later one
		}
		for w := range c.waiting {
			if proposed || w.Partial {
				w.complete(Outcome{}, 0, problem.LeadershipLost)
			} else {
				w.complete(Outcome{}, 0, errNotWritten)
			}
		}
	}
	if l.batches.open != nil {
		l.batches.recycle(l.batches.open)
		l.batches.open = nil
	}
	l.shard.Rollback()
	clear(l.members.groups)
	l.coordinate(Coordinator.EndTerm)
	l.pipelines.stopAll()
	for _, f := range l.frontends {
		f.TermEnded()
	}
}

// Removed reports whether this node is known to have left its cluster.
func (l *Loop) Removed() bool { return l.removed }

func (l *Loop) checkMembership() {
	if l.broker.options.Cluster == nil {
		return
	}
	before := l.removed
	if l.removed = l.broker.Status().removed(); l.removed && !before {
		for _, f := range l.frontends {
			f.Removed()
		}
	}
}
