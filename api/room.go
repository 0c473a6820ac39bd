package api

import (
	"errors"
	"sync/atomic"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/auth"
	"ayder/internal/budget"
)

// errNoRoom makes a request wait for room, and is its answer if that takes too long.
var errNoRoom = problem.Overloaded.With("too many large responses are waiting for slow readers; try again")

// room is a connection's part of the broker's ResponseMemory, for the response or the piece of a stream that is being
// made. Whoever makes that uses it, on any loop or goroutine. The claim ends with the response or with the connection,
// so no path of a request can leak it.
type room struct {
	conn  *conn
	token *auth.Scope
	claim atomic.Pointer[budget.Claim] // nil while all is small; the connection's loop may release it at any time

	last int // size of the last text that was made off the loop; the next is probably alike

	// Of one attempt at rendering.
	loop    *loop         // whose turn it takes; nil if that need not be counted
	inline  int           // bytes that may be rendered in that turn
	piece   int           // bytes that a piece of a stream may have; 0: it is no stream
	allowed int           // bytes that fit
	need    int           // bytes that did not fit; 0: all did
	aside   bool          // they would, but not on the loop
	pacer   *broker.Pacer // of the worker that makes it, if any
}

// begin starts an attempt at a response, on l or, if that is nil, off the loops.
func (r *room) begin(l *loop) *room {
	r.loop, r.piece, r.allowed, r.need, r.aside = l, 0, budget.SmallBytes-1, 0, false
	r.inline = loopRenderBytes
	if r.last > loopRenderBytes { // the loop's work would be done again
		r.inline = 0
	}
	return r
}

// beginOnLoop is begin for a response that only the owner of its state can make. It ends early instead.
func (r *room) beginOnLoop(l *loop) *room {
	r.begin(l).inline = turnRenderBytes
	return r
}

// beginPiece is begin for a stream. Pieces are short, and only some streams get a turn at a time.
func (r *room) beginPiece() *room {
	r.begin(nil).piece = ownPieceBytesMax
	return r
}

// Fits implements page.Limiter.
func (r *room) Fits(size int) bool {
	if r.pacer != nil {
		r.pacer.Step()
	}
	if size <= r.allowed {
		return true
	}
	if r.aside { // a poll goes on to its other partitions, whose smaller messages must not undo that
		return false
	}
	allowed := size + roomStepBytes
	if r.piece > 0 && size > min(r.piece, r.allowed+ownPieceBytesMax) { // a large piece shares large messages too
		allowed = 0
	} else if !r.reserve(allowed, nil) {
		allowed = size
		if !r.reserve(size, nil) {
			allowed = 0
		}
	}
	if l := r.loop; l != nil && allowed > 0 {
		r.aside = size > r.inline || (r.allowed < budget.SmallBytes && l.rendered >= turnRenderBytes)
		if !r.aside {
			allowed = min(allowed, r.inline)
			l.rendered += allowed - r.allowed
		}
	}
	if allowed == 0 || r.aside {
		r.need = size
		return false
	}
	r.allowed = allowed
	return true
}

func (r *room) reserve(size int, ready func()) bool {
	claim := r.claim.Load()
	if claim == nil {
		claim = r.conn.loop.server.broker.ClaimMemory(r.token)
		r.claim.Store(claim)
	}
	ok := claim.Reserve(size, ready)
	if r.conn.closed.Load() { // perhaps just after it has released the claim
		claim.Release()
		return false
	}
	return ok
}

// check tells how an attempt has ended that has rendered so many messages. broker.ErrCold says that it must be made
// again off the loop.
func (r *room) check(count int, err error) error {
	switch {
	case r.aside || errors.Is(err, broker.ErrCold):
		return broker.ErrCold
	case err != nil:
		return problem.Damaged.With("%v", err)
	case count == 0 && r.need > 0:
		return errNoRoom
	}
	return nil
}

// rendering is a text that can be made on any goroutine.
type rendering struct {
	out  *[]byte
	size int // that it may well have
	// read begins the text again, in *out. Without block it may fail with broker.ErrCold.
	read func(r broker.Reader, block bool) error
}

// offload makes another attempt off the loop, in a buffer of the pool, and calls done on l. It waits for the disk
// unless the last attempt was only set aside. Jobs that hold room are bounded by it, and not refused.
func (r *room) offload(l *loop, text rendering, done func(error)) error {
	buffers, block, piece := l.server.broker.Buffers(), !r.aside, r.piece
	size := max(min(text.size, max(r.last, wire.PageBytes)), r.need) + roomStepBytes
	r.begin(nil).piece = piece
	job := func(reader broker.Reader) error {
		*text.out = buffers.Get(size)
		r.pacer = &broker.Pacer{EveryNs: renderPaceNs}
		err := text.read(reader, block)
		*text.out = buffers.Fit(*text.out)
		r.last, r.pacer = len(*text.out), nil
		return err
	}
	switch {
	case !block:
		l.broker.Render(job, func(err error) {
			if !errors.Is(err, broker.ErrCold) {
				done(err)
				return
			}
			r.begin(nil).piece, block = piece, true
			buffers.Put(*text.out)
			l.broker.OffloadAnyway(job, done)
		})
	case piece > 0 || r.claim.Load().Bytes() > 0:
		l.broker.OffloadAnyway(job, done)
	default:
		return l.broker.Offload(job, done)
	}
	return nil
}

// finishRendered answers x with a body that offload has made.
func (l *loop) finishRendered(x kept, r reply) {
	c, closes, body := x.conn, x.flags&wantsClose != 0, append(r.body, r.ending()...)
	if x.flags&isHead != 0 {
		body = body[:0]
	}
	head := l.responder.renderHead(nil, &x.meta, 0, &r)
	l.at(c.loop, func() { c.deliver(true, closes, body, head) })
}

// give queues a buffer of the pool, and returns it there when it is not needed any more.
func (c *conn) give(p []byte) {
	buffers := c.loop.server.broker.Buffers()
	if len(p) < lendBytesMin {
		c.net.Write(p)
		buffers.Put(p)
		return
	}
	c.net.Lend(p)
	c.net.AfterSent(func() { buffers.Put(p) })
}

// atHome runs the rest of a handler on the connection's loop. All connections share the loop that owns the state, so
// that only decides what a response holds. rest must not use the slices of x.args.
func (l *loop) atHome(x *exchange, rest handler) (reply, error) {
	home := x.conn.loop
	if home == l {
		return rest(l, x)
	}
	k := l.keep(x)
	l.net.Send(home.net, func() {
		home.decode(k.exchange)
		if r, err := rest(home, k.exchange); err != nil {
			home.refuse(k.exchange, err)
		} else if !r.later {
			home.responder.finish(k.conn, &k.meta, 0, &r)
		}
	})
	return reply{later: true}, nil
}

// await posts then to l once it holds what the last attempt lacked.
func (r *room) await(l *loop, then func()) {
	if ready := func() { l.net.Post(then) }; r.reserve(r.need, ready) {
		ready()
	}
}

// adopt takes over a claim that was made elsewhere for the response that is about to be queued, which would otherwise
// count twice. It runs on the connection's loop.
func (r *room) adopt(claim *budget.Claim) {
	r.claim.Swap(claim).Release()
	if r.conn.closed.Load() {
		claim.Release()
	}
}

func (r *room) release() { r.claim.Load().Release() }

// queued is called on the connection's loop, which has just been given size bytes. They hold room until they are sent.
func (r *room) queued(size int) {
	if size < budget.SmallBytes && r.claim.Load() == nil {
		return
	}
	l, claim := r.conn.loop, r.claim.Swap(nil)
	if claim == nil {
		claim = l.server.broker.ClaimMemory(r.token)
	}
	claim.Resize(size)
	l.broker.ReleaseWhenSent(r.conn.net, claim)
}

// pageBytes is the size of a page whose client has asked for up to most bytes.
func (l *loop) pageBytes(most int) int {
	return min(most, max(l.server.broker.Options().Memory.Share(consumeBytesMax), wire.PageBytes))
}
