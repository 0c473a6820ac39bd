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

// room is a connection's part of the broker's Room, for the response or the piece of a stream that is being made.
// Whoever makes that uses it, on any loop or goroutine. The claim ends with the response or with the connection, so no
// path of a request can leak it.
type room struct {
	conn  *conn
	token *auth.Scope
	claim atomic.Pointer[budget.Claim] // nil while all is small; the connection's loop may release it at any time

	// Of one attempt at rendering.
	loop    *loop // whose turn it takes; nil if that need not be counted
	piece   bool  // it is for a stream, which shares what exceeds ownPieceBytesMax
	allowed int   // bytes that fit
	need    int   // bytes that did not fit; 0: all did
	aside   bool  // they would, but not on the loop
}

// begin starts an attempt at a response, on l or, if that is nil, off the loops.
func (r *room) begin(l *loop) *room {
	r.loop, r.piece, r.allowed, r.need, r.aside = l, false, budget.SmallBytes-1, 0, false
	return r
}

// beginPiece is begin for a stream. Pieces are short, and only some streams get a turn at a time.
func (r *room) beginPiece() *room {
	r.begin(nil).piece = true
	return r
}

// Fits implements page.Room.
func (r *room) Fits(size int) bool {
	if size <= r.allowed {
		return true
	}
	if r.aside { // a poll goes on to its other partitions, whose smaller messages must not undo that
		return false
	}
	allowed := size + roomStepBytes
	if r.piece && size > ownPieceBytesMax {
		allowed = 0
	} else if !r.reserve(allowed, nil) {
		if allowed = size; !r.reserve(size, nil) {
			allowed = 0
		}
	}
	if l := r.loop; l != nil && allowed > 0 {
		r.aside = size > turnRenderBytes || r.allowed < budget.SmallBytes && l.rendered >= turnRenderBytes
		if !r.aside {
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
		claim = r.conn.loop.server.broker.Claim(r.token)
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

// offload is broker.Loop.Offload for another attempt. Jobs that hold room are bounded by it, and not refused.
func (r *room) offload(l *loop, job func(broker.Reader) error, done func(error)) error {
	if r.begin(nil).claim.Load().Bytes() == 0 {
		return l.broker.Offload(job, done)
	}
	l.broker.OffloadAnyway(job, done)
	return nil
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
	if r.claim.Swap(claim).Release(); r.conn.closed.Load() {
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
		claim = l.server.broker.Claim(r.token)
	}
	claim.Resize(size)
	l.broker.ReleaseWhenSent(r.conn.net, claim)
}

// pageBytes is the size of a page whose client has asked for up to most bytes.
func (l *loop) pageBytes(most int) int {
	return min(most, max(l.server.broker.Options().Memory.Share(consumeBytesMax), wire.PageBytes))
}
