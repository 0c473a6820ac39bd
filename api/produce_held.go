package api

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/slow"
)

var errNoRoomToHold = problem.OutOfOrder.With("The call in after is not stored yet, and the server cannot hold this " +
	"batch just now. It is not stored; send it again once that call is")

// holdSuccessor keeps a produce that has overtaken its predecessor among the heldRequests, for as long as a write may
// wait for a batch. It returns errLater, or the refusal.
func (l *loop) holdSuccessor(x *exchange, t *engine.Topic) error {
	s, c := l.server, x.conn
	until := l.stallDeadline(x)
	uploads := s.broker.Uploads().Writers.Stats()
	switch {
	case until <= now():
		l.counters.OutOfOrder.Add(1)
		return problem.OutOfOrder
	case x.bodyBytes() > smallRequestBytes && uploads.Used > uploads.Limit/2: // the rest is for predecessors
		l.counters.OutOfOrder.Add(1)
		return errNoRoomToHold
	}
	woken, wake := context.WithTimeout(s.broker.NextLeaderChange(), time.Duration(until-now()))
	context.AfterFunc(woken, s.successors.add(string(x.args.after), wake))
	if _, found := x.findPredecessor(t, l.index); found { // another loop has appended it since the first look
		wake()
	}
	l.at(c.loop, func() { c.wakeAtHangUp(wake) })
	if !l.held.add(x, &broker.ChangeSignal{Context: woken}, until, slow.ForLog) {
		wake()
		l.counters.OutOfOrder.Add(1)
		return errNoRoomToHold
	}
	l.counters.HeldForOrder.Add(1)
	return errLater
}

// wakeAtHangUp lets a held request end with its connection. A half-close counts, unless other responses are due.
func (c *conn) wakeAtHangUp(wake func()) {
	c.wakeHeld = wake
	if c.gone() {
		wake()
	} else if c.pending == 1 {
		c.beginIdleWait()
	}
}

// wakeSuccessors is called when x has been appended.
func (s *Server) wakeSuccessors(x *exchange) {
	if x.args.session.Named {
		s.successors.wake(x.args.idem)
	}
}

// successors are the held produces of all loops, by the key of their predecessor.
type successors struct {
	count atomic.Int64 // so that a write takes no lock while none is held

	mu    sync.Mutex
	byKey map[string][]*func()
}

// add has wake called when the call of a key is appended, until remove is called.
func (ss *successors) add(key string, wake func()) (remove func()) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.byKey == nil {
		ss.byKey = map[string][]*func(){}
	}
	ss.byKey[key] = append(ss.byKey[key], &wake)
	ss.count.Add(1)
	return func() { ss.remove(key, &wake) }
}

func (ss *successors) remove(key string, wake *func()) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	ss.byKey[key] = slices.DeleteFunc(ss.byKey[key], func(other *func()) bool { return other == wake })
	if len(ss.byKey[key]) == 0 {
		delete(ss.byKey, key)
	}
	ss.count.Add(-1)
}

func (ss *successors) wake(key []byte) {
	if ss.count.Load() == 0 {
		return
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, wake := range ss.byKey[string(key)] {
		(*wake)()
	}
}
