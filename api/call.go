package api

import (
	"bytes"
	"sync/atomic"

	"ayder/api/plain"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
)

// call is a request in the plain lane, as its connection's loop sees it.
type call struct {
	x            detachedRequest
	cancel       func()
	waits        bool          // it is a long poll
	lingerNs     int64         // how long it has lingered; of a relay, how long it may
	profiles     bool          // it records the process, so it must not run twice, nor hold up a shutdown
	lines        bool          // the client accepts lines of progress
	streaming    bool          // some have been sent, or a part of the answer
	sent         bool          // the latter
	taken        chan struct{} // to close when the client can take the next part
	awaitsMemory atomic.Bool   // the leader's answer waits for memory
}

// newLanes makes a lane for each route. The reads of stored data take turns. Writes mostly wait for their commits,
// queries have workers of their own, and what needs no token costs little.
func newLanes(b *broker.Broker) (lanes []*broker.Lane) {
	for i := range routes {
		lane := new(broker.Lane)
		if r := &routes[i]; r.method == httpparse.GET && r.role != 0 {
			lane = b.NewLane()
			lane.OwnMemory = r.path == "/metrics" // they must tell of a lack of memory, also on a server with one token
		}
		lanes = append(lanes, lane)
	}
	return lanes
}

// beginCall serves x on a goroutine. It runs on the connection's loop.
func (l *loop) beginCall(x *exchange, handler plain.Handler) (reply, error) {
	if n := len(x.body); n > x.route.textBytesMax() && !x.route.is(linkPage) { // before it is copied
		return reply{}, wire.TextTooLarge(n)
	}
	// This comes first, because a call cannot be run again.
	if err := l.broker.ConfirmLeadership(&x.Request, nil); err != nil {
		return reply{}, err
	}
	if l.calls >= callsMax {
		return reply{}, problem.Overloaded
	}
	c := &call{x: l.detach(x), waits: x.args.waitMs > 0, lines: wire.Preferred(x.req.Accept) == wire.LinesType}
	if x.route.params.has(pSeconds) {
		c.waits, c.profiles = true, true
	}
	r := &plain.Request{
		Server: l.server.plain, Began: x.complete, Path: x.args.path, Query: x.args.query, Body: c.x.body,
		Accept: bytes.Clone(x.req.Accept), IfNoneMatch: bytes.Clone(x.req.IfNoneMatch),
		AcceptEncoding: bytes.Clone(x.req.Lookup("accept-encoding")),
		OverLimit:      x.conn.overLimit,
		TrailingSlash:  bytes.HasSuffix(x.req.Path, []byte("/")),
		Progress:       func(line []byte) { l.net.Post(func() { c.showProgress(l, line) }) },
	}
	if x.args.has(pClusters) || x.route.params.has(pLocal) {
		r.Authorization, r.Secure = bytes.Clone(x.req.Authorization), x.conn.net.Secure()
	}
	if x.route.is(safe) {
		r.Puller = string(x.req.Lookup("ayder-link"))
	}
	if r.Statement = x.statement; r.Statement != nil && r.RowsAreBare() {
		c.lines = false
	}
	if r.Statement != nil && x.flags&isHTTP10 == 0 {
		r.Send = func(contentType string, chunk []byte) <-chan struct{} {
			taken := make(chan struct{})
			l.net.Post(func() { c.sendPart(l, contentType, chunk, taken) })
			return taken
		}
	}
	if x.route.is(registry) {
		agent := x.req.Lookup("user-agent")
		r.FromGo = bytes.HasPrefix(agent, []byte("Go-http-client/")) || bytes.HasPrefix(agent, []byte("franz-go"))
	}
	r.Call, c.cancel = l.broker.NewCall(x.Request)
	x.conn.call = c
	if c.waits {
		x.conn.beginIdleWait()
	}
	l.calls++
	r.BodyBytes = len(r.Body)
	r.Waits = func() { r.Began = 0 }
	// The timings are read with GET too, but a second run would find them reset.
	lane, read := l.server.lanes[x.route.id], x.route.method == httpparse.GET && !x.route.params.has(pReset)
	read = (read || x.route.is(safe)) && !c.profiles
	go func() {
		settings := c.x.largeSettings()
		response, claim, err := handler.Serve(r, lane, read)
		c.cancel()
		l.net.Post(func() {
			l.calls--
			c.x.conn.memory.adopt(claim) // which gives it back when the response is sent
			c.x.conn.call, c.x.Stream = nil, r.Stream
			c.x.noteTopic()
			c.x.audit.learn(settings, r.RestorePoint())
			c.x.learnDefinition(r.Statement)
			c.x.audit.learnEffects(r.Effects)
			c.lingerNs = r.LingerNs
			c.finish(l, &response, r.CommitNs, err)
		})
	}()
	return reply{later: true}, nil
}

func (c *call) finish(l *loop, response *plain.Response, commitNs int64, err error) {
	x, body := c.x, response.Body
	r := reply{
		status: response.Status, contentType: response.ContentType, header: response.Header, body: body, owned: true,
	}
	c.leaveOutWait()
	if c.waits && err == nil && !x.conn.gone() {
		err = x.conn.recheck(x.head)
	}
	if c.streaming && err != nil { // The responder has sent only its head, and does not see its end.
		l.endAudit(x.audit, wire.From(err))
	} else if c.streaming {
		l.endAudit(x.audit, nil)
	}
	switch s := x.conn.stream; {
	case c.streaming && s == nil: // it has ended
	case c.sent && err != nil: // without the last chunk, so that the client sees it break off
		s.fail(err)
	case c.sent:
		s.completeWith(response.Header)
	case c.streaming && err != nil:
		s.write(appendFailure(nil, err, false))
		s.complete()
	case c.streaming:
		s.write(body)
		s.complete()
	case err != nil:
		l.refuseDetached(x, err)
	case commitNs > 0:
		x.appended = x.started
		l.responder.finish(x.conn, &x.meta, x.appended+commitNs, &r)
	default:
		l.responder.finish(x.conn, &x.meta, 0, &r)
	}
}

// leaveOutWait keeps a long poll's wait, or a commit's linger, out of the timings.
func (c *call) leaveOutWait() {
	x := c.x
	at := now()
	if c.waits {
		x.leaveOutWait(at)
	} else if c.lingerNs > 0 {
		x.leaveOutWait(min(x.started+c.lingerNs, at))
	}
}

// showProgress opens a stream with the first line. Until then the request is an ordinary one, so a quick response keeps
// its connection open and an early error gets its proper status. A client that reads too slowly misses lines.
func (c *call) showProgress(l *loop, line []byte) {
	conn := c.x.conn
	if !c.streaming && c.lines && !conn.gone() && !l.draining {
		c.streaming = true
		c.x.Consistent = false // what it reads is fixed, whoever leads from now on
		l.beginStream(c.x.exchange, false, c)
	}
	if !c.streaming {
		conn.beginIdleWait()
	} else if s := conn.stream; s != nil && !s.full() && !c.sent {
		s.write(line)
	}
}

// sendPart writes a part of the answer. Lines of progress may have come before the first, and none follows.
func (c *call) sendPart(l *loop, contentType string, chunk []byte, taken chan struct{}) {
	c.sent = true
	if !c.streaming {
		c.streaming, c.x.Consistent = true, false
		l.beginStreamWith(c.x.exchange, reply{contentType: contentType}, c)
	}
	s := c.x.conn.stream
	if s != nil {
		s.write(chunk)
	}
	c.taken = taken
	if s == nil || !s.full() {
		c.more(l, s)
	}
}

// more and gone implement streamSource.
func (c *call) more(*loop, *eventStream) {
	if c.taken != nil {
		close(c.taken)
		c.taken = nil
	}
}

func (c *call) gone(l *loop) {
	c.cancel()
	c.more(l, nil)
}
