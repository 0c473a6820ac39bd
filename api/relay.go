package api

import (
	"context"
	"errors"
	"strings"
	"time"

	"ayder/api/durable"
	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/audit"
	"ayder/internal/budget"
)

const (
	relayCheckEvery = 250 * time.Millisecond // whether an answer is still worth waiting for
	relayGrace      = time.Second            // for a node that does not lead any more to report a request's outcome
	relayNoWaitMax  = 3 * time.Second        // for a long poll that was told not to wait
)

// These two codes tell clients whether a request is safe to resend.
var (
	errWriteUnanswered = problem.LeadershipLost.With("The write was forwarded to the leader, which did not respond: " +
		"it may or may not have been committed; retry with the same idempotency_key")
	errReadUnanswered = problem.NoLeader.With("The read was forwarded to the leader, which did not respond; try again")
)

// relay is a request that this node has forwarded to its leader, or to another cluster. It belongs to its connection's
// loop. The connection runs nothing else meanwhile, so pipelined writes are stored and answered in their order.
type relay struct {
	call
	to         proxy.Target
	change     *broker.ChangeSignal // ends when to may no longer be the leader
	cluster    *routing.Cluster     // instead of change, for another cluster
	term       uint64               // in which to leads; 0 until the first check
	request    *proxy.Request
	noWait     bool // this node stops, so the leader was told not to wait
	timer      broker.Timer
	replacedAt int64         // since when to is seen not to lead any more; 0: it leads
	chunkTaken chan struct{} // tells the goroutine that the client has taken a chunk of a stream
	refusal    error         // of a stream that the client cannot take
	blocked    bool          // it waits for the stream
	claim      *budget.Claim // for the answer, or for a large event of a stream
	settings   []audit.Field // of an audited request with a large body; the goroutine sets them

	pages     bool  // the response is a stream of pages, which has begun
	midPage   bool  // the client has only a part of the last one
	stalledAt int64 // since when it has left some of them unread; 0: it has not
}

// forwards reports whether x is forwarded, rather than redirected, if it needs the leader.
func (s *Server) forwards(x *exchange) bool { return s.options.Proxy != nil && !proxy.Declined(x.req) }

// refusalOfHead returns the reason not to send a write's body to this node, or nil.
func (l *loop) refusalOfHead(x *exchange) error {
	if l.server.options.Router != nil { // it may be for another cluster, which only the body can tell
		return nil
	}
	err := l.broker.CheckCanServe(&x.Request)
	if err == broker.ErrNotLeader && !l.server.forwards(x) {
		err = l.server.redirect(x)
	}
	if _, waits := err.(*broker.Wait); waits || err == broker.ErrNotLeader || errors.Is(err, problem.NoLeader) {
		return nil
	}
	return err
}

// toLeader forwards x, which this node has refused with why, or holds it until there is a leader. If it does neither,
// it returns the answer.
func (l *loop) toLeader(x *exchange, why error) error {
	change := l.server.broker.NextLeaderChange()
	to, err := l.server.leaderOf(x)
	if errors.Is(err, problem.NoLeader) {
		return l.withoutLeader(x, change, why)
	}
	if err != nil {
		return err
	}
	if !l.server.forwards(x) {
		return redirectTo(wire.ErrRedirect, x, to)
	} else if !x.leasesFit() {
		return x.redirectOr(errNoMemoryToForward, redirectTo(wire.ErrRedirect, x, to))
	}
	l.relay(x, &relay{to: to, change: change}, proxy.Client{Wrote: x.fresh.wrote})
	return nil
}

// leasesFit is false for a take whose leases would run out while its answer waits for memory here.
func (x *exchange) leasesFit() bool {
	return x.route.params != takeParams || x.conn.memory.begin(nil).Fits(wire.PageBytes)
}

// relay forwards x to where r says.
func (l *loop) relay(x *exchange, r *relay, client proxy.Client) {
	x.conn.memory.release() // nothing is held while the leader works
	r.x = l.detach(x)
	r.waits = x.args.waitMs > 0
	r.lingerNs = x.args.lingerMs * 1e6
	r.chunkTaken = make(chan struct{}, 1)
	r.x.flags |= relayed
	client.Waited = time.Duration(now() - x.wait.since)
	if r.noWait = l.server.stopping.Load() || l.net.Draining(); r.noWait {
		client.Waited = proxy.WaitedMax
	}
	r.request = proxy.NewRequest(x.req, r.to, r.x.body, x.inflated, client)
	r.request.Write = x.req.Method != httpparse.GET && x.flags&isHead == 0 && x.Access != broker.LocalOrConfirmed
	r.request.Waits = r.waits
	if r.change != nil {
		r.request.Leadership = r.change
	}
	connLoop := x.conn.loop
	l.at(connLoop, func() { r.begin(connLoop) })
}

// withoutLeader is toLeader while no other node is known to lead.
func (l *loop) withoutLeader(x *exchange, change *broker.ChangeSignal, why error) error {
	if _, forwarded := proxy.Forwarded(x.req); forwarded {
		// This node may be cut off. The follower holds the request itself, and may hear of the next leader sooner.
		if st := l.server.broker.Status(); st.Leader != st.NodeID {
			return wire.ErrRedirect
		}
	}
	switch {
	case l.held.forLeader(x, change, change.Began):
		return nil
	case why == broker.ErrNotLeader:
		return problem.NoLeader
	}
	return why
}

func (r *relay) begin(l *loop) {
	c := r.x.conn
	if c.gone() {
		l.responder.leftWaiting(r.x.meta)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel, c.call = cancel, &r.call
	if r.waits {
		c.beginIdleWait()
	}
	r.noteTarget()
	r.claim = l.server.broker.ClaimMemory(r.x.Scope)
	r.request.Memory, r.request.EventBytes = r.claim, 2*int(l.server.options.HTTP.BodyMax)
	r.request.UploadBytes = c.upload.Bytes()
	r.request.AwaitMemory = func(size int) error { return r.awaitMemory(ctx, size) }
	l.broker.SetTimer(&r.timer, l.net.Now()+int64(relayCheckEvery), r.check)
	go func() {
		defer cancel()
		r.settings = r.x.largeSettings()
		a, err := r.send(ctx, l.server, func(chunk *proxy.Answer) {
			l.net.Post(func() { r.writeChunk(l, chunk) })
			<-r.chunkTaken
		})
		l.net.Post(func() { r.finish(l, a, err) })
	}()
}

// awaitMemory runs on the goroutine. Until there is memory the answer stays with the leader, which bounds what it keeps
// for slow readers. That of a write cannot be dropped, so it waits for as long as it takes.
func (r *relay) awaitMemory(ctx context.Context, size int) error {
	if r.claim.Reserve(size, nil) {
		return nil
	}
	r.awaitsMemory.Store(true)
	defer r.awaitsMemory.Store(false)
	if r.request.Write {
		return r.claim.Wait(ctx, size)
	}
	ctx, cancel := context.WithTimeout(ctx, broker.MemoryWaitMax)
	defer cancel()
	err := r.claim.Wait(ctx, size)
	if errors.Is(err, context.DeadlineExceeded) {
		return proxy.ErrFull
	}
	return err
}

// check gives up on a node that is no longer the leader and is silent, and on a long poll that holds up a stop.
func (r *relay) check(at int64) {
	l := r.x.conn.loop
	silent := !r.awaitsMemory.Load() // or else it has answered, and this node is the one that waits
	if r.cluster != nil {
		r.cluster.Watch()
	} else if !silent || !r.replaced(l) {
		r.replacedAt = 0
	} else if r.replacedAt == 0 {
		r.replacedAt = at
	} else if at-r.replacedAt >= int64(relayGrace) ||
		(r.x.route.is(pipelined) && l.server.broker.Status().Leader != "") {
		r.cancel() // the answer to a plain write is small and comes at once, and its client could go on by now
	}
	if r.stalledAt != 0 && at-r.stalledAt >= l.server.streamStallNs() {
		r.x.conn.net.Abort()
	}
	if silent && r.waits && l.draining && (!r.noWait || at-r.x.started >= int64(relayNoWaitMax)) {
		r.cancel()
	}
	if r.pages && l.draining {
		r.cancel()
	}
	l.broker.SetTimer(&r.timer, at+int64(relayCheckEvery), r.check)
}

// replaced reports that the node that the request was sent to is no longer the leader, or has been elected again. After
// a power cut it then knows nothing of the request, and has not closed its connection.
func (r *relay) replaced(l *loop) bool {
	if r.change.Err() == nil {
		if r.term == 0 { // Most requests end before their first check, and need not pay for this.
			r.term = l.server.broker.Status().Term
		}
		return false
	}
	to, _ := l.server.leaderOf(r.x.exchange)
	return to != r.to || (r.term != 0 && r.term != l.server.broker.Status().Term)
}

func (r *relay) finish(l *loop, a *proxy.Answer, err error) {
	x := r.x
	x.audit.learn(r.settings, audit.RestorePoint{})
	l.broker.StopTimer(&r.timer)
	defer func() { r.claim.Release() }() // unless the answer has taken it
	r.leaveOutWait()
	if x.conn.call == &r.call { // after the HEAD of a stream the connection has gone on
		x.conn.call = nil
	}
	switch s := x.conn.stream; {
	case r.midPage:
		x.conn.breakChunks()
	case r.pages: // It may end after any page, and the client's next request finds out what is wrong.
		x.conn.endChunks()
	case r.streaming && (s == nil || s.source != r): // it has ended
	case r.streaming && err == nil:
		s.completeWith(a.Trailer)
	case r.streaming: // without the last chunk, so that the client sees it break off
		s.close(l)
		x.conn.net.CloseWhenSent()
	case x.conn.gone(): // which has cancelled the request, so an error says nothing about the leader
		l.responder.clientLeft(&x.meta, 0)
	case r.refusal != nil:
		l.decode(x.exchange)
		l.fail(x.exchange, r.refusal)
	case err != nil && r.cluster != nil:
		r.clusterFailed(l, err)
	case err != nil, a.Status == wire.ErrRedirect.Status: // with that status the other node has done nothing
		if !r.retry(l, err) {
			l.decode(x.exchange)
			l.fail(x.exchange, r.failure(l, err))
		}
	default:
		r.answer(l, a)
	}
}

// retry runs the request again, now or once there is another leader, unless it may have changed something, or
// has waited at a position that only the leader knew: a second run would silently skip what has come since.
func (r *relay) retry(l *loop, err error) bool {
	unsent := errors.Is(err, proxy.ErrNotSent)
	once := r.request.Write || (r.waits && r.x.wait.routing.fromEnd && !l.draining)
	switch {
	case errors.Is(err, proxy.ErrFull), err != nil && !unsent && once:
		return false
	case r.change.Err() != nil, r.waits && l.draining && !r.noWait:
		l.rerun(r.x)
		return true
	case unsent && !proxy.Unreachable(err): // an election would not help
		return false
	}
	return l.held.afterFailure(r.x.exchange, r.change)
}

func (r *relay) failure(l *loop, err error) error {
	switch {
	case err == nil:
		return problem.NoLeader
	case errors.Is(err, proxy.ErrNotSent): // the client may reach what this node cannot
		return r.x.redirectOr(r.x.whyNotSent(err), l.server.redirect(r.x.exchange))
	case errors.Is(err, proxy.ErrFull):
		return problem.Overloaded.With("%v", err)
	case r.request.Write:
		return errWriteUnanswered
	}
	return errReadUnanswered
}

// answer sends the leader's response. The wait for a write is timed as its commit stage.
func (r *relay) answer(l *loop, a *proxy.Answer) {
	x, at := r.x, now()
	if x.audit != nil {
		l.auditAnswer(x.audit, a)
	}
	if a.Status == 201 { // its Location must be where the client asked
		l.decode(x.exchange)
		if before, rest, has := strings.Cut(a.Header, "Location: "); has {
			_, after, _ := strings.Cut(rest, "\r\n")
			a.Header = before + durable.Location(x.req, x.conn.net.Secure()) + after
		}
	}
	if r.request.Write && !r.waits && x.conn.pending == 1 { // otherwise finish holds it back, which needs no commit
		x.appended = x.started
	}
	if r.cluster == nil { // another cluster has its own log, and its leader serves the reads too
		r.noteBatch(a)
		l.held.failingIn = nil
	}
	x.flags &^= hasBatch // the leader's is in a.Header
	x.conn.memory.adopt(r.claim)
	r.claim = nil
	l.responder.finish(x.conn, &x.meta, at, &reply{
		status: a.Status, contentType: a.ContentType, header: r.header(a), body: a.Body, exact: true, owned: true,
	})
}

// writeChunk lets the next chunk be read only once the client has taken this one, so a slow client slows the leader.
func (r *relay) writeChunk(l *loop, chunk *proxy.Answer) {
	if !r.streaming && !r.pages { // The response is timed when its head is sent.
		r.leaveOutWait()
		if r.cluster == nil {
			l.held.failingIn = nil
		}
	}
	if chunk.ContentType == wire.PagesType {
		r.writePages(l, chunk)
		return
	}
	isProgress := chunk.ContentType == wire.LinesType && !r.x.args.has(pRowFormat)
	if r.x.flags&isHTTP10 != 0 && r.x.statement != nil && !isProgress {
		r.refusal = errRowsNeedChunks
		r.cancel()
		r.chunkTaken <- struct{}{}
		return
	}
	if !r.streaming {
		r.streaming, r.x.Consistent = true, false // the leader ends it when it ceases to lead
		l.beginStreamWith(r.x.exchange, reply{contentType: chunk.ContentType, header: r.header(chunk)}, r)
	}
	s := r.x.conn.stream
	if s != nil {
		s.write(chunk.Body)
	}
	r.blocked = true
	if s == nil || !s.full() {
		r.more(l, s)
	}
}

// writePages passes on a part of a stream of pages. Unlike other streams, that leaves the connection open.
func (r *relay) writePages(l *loop, chunk *proxy.Answer) {
	c := r.x.conn
	switch {
	case c.gone():
	case !r.pages:
		r.pages = true
		c.beginIdleWait()
		c.beginChunks(&r.x.meta, reply{contentType: chunk.ContentType, header: r.header(chunk)})
	default:
		c.writeChunk(nil, chunk.Body, c.net.Write)
		r.midPage, r.stalledAt = chunk.MidPage, l.net.Now()
		c.net.AfterSent(func() {
			r.stalledAt = 0
			r.chunkTaken <- struct{}{}
		})
		return
	}
	r.chunkTaken <- struct{}{}
}

// more and gone implement streamSource.
func (r *relay) more(*loop, *eventStream) {
	if r.blocked {
		r.blocked = false
		r.chunkTaken <- struct{}{}
	}
}

func (r *relay) gone(l *loop) {
	r.cancel()
	r.more(l, nil)
}
