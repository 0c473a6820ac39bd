package api

import (
	"bytes"
	"sync/atomic"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/httpparse"
	"ayder/internal/budget"
	"ayder/internal/invariant"
	"ayder/netpoll"
)

// conn is the HTTP state of a connection: how much of the next request has arrived, and which responses are pending for
// earlier ones. It belongs to one loop.
//
// Responses are sent in request order. Hot writes may be pipelined, because the broker completes their waiters in
// order, and a forwardQueue orders those of another loop. Every other request runs only when no earlier response is
// pending. A response that is ready early (a duplicate, a refusal) is held until the earlier ones are sent, and nothing
// else runs until then.
type conn struct {
	net          *netpoll.Conn
	loop         *loop
	affinity     affinity
	burst        burst
	forwardQueue forwardQueue
	memory       responseMemory
	closed       atomic.Bool   // tells other loops that it is gone, by the end of the turn
	wrote        atomic.Uint64 // index of a write that its reads must wait for; set by the loop that has its request

	pending      int // responses not yet given to net
	order        broker.Order
	heldResponse []byte // an answer that waits for those before it
	holding      bool
	exclusive    bool // the request being executed must be answered before the next one is looked at
	closing      bool // nothing more is read: the answer to the last request closes the connection
	paused       bool // net shows no input
	served       bool // a request has been executed
	continued    bool // the interim answer to Expect has been sent for the request coming in
	overLimit    bool // its last request is a probe beyond the limit of connections

	needed    int                // size of the request coming in, once its head has told it
	upload    *budget.Claim      // its memory, if it is large
	envelopes *budget.Claim      // or if it is small, but has many messages
	firstAt   int64              // when the first byte of the request coming in was read; 0: none yet
	arrivedAt int64              // when that byte arrived
	progress  httpparse.Progress // of its head
	chunked   *chunkedBody
	deadline  int64
	wakeHeld  func() // of a produce that waits for its predecessor; it may have woken by now

	call     *call // under way in the plain lane, or at the leader
	stream   *eventStream
	response chunkedResponse // that is being sent, or was last
	longPoll *longPoll       // on any loop; it may have woken by now
	codecs   codecs          // of its last request; none follows a read until that is answered
	idleWait bool            // see beginIdleWait

	login     login
	preflight string // header lines of the OPTIONS answer being made
}

// chunkedBody is a request with a chunked body. It keeps a copy of the head, because the connection's buffer holds only
// the bytes that are not decoded yet.
type chunkedBody struct {
	bodyMax int64
	decoder httpparse.Chunked
	isHead  bool // a HEAD with a body: strange, but allowed
	head    []byte
	body    []byte
}

func (c *conn) gone() bool { return c.net.Closed() }

// idle reports that no request is arriving and no response is pending.
func (c *conn) idle() bool { return c.pending == 0 && c.firstAt == 0 && c.chunked == nil }

// data is shown everything that came in and is not used yet.
func (c *conn) data(buf []byte) (used int) {
	for !c.closing && used < len(buf) {
		if c.net.Full() {
			break
		}
		if c.exclusive || c.holding || c.pending >= pendingPerConnMax {
			c.pause()
			break
		}
		c.burst.next(len(buf) - used)
		n := c.next(buf[used:])
		c.burst.left -= n
		if n == 0 {
			break
		}
		used += n
	}
	if c.closing {
		used = len(buf)
	}
	c.setDeadline()
	return used
}

// next executes the request at the start of buf and returns its size, 0 if it is not complete or
// may not be executed yet.
func (c *conn) next(buf []byte) int {
	l := c.loop
	if c.firstAt == 0 {
		if c.served && (buf[0] == '\r' || buf[0] == '\n') {
			if n := blankLines(buf); n > 0 || len(buf) == 1 {
				return n
			}
		}
		c.firstAt, c.arrivedAt = l.net.Now(), c.net.ArrivedAt()
	}
	if c.chunked != nil {
		return c.nextChunk(buf)
	}
	n, err := l.parser.Resume(buf, &c.progress, &l.server.parsing)
	if err != nil {
		c.noteUnread(&l.parser.Request, err)
		return c.refuse(err, l.parser.Request.Method == httpparse.HEAD, len(buf))
	}
	if n == 0 {
		return 0
	}
	req := &l.parser.Request
	if c.net.OverLimit() {
		if !isProbe(req) {
			return c.refuseOverLimit(req, len(buf))
		}
		req.KeepAlive, c.overLimit = false, true
	}
	if c.awaitsVerification(req) {
		c.pause()
		return 0
	}
	if req.Chunked {
		return c.beginChunked(req, buf[:n], len(buf))
	}
	if req.ContentLength > l.server.options.HTTP.BodyMax && req.ContentLength > l.server.bodyMax(req) {
		c.noteUnread(req, httpparse.ErrBodyTooLarge)
		return c.refuse(httpparse.ErrBodyTooLarge, req.Method == httpparse.HEAD, len(buf))
	}
	size := n + int(max(req.ContentLength, 0))
	if len(buf) < size {
		return c.await(req, buf[:n], size, len(buf))
	}
	return c.dispatch(req, buf[:n], buf[n:size], size, len(buf))
}

// blankLines returns the size of the blank lines at the start of buf. Old clients send one after a body; it is not part
// of any request and does not start one (RFC 9112 section 2.2).
func blankLines(buf []byte) (n int) {
	for {
		switch rest := buf[n:]; {
		case bytes.HasPrefix(rest, []byte("\n")):
			n++
		case bytes.HasPrefix(rest, []byte("\r\n")):
			n += 2
		default:
			return n
		}
	}
}

// await is called while a body is incomplete. What can be refused already is refused now.
func (c *conn) await(req *httpparse.Request, head []byte, size, have int) int {
	if c.pending > 0 && req.Expect100 {
		c.pause()
		return 0
	}
	if c.early(req, head, have) {
		return have
	}
	c.needed = size
	c.net.Need(size)
	return 0
}

// early handles a request whose body has not arrived. It refuses the request if the head alone is grounds for that, and
// sends the interim response if the client expects one. have is the number of bytes received.
func (c *conn) early(req *httpparse.Request, head []byte, have int) (refused bool) {
	l := c.loop
	x := c.exchange(req, head, nil)
	err := l.resolve(x)
	if err == nil && x.route != nil {
		err = x.checkEncoding()
	}
	if err == nil && req.Expect100 && x.route != nil && x.Access == broker.LeaderOnly {
		err = l.refusalOfHead(x)
	}
	if req.Method == httpparse.OPTIONS {
		err = nil
	}
	if err == nil && !c.reserve(x, int(req.ContentLength)) {
		err = errUploads
	}
	if err != nil {
		x.flags |= wantsClose
		c.addPending()
		c.closing = true
		l.noteRefusedProduce(x, err)
		l.responder.finishError(c, &x.meta, err)
		return true
	}
	if req.Expect100 && !c.continued && have == len(head) {
		c.continued = true
		c.net.Write(continueLine)
	}
	return false
}

var continueLine = []byte("HTTP/1.1 100 Continue\r\n\r\n")

func (c *conn) beginChunked(req *httpparse.Request, head []byte, have int) int {
	if c.pending > 0 {
		c.pause()
		return 0
	}
	if req.Expect100 && have == len(head) && c.early(req, head, have) {
		return have // otherwise the chunks are read first: what follows them may be good requests
	}
	c.chunked = &chunkedBody{isHead: req.Method == httpparse.HEAD, head: bytes.Clone(head)}
	c.chunked.bodyMax = c.loop.server.bodyMax(req)
	return len(head)
}

// nextChunk decodes the received part of a chunked body, and executes the request once the body is complete.
func (c *conn) nextChunk(buf []byte) int {
	l, ch := c.loop, c.chunked
	out, used, done, err := ch.decoder.Decode(ch.body, buf, ch.bodyMax)
	ch.body = out
	if err == nil && len(out) > smallRequestBytes {
		err = c.reserveChunks()
	}
	if err != nil {
		c.chunked = nil
		x := &exchange{head: ch.head}
		c.loop.decode(x)
		c.noteUnread(x.req, err)
		return c.refuse(err, ch.isHead, len(buf))
	}
	if !done {
		return used
	}
	n, err := l.parser.Head(ch.head, &l.server.parsing)
	if err != nil || n != len(ch.head) {
		panic("bug: a head that was parsed before does not parse again")
	}
	c.chunked = nil
	c.dispatch(&l.parser.Request, ch.head, ch.body, used, len(buf))
	invariant.Spoil(ch.head)
	invariant.Spoil(ch.body)
	return used
}

// reserveChunks gets memory for what has come of a large chunked body. The first time, it finds out whose that is, and
// refuses what the head alone is grounds for.
func (c *conn) reserveChunks() error {
	l := c.loop
	if c.upload == nil {
		x := &exchange{conn: c, head: c.chunked.head}
		l.decode(x)
		if err := l.resolve(x); err != nil {
			l.endAudit(x.audit, wire.From(err))
			return err
		}
		c.upload = l.claimUpload(x)
	}
	if !c.upload.Reserve(len(c.chunked.body), nil) {
		return errUploads
	}
	return nil
}

// dispatch executes a complete request, which is size of the have bytes received, unless it must wait for earlier
// responses. While draining, only the last request received closes the connection, so that none is dropped.
func (c *conn) dispatch(req *httpparse.Request, head, body []byte, size, have int) int {
	l := c.loop
	if c.pending > 0 && !mayPipeline(req) {
		c.firstAt = 0 // its wait is not the time that it took to come
		c.pause()
		return 0
	}
	if c.pending == 0 && c.net.Queued() > 0 && !mayPipeline(req) {
		c.net.LimitOutput(budget.SmallBytes) // or small responses to pipelined reads would pile up without memory
	}
	x := c.exchange(req, head, body)
	c.firstAt = 0
	c.needed = 0
	c.continued = false
	c.served = true
	if (have == size && l.net.Draining()) || (l.draining && l.net.Now() >= l.lastCall) {
		x.flags |= wantsClose
	}
	if x.flags&wantsClose != 0 {
		c.closing = true
	}
	l.execute(x)
	c.login.refusal = nil
	if !c.exclusive { // else the request waits, and keeps its body
		c.release()
	}
	return size
}

// mayPipeline reports whether req may be executed while earlier responses are pending.
func mayPipeline(req *httpparse.Request) bool {
	var vars [pathVarsMax][]byte
	n, _ := find(req.Path, &vars)
	if n == nil {
		return false
	}
	r := n.byMethod[req.Method]
	return r != nil && r.is(pipelined)
}

// exchange fills the loop's exchange for a request of this connection.
func (c *conn) exchange(req *httpparse.Request, head, body []byte) *exchange {
	l := c.loop
	x := &l.x
	at := now()
	*x = exchange{
		meta: meta{arrived: c.arrivedAt, first: c.firstAt, complete: at, started: at, origin: l.server.cors.of(req)},
		conn: c, head: head, body: body, req: req,
	}
	x.bodySize = uint32(len(body))
	if req.Method == httpparse.HEAD {
		x.flags |= isHead
	}
	if req.Minor == 0 {
		x.flags |= isHTTP10
	}
	if !req.KeepAlive {
		x.flags |= wantsClose
	}
	return x
}

// refuse responds to a request that violates HTTP, after the earlier responses, and closes the connection, because the
// start of the next request is unknown.
func (c *conn) refuse(err error, head bool, have int) int {
	at := now()
	first := c.firstAt
	if first == 0 {
		first = at
	}
	m := meta{arrived: first, first: first, complete: at, started: at, route: uint16(routeOther), flags: wantsClose}
	if head {
		m.flags |= isHead
	}
	c.closing = true
	c.release()
	c.addPending()
	c.loop.responder.finishError(c, &m, err)
	return have
}

// addPending counts one more response that must be sent before the connection may be closed.
func (c *conn) addPending() {
	c.pending++
	if c.pending == 1 {
		c.net.Hold(1)
		c.net.Watch(true)
	}
}

// answered is called when the oldest pending response has been passed to net.
func (c *conn) answered(closes bool) {
	c.pending--
	if c.holding && c.pending == 1 {
		c.holding = false
		c.pending = 0
		c.net.Write(c.heldResponse)
		c.heldResponse = c.heldResponse[:0]
		closes = c.closing
	}
	if c.pending == 0 {
		if c.exclusive && c.needed == 0 { // else its forwardQueue has halted, and the claim is the next request's
			c.release()
		}
		c.releaseEnvelopes()
		c.exclusive = false
		c.net.Hold(-1)
		c.net.Watch(false)
	}
	if closes {
		c.closing = true
		c.net.CloseWhenSent()
		return
	}
	if c.pending == 0 {
		c.followWrites()
	}
	if c.paused && !c.exclusive && c.pending <= pendingPerConnMax/2 {
		c.paused = false
		c.net.Resume()
	}
	if c.pending == 0 {
		c.setDeadline()
	}
}

// holdResponse keeps heldResponse until the earlier ones are sent; nothing else is executed until then.
func (c *conn) holdResponse(closes bool) {
	c.holding = true
	c.closing = c.closing || closes
}

// deliver sends an answer that another goroutine or loop has rendered. Its parts are never changed again.
// Unless it is known to be in order, the other pending responses are earlier ones. pooled follows the parts,
// and is a buffer of the pool; such a response is always in order.
func (c *conn) deliver(t rendered, inOrder bool, pooled []byte, parts ...[]byte) {
	closes := t.flags&wantsClose != 0
	timed := c.loop.responder.awaitingSend(&t.meta, t.durable, t.bytes)
	if c.gone() {
		c.loop.responder.unsent(timed)
		c.pending--
		return
	}
	if c.pending > 1 && !inOrder {
		c.heldResponse = append(c.heldResponse, bytes.Join(parts, nil)...)
		c.holdResponse(closes)
		c.loop.responder.unsent(timed)
		return
	}
	c.endIdleWait()
	size := len(pooled)
	for _, p := range parts {
		size += len(p)
		if len(p) < lendBytesMin {
			c.net.Write(p)
		} else {
			c.net.Lend(p)
		}
	}
	if pooled != nil {
		c.writePooled(pooled)
	}
	c.memory.queued(size, timed)
	c.answered(closes)
}

// beginIdleWait notes that the response may take a long time. From now on a half-close counts as a disconnect: the two
// cannot be told apart, and there is no point in waiting for a client that has left.
func (c *conn) beginIdleWait() {
	if !c.gone() && !c.idleWait {
		c.idleWait = true
		c.net.Hold(-1)
		c.net.Watch(false)
	}
}

// endIdleWait is called when the answer is being sent.
func (c *conn) endIdleWait() {
	c.longPoll = nil
	if c.idleWait {
		c.idleWait = false
		c.net.Hold(1)
		c.net.RestartClock()
	}
}

func (c *conn) pause() {
	if !c.paused {
		c.paused = true
		c.net.Pause()
	}
}

// setDeadline arms the timeout that fits what the connection waits for.
func (c *conn) setDeadline() {
	o := &c.loop.server.options
	var d int64
	t := c.loop.net.Now()
	switch {
	case c.pending > 0 || c.closing:
		d = 0 // the commit timeout governs
	case c.firstAt == 0:
		d = t + o.IdleNs
	default:
		d = c.firstAt + o.HeaderNs + bodyGraceNs(c)
	}
	if d != c.deadline {
		c.deadline = d
		c.net.SetDeadline(d)
	}
}

// bodyGraceNs is the extra time that a request gets for its body, at the minimum accepted transfer rate.
func bodyGraceNs(c *conn) int64 {
	size := c.needed
	if c.chunked != nil {
		size = len(c.chunked.body) // what came so far: how much is to come is not known
	}
	return int64(size) * 1e9 / bodyRateMin
}

// timeout is called when the deadline has passed.
func (c *conn) timeout() {
	if c.pending > 0 || c.closing {
		return
	}
	if c.firstAt == 0 {
		c.closing = true
		c.net.CloseWhenSent()
		return
	}
	head := c.chunked != nil && c.chunked.isHead
	c.chunked = nil
	c.refuse(wire.ErrHeadTimeout, head, 0)
}
