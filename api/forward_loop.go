package api

import (
	"bytes"
	"unsafe"

	"ayder/broker"
	"ayder/internal/invariant"
)

// forwardedRequest takes a request from its connection's loop to the loop that owns what it concerns, and brings the
// answer back. All those of a turn cross in one post (netpoll.Loop.Send), and all are reused, so forwarding allocates
// nothing.
//
// The response is always rendered on the connection's loop. A produce is also checked there, and the owner only appends
// it. Any other request is decoded again by the owner.
type forwardedRequest struct {
	// These belong to the connection's loop throughout.
	connLoop            *loop
	next                *forwardedRequest // in its connection's forwardQueue
	size                int               // its share of loopForwarder.inFlightBytes
	queued              bool
	inOrder             bool // no response that was due before the queue's is pending
	returned            bool
	onArrival, onReturn func() // serve and receive, bound once

	// The rest belongs to the loop that has the request.
	there    *loop // where it is sent, and then where it was answered
	x        exchange
	bytes    []byte // what x refers to
	headers  []byte // of a produce's messages
	detached bool   // x has outlived its first run, so this is not reused

	answered bool // if not, it has come back without a run
	meta     meta
	durable  int64
	reply    reply
	body     []byte // of reply, unless that owns its own
	ack      ack    // with the next two instead of reply, if reply.unrendered
	outcome  broker.Outcome
	at       int64
}

// forwardQueue is a connection's pipelined writes that are on another loop, oldest first. They all go to one loop,
// which runs them in their order, and their responses are sent in that order.
//
// A write that cannot finish in its first run, because it must wait or go on to another loop, halts the queue. Those
// behind it come back without a run, and are sent again once it is answered.
type forwardQueue struct {
	first, last *forwardedRequest
	to          *loop
	out         int  // requests that have not come back
	bytes       int  // its share of loopForwarder.inFlightBytes
	halted      bool // belongs to the loop that runs the requests while any is out
}

// loopForwarder sends one loop's requests to other loops, and pools the forwardedRequests.
type loopForwarder struct {
	loop          *loop
	running       *forwardedRequest // of any loop, in its first run here
	inFlightBytes int               // in forwardQueues; beyond bytesMax, a connection has to wait for its answers
	bytesMax      int

	idle      []*forwardedRequest
	idleBytes int  // at most bytesMax
	used      bool // since the timer was set
	watched   bool // the timer is set
	timer     broker.Timer
}

func (r *forwardedRequest) memory() int { return int(unsafe.Sizeof(*r)) + cap(r.bytes) + cap(r.body) }

// send takes x, which is being run on its connection's loop, to another loop.
func (fw *loopForwarder) send(x *exchange, there *loop) {
	c, r := x.conn, fw.take()
	r.copyFrom(x)
	r.queued = x.route.is(pipelined)
	if !r.queued {
		c.exclusive, r.there = true, there
		fw.loop.net.Send(there.net, r.onArrival)
		return
	}
	q := &c.forwardQueue
	r.inOrder = q.first != nil || c.pending == 1
	if q.first == nil {
		q.first, q.to = r, there
	} else {
		q.last.next = r
	}
	q.last, r.size = r, r.memory()+cap(r.x.buffer)+x.bodyBytes()-len(x.body)
	fw.count(c, r.size)
	if !r.inOrder || fw.inFlightBytes > fw.bytesMax {
		c.exclusive = true
	}
	q.send(r)
}

func (q *forwardQueue) send(r *forwardedRequest) {
	q.out++
	r.there, r.returned = q.to, false
	r.connLoop.net.Send(q.to.net, r.onArrival)
}

// count changes the bytes that c has in flight. A closed connection counts for nothing: its requests may never come
// back.
func (fw *loopForwarder) count(c *conn, bytes int) {
	if !c.closed.Load() {
		fw.inFlightBytes, c.forwardQueue.bytes = fw.inFlightBytes+bytes, c.forwardQueue.bytes+bytes
	}
}

// copyFrom makes r.x a copy of x that owns its bytes.
func (r *forwardedRequest) copyFrom(x *exchange) {
	a, headers := &x.args, r.connLoop.headers
	if !x.route.is(checkedOnConnLoop) {
		a, headers = &args{}, nil
	}
	size := len(x.head) + len(a.topic) + len(a.key) + len(a.idem) + len(a.after) + len(headers)
	if !x.owned {
		x.buffer = x.conn.net.Take(x.body)
	}
	copied := !x.owned && x.buffer == nil
	if copied {
		size += len(x.body)
	}
	if r.bytes = r.bytes[:0]; cap(r.bytes) < size {
		r.bytes = make([]byte, 0, size+size/8) // the next may be a little longer
	}
	k := &r.x
	*k = *x
	k.forwarded = r
	k.owned = true
	k.checked = x.route.is(checkedOnConnLoop)
	k.req = nil
	k.args.topic = r.copyBytes(a.topic)
	k.args.key = r.copyBytes(a.key)
	k.args.idem = r.copyBytes(a.idem)
	k.args.after = r.copyBytes(a.after)
	r.headers = r.copyBytes(headers)
	if copied {
		k.body = r.copyBytes(x.body)
	}
	k.head = r.copyBytes(x.head) // last, because the owner seldom reads it
}

func (r *forwardedRequest) copyBytes(b []byte) []byte {
	from := len(r.bytes)
	r.bytes = append(r.bytes, b...)
	return r.bytes[from:len(r.bytes):len(r.bytes)]
}

// serve runs the request on the loop that it was sent to.
func (r *forwardedRequest) serve() {
	l := r.there
	if r.queued && r.x.conn.forwardQueue.halted {
		r.x.checked = false // its token may be gone by the time that it comes again
		l.net.Send(r.connLoop.net, r.onReturn)
		return
	}
	l.forwarder.running = r
	l.serve(&r.x)
	l.forwarder.running = nil
}

// detach is called when the request outlives its first run. One that is alone leaves r, which a long poll would
// otherwise hold for as long as it waits.
func (r *forwardedRequest) detach() {
	r.detached = true
	if r.queued {
		r.x.conn.forwardQueue.halted = true
	} else if x := &r.x; x.forwarded != nil {
		x.forwarded, x.head = nil, bytes.Clone(x.head)
		if len(x.body) <= len(r.bytes) { // A longer one cannot be a part of them.
			x.body = bytes.Clone(x.body)
		}
	}
}

// answer is responder.finish on l for a forwarded request.
func (r *forwardedRequest) answer(l *loop, m *meta, durable int64, response *reply) {
	r.there = l
	r.answered = true
	r.meta = *m
	r.durable = durable
	r.reply = *response
	if !response.owned {
		r.body = append(r.body[:0], response.body...)
		r.reply.body = r.body
	}
	l.net.Send(r.connLoop.net, r.onReturn)
}

// receive takes r back on its connection's loop.
func (r *forwardedRequest) receive() {
	fw, c := &r.connLoop.forwarder, r.x.conn
	if !r.queued {
		fw.respond(r)
		return
	}
	q := &c.forwardQueue
	q.out--
	r.returned = true
	if !r.answered {
		c.exclusive = true // nothing may join the queue before r is sent again
	}
	for r = q.first; r != nil && r.returned && r.answered; r = q.first {
		q.first, q.to = r.next, r.there
		fw.count(c, -r.size)
		fw.respond(r)
	}
	if q.first == nil {
		q.last = nil
	}
	if q.out == 0 {
		for q.halted = false; r != nil && !c.gone(); r = r.next {
			q.send(r)
		}
	}
}

// respond sends the response that r has brought, and is done with r.
func (fw *loopForwarder) respond(r *forwardedRequest) {
	if r.reply.unrendered {
		r.ack.loop = fw.loop
		r.reply = r.ack.response(r.outcome, r.at)
	}
	fw.loop.responder.send(r.x.conn, &r.meta, r.durable, &r.reply, r.inOrder)
	if r.detached || fw.idleBytes+r.memory() > fw.bytesMax {
		return
	}
	invariant.Spoil(r.bytes)
	invariant.Spoil(r.body)
	*r = forwardedRequest{
		connLoop: r.connLoop, onArrival: r.onArrival, onReturn: r.onReturn, bytes: r.bytes, body: r.body,
	}
	fw.idle, fw.idleBytes = append(fw.idle, r), fw.idleBytes+r.memory()
	if !fw.watched {
		fw.watch(0)
	}
}

func (fw *loopForwarder) take() *forwardedRequest {
	fw.used = true
	if n := len(fw.idle) - 1; n >= 0 {
		r := fw.idle[n]
		fw.idle[n] = nil
		fw.idle = fw.idle[:n]
		fw.idleBytes -= r.memory()
		return r
	}
	r := &forwardedRequest{connLoop: fw.loop}
	r.onArrival, r.onReturn = r.serve, r.receive
	return r
}

// watch frees the pool once nothing has been sent for a while.
func (fw *loopForwarder) watch(int64) {
	if fw.watched && !fw.used {
		fw.idle = nil
		fw.idleBytes = 0
		fw.watched = false
		return
	}
	fw.watched, fw.used = true, false
	fw.loop.broker.SetTimer(&fw.timer, fw.loop.net.Now()+int64(forwardPoolIdleAfter), fw.watch)
}

// behindForwardedWrites reports that x, which l is about to run, must not overtake writes of its connection that are in
// flight.
func (x *exchange) behindForwardedWrites(l *loop) bool {
	return x.conn.loop == l && x.forwarded == nil && x.conn.forwardQueue.first != nil
}

// joinForwardQueue adds x to its connection's forwardQueue, wherever it belongs. Nothing of the broker's state may
// decide about it here, because the writes before it may yet change that.
func (l *loop) joinForwardQueue(x *exchange) {
	_, err := x.Begin(l.broker)
	if err == nil {
		err = x.Try(l.broker) // which ends with sendBehind at the latest
	}
	if err != nil {
		x.Refuse(l.broker, err, nil)
	}
}

// sendBehind sends a request to the queue's loop, behind those that are there.
func (q *forwardQueue) sendBehind() error { return broker.WrongLoop(q.to.index) }
