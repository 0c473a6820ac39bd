package api

import (
	"bytes"
	"cmp"
	"time"

	"ayder/broker"
	"ayder/internal/slow"
)

// detachedRequest is a request that owns its bytes, and is decoded again wherever it runs. Any code that holds a
// request after its handler returns takes this type.
type detachedRequest struct{ *exchange }

// detach returns a request that outlives its handler. Its connection runs nothing else until it is answered.
func (l *loop) detach(x *exchange) detachedRequest {
	l.exclude(x.conn)
	x.noteTopic()
	if x.owned {
		return detachedRequest{x}
	}
	if x.topicID == 0 && len(x.args.topic) > 0 { // it goes to a goroutine or to the leader without being routed
		if t := l.engine.Topic(x.args.topic); t != nil {
			x.topicID = t.ID()
		}
	}
	body, buffer := x.body, x.conn.net.Take(x.body)
	if buffer == nil {
		body = bytes.Clone(body)
	}
	return detachedRequest{&exchange{
		meta: x.meta, Request: x.Request, progress: x.progress, conn: x.conn, owned: true, route: x.route,
		head: bytes.Clone(x.head), body: body, buffer: buffer, endsMs: x.endsMs,
		args: args{timeoutMs: x.args.timeoutMs, readTimeoutMs: x.args.readTimeoutMs, waitMs: x.args.waitMs},
	}}
}

// recycle gives back the buffer of a detached produce if r says that it is in a batch, and so will not run again. After
// any other end a goroutine may still read the body, which is then left to the collector.
func (l *loop) recycle(x *exchange, r reply) reply {
	connLoop := x.conn.loop
	buffer := x.buffer
	if buffer != nil && r.later {
		x.buffer = nil
		l.at(connLoop, func() { connLoop.net.Return(buffer) })
	}
	return r
}

// exclude keeps c from executing anything else until it has its response. Another loop's connection is already
// excluded, unless its request has come through its forwardQueue.
func (l *loop) exclude(c *conn) {
	if p := l.forwarder.running; p != nil && p.x.conn == c {
		p.detach()
	}
	if c.loop == l {
		c.exclusive = true
	}
}

// rerun runs a request on this loop from the start.
func (l *loop) rerun(x detachedRequest) { l.serve(x.exchange) }

// rerunUnless reruns x, or answers it with the error that ended its wait.
func (l *loop) rerunUnless(x detachedRequest, err error) {
	if err != nil {
		l.refuseDetached(x, err)
		return
	}
	l.rerun(x)
}

// refuseDetached is refuse for a request that is not being run.
func (l *loop) refuseDetached(x detachedRequest, err error) {
	l.decode(x.exchange)
	l.refuse(x.exchange, err)
}

// forward reruns x on another loop. The response is routed back automatically.
func (l *loop) forward(there *loop, x *exchange) {
	if c := x.conn; c.loop == l && x.forwarded == nil {
		if x.Access == broker.LeaderOnly && c.pending == 1 && len(x.body) <= moveBodyBytesMax {
			c.affinity.forwarded(there)
		}
		l.forwarder.send(x, there)
	} else { // it has left its connection's loop before
		k := l.detach(x)
		l.net.Send(there.net, func() { there.rerun(k) })
	}
	l.counters.ForwardedOut.Add(1)
}

// Keep implements broker.Task. After a Wait the request continues on its connection's loop.
func (x *exchange) Keep(b *broker.Loop) broker.ParkedTask {
	l := x.on(b)
	x.queued = slow.ForLog
	x.dropUncounted()
	k := broker.ParkedTask{Task: l.detach(x).exchange, Home: x.conn.loop.broker}
	k.Deadline = l.stallDeadline(x)
	if x.route.params.has(pReadTimeout) {
		k.Timeout = time.Duration(cmp.Or(x.args.readTimeoutMs, x.args.timeoutMs)) * time.Millisecond
	}
	return k
}

// stallDeadline is how long x may wait before it is in a batch.
func (l *loop) stallDeadline(x *exchange) int64 {
	if x.args.timeoutMs > 0 { // A timeout of 0 is for the commit alone: the write must still get into a batch.
		return x.complete + x.args.timeoutMs*1e6
	}
	return x.complete + l.server.broker.Options().CommitTimeoutNs
}

// Abandon implements broker.Task. If the client has left, only a write continues, and only after a Wait.
func (x *exchange) Abandon(b *broker.Loop, stalled bool) bool {
	left := (stalled || x.Access != broker.LeaderOnly) && x.conn.loop.broker == b && x.conn.gone()
	if left {
		x.conn.loop.responder.leftWaiting(x.meta)
	}
	return left
}

// prepare does work on a body that would stall the loop, and reruns x afterwards. A body that was inflated or
// decoded needs more memory for uploads.
func (l *loop) prepare(x *exchange, work func(detachedRequest) error) (reply, error) {
	job, done := l.preparation(x, work)
	return reply{later: true}, l.broker.OffloadRead(broker.ShortRead, job, done)
}

// prepareSQL is prepare for a body that may have a statement.
func (l *loop) prepareSQL(x *exchange, work func(detachedRequest) error) (reply, error) {
	job, done := l.preparation(x, work)
	l.broker.ParseSQL(x.Scope, len(x.body), job, done)
	return reply{later: true}, nil
}

func (l *loop) preparation(
	x *exchange, work func(detachedRequest) error,
) (job func(broker.Reader) error, done func(error)) {
	k := l.detach(x)
	k.queued = slow.ForWorker
	done = func(err error) {
		if k.compressed != nil && !l.reserveUpload(k.exchange, k.bodyBytes()) { // no reason to refuse the request
			k.compressed.drop()
		}
		if err == nil && !l.reserveUpload(k.exchange, k.bodyBytes()) {
			err = errUploads
		}
		l.rerunUnless(k, err)
	}
	return func(broker.Reader) error { return work(k) }, done
}

// at runs f on a loop: now, if that is this one.
func (l *loop) at(there *loop, f func()) {
	if there == l {
		f()
	} else {
		there.net.Post(f)
	}
}
