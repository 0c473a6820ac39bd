package api

import (
	"context"
	"errors"
	"strings"
	"time"

	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
)

const (
	relayCheckEvery = time.Second            // whether an answer is still worth waiting for
	relayPause      = 100 * time.Millisecond // to hear of the new leader, when the old one has declined a request
	relayDeclineMax = 3                      // after so many the client is told that there is no leader
)

// These two codes tell clients whether a request is safe to resend.
var (
	errWriteUnanswered = problem.LeadershipLost.With("The write was forwarded to the leader, which did not respond: " +
		"it may or may not have been committed; retry with the same idempotency_key")
	errReadUnanswered = problem.NoLeader.With("The read was forwarded to the leader, which did not respond; try again")
)

// relay is a request that a follower has forwarded to the leader. It belongs to its connection's loop. The connection
// runs nothing else meanwhile, so pipelined writes are stored and answered in their order.
type relay struct {
	call
	to      proxy.Target
	request *proxy.Request
	waits   bool // a long poll
	timer   broker.Timer
	deposed bool          // at the last check, to did not lead any more
	room    chan struct{} // tells the goroutine that there is room for a piece of a stream, or for a write's answer
	blocked bool          // it waits for the stream
	counted int           // bytes of the answer in unreadResponses.making
}

// forwards reports whether x is forwarded, rather than redirected, if it needs the leader.
func (s *Server) forwards(x *exchange) bool { return s.options.Proxy != nil && !proxy.Declined(x.req) }

// refusalOfHead returns the reason not to send a write's body to this node, or nil.
func (l *loop) refusalOfHead(x *exchange) error {
	err := l.broker.Enter(&x.Request)
	if _, waits := err.(*broker.Wait); waits || err == broker.ErrNotLeader && l.server.forwards(x) {
		return nil
	}
	return err
}

// toLeader forwards x. If it does not, it returns the answer.
func (l *loop) toLeader(x *exchange) error {
	leases := x.route.params == takeParams // they would run out while the answer waits for room here
	if !l.server.forwards(x) || leases && !l.unread.mayMakeFor(x.conn) {
		return l.server.redirect(x)
	}
	to, err := l.server.leaderOf(x)
	if err != nil {
		return err
	}
	r := &relay{call: call{x: l.keep(x)}, to: to, waits: x.args.waitMs > 0, room: make(chan struct{}, 1)}
	r.request = proxy.NewRequest(x.req, to, r.x.body, x.inflated)
	r.request.Write = x.req.Method != httpparse.GET && x.flags&isHead == 0 && x.Access != broker.Linearizable
	r.request.Waits = r.waits
	home := x.conn.loop
	l.at(home, func() { r.begin(home) })
	return nil
}

func (r *relay) begin(l *loop) {
	c := r.x.conn
	if c.gone() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	if r.cancel, c.call = cancel, &r.call; r.waits {
		c.beginIdleWait()
	}
	if r.request.Write {
		r.request.AwaitRoom = func(size int) error { return r.awaitRoom(ctx, l, size) }
	}
	l.broker.SetTimer(&r.timer, l.net.Now()+int64(relayCheckEvery), r.check)
	go func() {
		defer cancel()
		a, err := l.server.options.Proxy.Do(ctx, r.to, r.request, func(piece *proxy.Answer) {
			l.net.Post(func() { r.show(l, piece) })
			<-r.room
		})
		l.net.Post(func() { r.finish(l, a, err) })
	}()
}

// awaitRoom runs on the goroutine. The answer to a write cannot be dropped, so until there is room it stays with the
// leader, which bounds what it keeps for slow readers.
func (r *relay) awaitRoom(ctx context.Context, l *loop, size int) error {
	if size < unreadPageBytes {
		return nil
	}
	l.net.Post(func() {
		r.wanted = size
		r.offerRoom(l)
	})
	select {
	case <-r.room:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *relay) offerRoom(l *loop) {
	if r.wanted > 0 && l.unread.mayMake() {
		r.counted, r.wanted = r.wanted, 0
		l.unread.making += r.counted
		r.room <- struct{}{}
	}
}

// check gives up on a node that is no longer the leader and is silent. If it is alive, it has until the next check to
// report the request's outcome.
func (r *relay) check(at int64) {
	l := r.x.conn.loop
	silent := r.wanted == 0 // or else it has answered, and this node is the one that waits
	replaced := silent && r.replaced(l)
	if r.deposed && replaced || silent && r.waits && l.draining {
		r.cancel()
	}
	r.deposed = replaced
	r.offerRoom(l)
	l.broker.SetTimer(&r.timer, at+int64(relayCheckEvery), r.check)
}

// replaced reports that the node that the request was sent to is no longer the leader.
func (r *relay) replaced(l *loop) bool {
	to, _ := l.server.leaderOf(r.x.exchange)
	return to != r.to
}

func (r *relay) finish(l *loop, a *proxy.Answer, err error) {
	x := r.x
	l.broker.StopTimer(&r.timer)
	l.unread.making -= r.counted
	if x.conn.call == &r.call { // after the HEAD of a stream the connection has gone on
		x.conn.call = nil
	}
	switch s := x.conn.stream; {
	case r.streaming && (s == nil || s.source != r): // it has ended
	case r.streaming && err == nil:
		s.end()
	case r.streaming: // without the last chunk, so that the client sees it break off
		s.close(l)
		x.conn.net.CloseWhenSent()
	case errors.Is(err, proxy.ErrNotSent) && r.replaced(l):
		l.rerun(x)
	case err != nil:
		l.refuseKept(x, r.failure(l, err))
	case a.Status == wire.ErrRedirect.Status: // that node has done nothing
		if x.declined++; x.declined == relayDeclineMax {
			err = problem.NoLeader
		}
		l.broker.SetTimer(&r.timer, l.net.Now()+int64(relayPause), func(int64) { l.rerunUnless(x, err) })
	case !r.request.Write && !l.unread.mayKeep(len(a.Body)):
		l.responder.finishError(x.conn, &x.meta, errUnread)
	default:
		r.answer(l, a)
	}
}

func (r *relay) failure(l *loop, err error) error {
	switch {
	case errors.Is(err, proxy.ErrNotSent): // the client may reach what this node cannot
		l.decode(r.x.exchange)
		return l.server.redirect(r.x.exchange)
	case errors.Is(err, proxy.ErrFull):
		return problem.Overloaded.With("%v", err)
	case r.request.Write:
		return errWriteUnanswered
	}
	return errReadUnanswered
}

// answer sends the leader's response. The wait is timed as the commit stage for a write, and not at all for a long
// poll.
func (r *relay) answer(l *loop, a *proxy.Answer) {
	x, at := r.x, now()
	if a.Status == 201 { // its Location must be where the client asked
		l.decode(x.exchange)
		a.Header = strings.Replace(a.Header, "://"+r.to.Addr+"/", "://"+string(x.req.Host)+"/", 1)
	}
	switch took := at - x.started; {
	case r.waits:
		x.first, x.complete, x.started = x.first+took, x.complete+took, at
	case r.request.Write && x.conn.pending == 1: // otherwise finish has to hold it back, which it does with no commit
		x.appended = x.started
	}
	l.responder.finish(x.conn, &x.meta, at,
		&reply{status: a.Status, contentType: a.ContentType, header: a.Header, body: a.Body, exact: true})
}

// show writes a piece of a stream. The next is not read before the client has room, so a slow one slows the leader.
func (r *relay) show(l *loop, piece *proxy.Answer) {
	if !r.streaming {
		r.streaming, r.x.Consistent = true, false // the leader ends it when it ceases to lead
		l.beginStreamWith(r.x.exchange, reply{contentType: piece.ContentType, header: piece.Header}, r)
	}
	s := r.x.conn.stream
	if s != nil {
		s.write(piece.Body)
	}
	if r.blocked = true; s == nil || !s.full() {
		r.more(l, s)
	}
}

// more and gone implement streamSource.
func (r *relay) more(*loop, *eventStream) {
	if r.blocked {
		r.blocked = false
		r.room <- struct{}{}
	}
}

func (r *relay) gone(l *loop) {
	r.cancel()
	r.more(l, nil)
}
