package api

import (
	"errors"
	"fmt"

	"ayder/internal/record"
)

// Terms of leadership, as one loop lives them.
//
// While this node leads, a batch that was appended becomes durable sooner or later, and the offsets in the next one
// build on that. When leadership is lost the chain is cut: nobody here knows which batches in flight will be
// committed, and what follows them must never be. So the first batch that is lost ends the term for its loop:
// everything that is parked is answered, in order, the open batch is thrown away, the shard forgets what is in flight,
// and no batch is opened before BeginTerm.
//
// Batches that are still with the log end later, one by one. They belong to a past term then and owe nothing; one that
// was committed after all is applied like a frame of another node.

// ErrNotProposed is the ErrLeadershipLost of a batch that reached no log, and never will. Neither did a later one of its term.
var ErrNotProposed = fmt.Errorf("%w: nothing was proposed", ErrLeadershipLost)

var errNotWritten = errNoLeader.with("This node stopped leading before the write was proposed: it was not stored, and is safe to send again")

// term is a loop's part in the leadership of this node. On a single node the first term never ends.
type term struct {
	over   bool   // no batch may be opened before the next one begins
	number uint32 // of the terms that have begun or ended here; a batch belongs to the one it was opened in
}

// beginTerm is called when this node leads and everything before its term is applied.
func (l *loop) beginTerm() {
	l.log.Deliver() // what was lost and not yet told of
	l.endTerm()
	l.term.over = false
	l.checkKeysBy(l.net.Now())
	l.pipesBy(l.net.Now() + int64(pipeLeadEvery))
}

// endTerm answers everything that is parked and takes back what is in flight.
func (l *loop) endTerm() { l.endTermAt(nil, nil) }

// endTermAt is endTerm because a batch was lost with err.
func (l *loop) endTermAt(lost *commit, err error) {
	l.term.over = true
	l.term.number++
	l.endTrailing()
	proposed := true
	for _, c := range l.flight {
		if c == lost && errors.Is(err, ErrNotProposed) {
			proposed = false
		}
		l.abandon(c, proposed)
	}
	if c := l.open; c != nil {
		l.open = nil
		l.abandon(c, false)
		l.recycle(c)
	}
	l.shard.Rollback()
	clear(l.sessions.groups)
	l.dropPipes()
	l.endStreams(true)
	l.wakeSleepers(false)
}

// abandon answers what a batch owes. If it was proposed, its outcome will not be known here.
func (l *loop) abandon(c *commit, proposed bool) {
	at := now()
	for i := range c.waiters {
		switch w := &c.waiters[i]; {
		case w.conn == nil:
		case proposed || w.needsEarlierBatch():
			l.settle(w, 0, at, errLeadershipLost)
		default:
			l.settle(w, 0, at, errNotWritten)
		}
	}
}

// needsEarlierBatch tells whether some of what w's request asks for may be in a batch before its own.
func (w *waiter) needsEarlierBatch() bool {
	return w.duplicate || w.flags&inParts != 0 || w.kind == owedExecute || w.kind == owedEvents
}

// applyCommitted takes committed frames in the order of the log.
func (l *loop) applyCommitted(frames []CommittedFrame) {
	for i := range frames {
		if b := frames[i].Own; b != nil {
			b.Done(b, nil)
			continue
		}
		l.applyForeign(frames[i].Frame)
	}
}

// applyForeign applies this shard's sections of a frame that another node made, or this one in a past term.
func (l *loop) applyForeign(f record.Frame) {
	if err := l.shard.ApplyCommitted(f); err != nil {
		panic("bug: " + err.Error())
	}
	l.server.clock.reached(f.TimeMs)
	l.server.clock.follow(&f)
	l.applied(&f)
}
