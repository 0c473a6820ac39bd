package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/slow"
)

// heldRequests keeps a loop's requests that cannot go on until something changes in the cluster: there is no leader to
// serve them, or this node lacks a write that they must see (ownwrites.go). Nothing of a held request has been done,
// and its connection runs nothing else, so it can be run again from the start.
type heldRequests struct {
	loop    *loop
	waiting map[*heldRequest]struct{} // those of this loop's connections

	failingIn    *broker.ChangeSignal // that was current when forwarding last failed; nil once it has worked again
	failingSince int64
}

// add reruns x at the change, or at the latest at until. It returns false if that time has passed, too much is
// held already, or the server stops and has made its last call.
func (hs *heldRequests) add(x *exchange, change *broker.ChangeSignal, until int64, why slow.Wait) bool {
	l, size := hs.loop, int64(heldOverheadBytes+len(x.head)+len(x.body))
	if at := now(); until <= at || (l.draining && l.lastCall <= at) {
		return false
	}
	most := int64(l.server.broker.Options().Memory.Share(heldBytesMax))
	if held := l.server.heldBytes.Add(size); held > most && held > size {
		l.server.heldBytes.Add(-size)
		return false
	}
	h := &heldRequest{x: l.detach(x), size: size}
	h.x.queued = why
	connLoop := x.conn.loop
	l.at(connLoop, func() {
		h.x.conn.releaseEnvelopes() // the request that it waits for may need them
		connLoop.held.waiting[h] = struct{}{}
		connLoop.counters.Held.Add(1)
		connLoop.broker.SetTimer(&h.timer, until, func(int64) { h.end(connLoop) })
		h.forget = context.AfterFunc(change, func() { connLoop.net.Post(func() { h.end(connLoop) }) })
	})
	return true
}

// endAll reruns the held requests now.
func (hs *heldRequests) endAll() {
	for _, h := range slices.Collect(maps.Keys(hs.waiting)) {
		h.end(hs.loop)
	}
}

// heldRequest is one held request. It belongs to its connection's loop.
type heldRequest struct {
	x      detachedRequest
	size   int64 // its share of heldBytesMax
	timer  broker.Timer
	forget func() bool
}

// end reruns the request, unless its connection is gone. A client that has only closed its end may still be reading.
func (h *heldRequest) end(l *loop) {
	if _, waiting := l.held.waiting[h]; !waiting {
		return
	}
	delete(l.held.waiting, h)
	l.server.heldBytes.Add(-h.size)
	l.counters.Held.Add(-1)
	l.broker.StopTimer(&h.timer)
	h.forget()
	switch x := h.x; {
	case x.conn.gone():
		l.responder.leftWaiting(x.meta)
	case x.abandoned(now()):
		l.responder.finishError(x.conn, &x.meta, wire.ErrAbandoned)
	default:
		l.rerun(x)
	}
}

// forLeader holds x for the rest of the election that began at since. So a node that has long been without a leader
// holds nothing. One that hears from nobody gives up after one round: it may be cut off, and its client could be using
// the next leader by then.
func (hs *heldRequests) forLeader(x *exchange, change *broker.ChangeSignal, since int64) bool {
	s, lastContact := hs.loop.server, since
	for _, m := range s.broker.Status().Members {
		if !m.LastContact.IsZero() {
			lastContact = max(lastContact, now()-int64(time.Since(m.LastContact)))
		}
	}
	until := min(lastContact+s.options.ElectionNs, min(since, x.complete)+ElectionRounds*s.options.ElectionNs)
	if ms := cmp.Or(x.args.readTimeoutMs, x.args.timeoutMs); ms > 0 {
		until = min(until, x.complete+ms*1e6)
	}
	return hs.add(x, change, until, slow.ForLeader)
}

// afterFailure is forLeader for a request that could not be forwarded. The leader has probably died, and Raft has yet
// to notice. If it is only its HTTP port that cannot be reached, the failures outlast an election.
func (hs *heldRequests) afterFailure(x *exchange, change *broker.ChangeSignal) bool {
	if hs.failingIn != change {
		hs.failingIn, hs.failingSince = change, now()
	}
	return hs.forLeader(x, change, hs.failingSince)
}

// forRoutes holds x while this cluster takes over its name, which is quick once all clusters have the routes.
func (hs *heldRequests) forRoutes(x *exchange) error {
	until := min(now()+int64(handoverPollInterval), x.complete+int64(handoverWaitMax))
	if hs.add(x, hs.loop.server.broker.NextLeaderChange(), until, slow.ForLeader) {
		return nil
	}
	return x.handoverErr
}
