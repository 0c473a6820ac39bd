package api

import (
	"bytes"
	"errors"

	"ayder/api/ndjson"
	"ayder/api/plain"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/invariant"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// exchange is one request being served. Each loop has one for its current request, whose slices alias the connection's
// input. A request that has to wait or move to another loop is copied, but for a large body, whose buffer it takes.
type exchange struct {
	meta
	broker.Request
	progress
	conn    *conn
	head    []byte // as it came, so that it can be decoded again
	body    []byte
	owned   bool // it is detached, or in a forwardedRequest
	checked bool // it is a produce that its connection's loop has checked: its next run has args, but no req

	buffer []byte // that a detached one has taken from the connection, with a large body in it

	// Decoded anew for each run.
	req   *httpparse.Request
	route *route // a detached one has it from the start, because it may be refused without a run
	args  args   // and of these its time limits, for the same reason

	endsMs      uint64 // when its credential ends a stream, by the wall clock; 0: never
	handoverErr error  // the routes give this cluster a name that it may not serve yet
}

// progress is the state that a request keeps across reruns.
type progress struct {
	inflated  bool             // body is no longer compressed
	fresh     freshness        // of a read
	pin       record.Stream    // the partition that a produce was given, or that a commit has passed the fence for
	lines     ndjson.Lines     // of its body, once that was checked
	keys      *foundKeys       // what key_from and idempotency_key_from have found
	cloud     *cloudCall       // its events, if they were read off the loop
	stored    *placement       // where its messages are, once some of a splitBatch are stored
	atomic    *broker.Atomic   // its body, once that was read
	hasTurn   bool             // atomic has one
	named     *bodyNames       // what any other body names, once that was read
	statement *plain.Statement // in its body, once that was read
	wait      waitState
	poll      *memberPoll
	durable   durableProgress
	loaded    *kvValue // that an increment has read off the loop

	compressed    *compressedLines // once a worker has tried to compress lines
	offered       uint32           // the partitions for which its producer may compress rows; 0: it may not
	envelopeClaim *budget.Claim    // its connection's, which releases it at the latest
	uncounted     bool             // its envelopes have no such claim
}

// meta is the request data needed to render a response.
type meta struct {
	arrived   int64             // stamps, monotonic nanoseconds: first byte arrived,
	first     int64             // first byte read,
	complete  int64             // last byte read,
	started   int64             // handler began,
	appended  int64             // handler done
	forwarded *forwardedRequest // which takes the response to the connection's loop, if there is one
	audit     *auditedCall      // nil unless its route is audited
	token     *auth.Scope       // of its first run, even if refused; for the logs, like the next two
	topicID   uint32
	bodySize  uint32
	age       readAge // of the follower, when it read
	route     uint16
	flags     metaFlags
	queued    slow.Wait // what it last waited for before it started
	origin    uint8     // which of the configured origins it comes from (cors.go)
}

type metaFlags uint16

const (
	isHead metaFlags = 1 << iota
	isHTTP10
	wantsClose
	wantsTiming
	offersBinary   // its acknowledgement has binaryOffer
	inParts        // it is written in several commits (split.go)
	likeC          // it is answered as by the C program (compat.go)
	hasBatch       // its response has Ayder-Batch-Id (ownwrites.go)
	relayed        // another node serves it (relay.go)
	wantsHistory   // in Ayder-Batch-Id
	routedByOlder  // see proxy.RoutedByOlder
	midStream      // its response has begun, and can only get another page or end (page_stream.go)
	missedNothing  // up to the offset at which it waits in a partition (see passPage)
	produceCounted // see countProduce
	endsItself     // its stream is an export, or the progress of a call
)

// given returns h, unless the client could not send it back the way that the request has come.
func (m *meta) given(h broker.History) broker.History {
	if m.flags&routedByOlder != 0 {
		return broker.History{}
	}
	return h
}

// execute runs a request for the first time; from here on its response is pending.
func (l *loop) execute(x *exchange) {
	x.conn.addPending()
	x.conn.affinity.next()
	l.serve(x)
	if invariant.Enabled {
		l.x = exchange{}
		fields := l.parser.Request.Fields
		clear(fields[:cap(fields)])
		l.parser.Request = httpparse.Request{Fields: fields[:0]}
	}
}

// serve runs a request on this loop.
func (l *loop) serve(x *exchange) {
	if x.behindForwardedWrites(l) {
		x.queued = slow.ForLog
		l.joinForwardQueue(x)
	} else {
		l.broker.Run(x)
	}
	l.spoil()
}

// on returns the HTTP side of the loop that runs x.
func (x *exchange) on(b *broker.Loop) *loop { return x.conn.loop.server.loops[b.Index()] }

// Begin implements broker.Task. It finds the route of x, and checks what every request must pass.
func (x *exchange) Begin(b *broker.Loop) (*broker.Request, error) {
	if x.checked {
		x.checked, x.started = false, now()
		return &x.Request, nil
	}
	l := x.on(b)
	if x.owned {
		l.spoil()
		x.started = now()
		x.flags &^= relayed
		x.age = 0
	}
	l.used = invariant.Enabled
	if x.flags&midStream != 0 {
		if err := x.wait.stream.nextRequest(l, x); err != nil {
			return nil, err
		}
	} else if err := l.readRequest(x); err != nil {
		return nil, err
	}
	if x.route == nil {
		return &x.Request, nil
	}
	if x.args.has(pUntil) || x.route.is(plainLane) {
		if err := x.frameToEnd(); err != nil {
			return nil, err
		}
	}
	if x.args.timing {
		x.flags |= wantsTiming
	}
	if !x.owned {
		if x.args.binary && codingNamed(x.req.ContentEncoding) == nil { // here, because a follower charges it too
			refundRows(x.Scope.Limit(), x.body)
		}
		if err := x.readClusterFields(); err != nil {
			return nil, err
		}
		if err := x.readCodecs(); err != nil {
			return nil, err
		}
		if r := &x.wait.routing; r.fromEnd && x.args.waitMs > 0 && l.behindFor(x) { // this node's end is not the log's
			r.leaderOnly = true
		}
	}
	if x.route.is(hasStatement) {
		if err := l.readStatement(x); err != nil {
			return nil, err
		}
	}
	x.Consistent = x.args.has(pConsistency) || x.wait.routing.leaderOnly || l.server.tooOldFor(x)
	if x.wait.routing.answerLocally {
		x.Access, x.Consistent = broker.Local, false
	}
	return &x.Request, l.routeToCluster(x)
}

// readRequest decodes the head of x, and checks its token.
func (l *loop) readRequest(x *exchange) error {
	if x.owned {
		l.decode(x)
	}
	if err := l.resolve(x); err != nil {
		return err
	}
	if !x.owned {
		l.countProduce(x)
		if x.abandoned(x.complete) {
			return wire.ErrAbandoned
		}
		x.conn.memory.token = x.Scope
		if err := l.gate.limitRate(x); err != nil {
			return err
		}
	}
	if x.route == nil {
		return nil
	}
	return l.decodeQuery(x)
}

// abandoned reports that x would change something, although its client has given up on it during a stall of the server.
// The client may have written something newer since. It runs on the connection's loop.
func (x *exchange) abandoned(at int64) bool {
	r := x.route
	return r != nil && r.method != httpparse.GET && !r.is(safe) && x.conn.net.Abandoned(x.arrived, at)
}

// Try implements broker.Task. It calls the handler.
func (x *exchange) Try(b *broker.Loop) error {
	l := x.on(b)
	if x.route == nil {
		l.responder.finish(x.conn, &x.meta, 0, &reply{status: 204, header: x.conn.preflight})
		return nil
	}
	if x.handoverErr != nil && x.Follower { // it may only be behind
		return broker.ErrNotLeader
	} else if x.handoverErr != nil {
		return l.held.forRoutes(x)
	}
	if x.fresh != (freshness{}) {
		if later, err := x.awaitWrites(l); later || err != nil {
			return err
		}
	}
	if x.Access == broker.LeaderOnly || x.Access == broker.Coordinated || x.Consistent {
		x.flags |= hasBatch
	} else if x.Follower {
		x.age = l.server.readAge()
	}
	r, err := l.inflate(x) // always on the connection's loop, which has the memory for uploads
	if err != nil || r.later {
		return err
	}
	if !x.route.is(decodes) && x.behindForwardedWrites(l) {
		return x.conn.forwardQueue.sendBehind()
	}
	r, err = x.route.handler(l, x)
	if err == nil && !r.later && !r.tentative {
		err = b.ConfirmLeadership(&x.Request, nil)
	}
	if err == nil && !r.later {
		x.noteTopic()
		l.responder.finish(x.conn, &x.meta, 0, &r)
	}
	return err
}

// Refuse implements broker.Task.
func (x *exchange) Refuse(b *broker.Loop, err error, after *record.Batch) {
	l := x.on(b)
	if err == errLater { // another goroutine may have x by now
		return
	}
	x.noteTopic()
	switch there, elsewhere := err.(broker.WrongLoop); {
	case elsewhere:
		l.forward(l.server.loops[there], x)
	case after != nil:
		l.noteRefusedProduce(x, err)
		_, _ = l.acks.acknowledge(x, after, &ack{refusal: err}, broker.Waiter{}) // Verify has vouched for it
	case x.owned:
		l.refuseDetached(detachedRequest{x}, err)
	default:
		l.refuse(x, err)
	}
}

// refuse answers x with an error, or sends it to the leader.
func (l *loop) refuse(x *exchange, err error) {
	switch {
	case x.flags&midStream != 0:
		l.responder.finishError(x.conn, &x.meta, err)
		return
	case err != broker.ErrNotLeader && !errors.Is(err, problem.NoLeader):
	case x.wait.take.acked && err != broker.ErrNotLeader: // the batch with its acknowledgement was never proposed
	case x.wait.take.acked || x.wait.ack.isCommitted(): // the next leader would call its receipt stale
		l.responder.finish(x.conn, &x.meta, 0, &reply{status: 200, body: nothingTaken})
		return
	case x.flags&inParts != 0: // a client that follows a redirect does not learn that some may be stored
		err = problem.LeadershipLost
	case x.beganAtEnd() && !x.wait.routing.answerLocally:
		x.wait.routing.answerLocally, x.wait.finished = true, true
		l.rerun(l.detach(x))
		return
	default:
		if err = l.toLeader(x, err); err == nil {
			return
		}
	}
	l.fail(x, err)
}

// fail answers x with an error.
func (l *loop) fail(x *exchange, err error) {
	if err == errNoMemory && !x.wait.memoryTimedOut && !l.draining {
		l.longPolls.awaitMemory(x)
	} else if !l.keepReconnecting(x, err) {
		l.noteRefusedProduce(x, err)
		l.responder.finishError(x.conn, &x.meta, err)
	}
}

func (l *loop) decodeQuery(x *exchange) error {
	if x.route.is(webPage) {
		return nil
	}
	if x.route.is(durableStreams) {
		return l.parseDurableQuery(x)
	}
	query, _ := x.splitTicket()
	if x.route.is(registry) {
		return l.parseAnyQuery(&x.args, query)
	}
	if x.route.params.has(pIdem) {
		if err := x.readSession(); err != nil {
			return err
		}
	}
	return l.parseQuery(&x.args, x.route.withoutIgnored(query), x.route.params)
}

// decode reparses the head of a detached request; the result is valid until the loop's next request.
func (l *loop) decode(x *exchange) {
	if n, err := l.parser.Head(x.head, &l.server.parsing); err != nil || n == 0 {
		panic("bug: a head that was parsed before does not parse again")
	}
	x.req = &l.parser.Request
}

// resolve finds the route, checks the token and decodes the path. A nil route without an error is OPTIONS.
func (l *loop) resolve(x *exchange) (err error) {
	l.unescaped = l.unescaped[:0]
	x.args = args{limit: consumeLimit, maxBytes: wire.PageBytes}
	x.route, x.meta.route = nil, uint16(routeOther)
	if x.req.Method == httpparse.OPTIONS && string(x.req.Path) == "*" {
		x.conn.preflight = ""
		return nil
	}
	var vars [pathVarsMax][]byte
	n, count := find(x.req.Path, &vars)
	if n == nil && bytes.HasPrefix(x.req.Path, []byte("/registry/")) {
		return wire.ErrNotFound.Numbered(404)
	} else if n == nil {
		return wire.ErrNotFound
	}
	r := n.byMethod[x.req.Method]
	switch test := l.gate.webhookTest(x.req, n); {
	case test != nil:
		r = test
	case r == nil:
		return l.noMethod(x, n)
	case r.is(hasStatement):
		r = x.statementRoute(r)
	case l.server.options.LikeC:
		r = x.routeLikeC(r)
	}
	x.route = r
	x.meta.route = uint16(r.id)
	x.Access = r.access
	caller, err := l.gate.authorize(x, r)
	if r.is(audited) {
		l.beginAudit(x, vars[:count], caller)
	}
	if err != nil {
		return err
	}
	if r.is(plainLane) {
		x.args.path, x.args.query = map[string]string{}, map[string]string{}
	}
	return l.decodePath(x, vars[:count])
}

// noMethod handles a path that exists but lacks this method, with an OPTIONS response or 405.
func (l *loop) noMethod(x *exchange, n *node) error {
	if x.req.Method == httpparse.OPTIONS {
		x.conn.preflight = "Allow: " + n.allow + "\r\n" + l.server.cors.preflight(n, x.req) +
			l.gate.allowDelivery(x, n.byMethod[httpparse.POST])
		return nil
	}
	e := *wire.ErrMethod
	e.Header = "Allow: " + n.allow + "\r\n"
	return &e
}
