package api

import (
	"errors"
	"sync/atomic"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/slow"
)

// errNoMemory makes a request wait for memory, and is its answer if that takes too long.
var errNoMemory = problem.Overloaded.With("too many large responses are waiting for slow readers; try again")

// responseMemory is a connection's part of the broker's ResponseMemory, for the response or the chunk of a stream that
// is being made. Whoever makes that uses it, on any loop or goroutine. The claim ends with the response or with the
// connection, so no path of a request can leak it.
type responseMemory struct {
	conn  *conn
	token *auth.Scope
	claim atomic.Pointer[budget.Claim] // nil while all is small; the connection's loop may release it at any time

	last int // size of the last text that was made off the loop; the next is probably alike

	// Of one attempt at rendering.
	loop       *loop         // whose turn it takes; nil if that need not be counted
	inline     int           // bytes that may be rendered in that turn
	chunkBytes int           // bytes that a chunk of a stream may have; 0: it is no stream
	allowed    int           // bytes that fit
	need       int           // bytes that did not fit; 0: all did
	offLoop    bool          // they would, but not on the loop
	pacer      *broker.Pacer // of the worker that makes it, if any
}

// begin starts an attempt at a response, on l or, if that is nil, off the loops.
func (r *responseMemory) begin(l *loop) *responseMemory {
	r.loop = l
	r.chunkBytes = 0
	r.allowed = budget.SmallBytes - 1
	r.need = 0
	r.offLoop = false
	r.inline = loopRenderBytes
	if r.last > loopRenderBytes { // the loop's work would be done again
		r.inline = 0
	}
	return r
}

// beginOnLoop is begin for a response that only the owner of its state can make. It ends early instead.
func (r *responseMemory) beginOnLoop(l *loop) *responseMemory {
	r.begin(l).inline = turnRenderBytes
	return r
}

// beginChunk is begin for a stream. Chunks are short, and only some streams get a turn at a time.
func (r *responseMemory) beginChunk() *responseMemory {
	r.begin(nil).chunkBytes = ownChunkBytesMax
	return r
}

// Fits implements page.Limiter.
func (r *responseMemory) Fits(size int) bool {
	if r.pacer != nil {
		r.pacer.Step()
	}
	if size <= r.allowed {
		return true
	}
	if r.offLoop { // a poll goes on to its other partitions, whose smaller messages must not undo that
		return false
	}
	allowed := size + memoryStepBytes
	if r.chunkBytes > 0 && size > min(r.chunkBytes, r.allowed+ownChunkBytesMax) {
		// A large chunk shares large messages too.
		allowed = 0
	} else if !r.reserve(allowed, nil) {
		allowed = size
		if !r.reserve(size, nil) {
			allowed = 0
		}
	}
	if l := r.loop; l != nil && allowed > 0 {
		r.offLoop = size > r.inline || (r.allowed < budget.SmallBytes && l.rendered >= turnRenderBytes)
		if !r.offLoop {
			allowed = min(allowed, r.inline)
			l.rendered += allowed - r.allowed
		}
	}
	if allowed == 0 || r.offLoop {
		r.need = size
		return false
	}
	r.allowed = allowed
	return true
}

func (r *responseMemory) reserve(size int, ready func()) bool {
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
func (r *responseMemory) check(count int, err error) error {
	switch {
	case r.offLoop || errors.Is(err, broker.ErrCold):
		return broker.ErrCold
	case err != nil:
		return broker.ReadProblem(err)
	case count == 0 && r.need > 0:
		return errNoMemory
	}
	return nil
}

// renderJob makes the text of a response or a chunk, on any goroutine.
type renderJob struct {
	out  *[]byte
	size int // that it may well have; 0: it begins without a buffer
	cost broker.ReadCost
	// read begins the text again, in *out. Without block it may fail with broker.ErrCold.
	read func(r broker.Reader, block bool) error
}

// offload makes another attempt off the loop, in a buffer of the pool, and calls done on l. It waits for the disk
// unless the last attempt only had to leave the loop. Jobs that hold memory are bounded by it, and not refused.
func (r *responseMemory) offload(l *loop, text renderJob, done func(error)) error {
	buffers := l.server.broker.Buffers()
	block := !r.offLoop
	chunk := r.chunkBytes
	size := max(min(text.size, max(r.last, wire.PageBytes)), r.need) + memoryStepBytes
	r.begin(nil).chunkBytes = chunk
	job := func(reader broker.Reader) error {
		*text.out = nil
		if text.size > 0 {
			*text.out = buffers.Get(size)
		}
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
			r.begin(nil).chunkBytes, block = chunk, true
			buffers.Put(*text.out)
			l.broker.OffloadAnyway(text.cost, job, done)
		})
	case chunk > 0 || r.claim.Load().Bytes() > 0:
		l.broker.OffloadAnyway(text.cost, job, done)
	default:
		return l.broker.OffloadRead(text.cost, job, done)
	}
	return nil
}

// finishRendered answers x with a body that offload has made.
func (l *loop) finishRendered(x detachedRequest, r reply) {
	c := x.conn
	t := rendered{meta: x.meta, bytes: x.sentBytes(&r)}
	body := append(r.body, r.ending()...)
	if x.flags&isHead != 0 {
		body = body[:0]
	}
	head := l.responder.renderHead(nil, &x.meta, 0, &r)
	l.at(c.loop, func() { c.deliver(t, true, body, head) })
}

// writePooled queues a buffer of the pool, and returns it there when it is not needed any more.
func (c *conn) writePooled(p []byte) {
	buffers := c.loop.server.broker.Buffers()
	if len(p) < lendBytesMin {
		c.net.Write(p)
		buffers.Put(p)
		return
	}
	c.net.Lend(p)
	c.net.AfterSent(func() { buffers.Put(p) })
}

// onConnLoop runs the rest of a handler on the connection's loop. All connections share the loop that owns the state,
// so that only decides what a response holds. rest must not use the slices of x.args.
func (l *loop) onConnLoop(x *exchange, rest handler) (reply, error) {
	connLoop := x.conn.loop
	if connLoop == l {
		return rest(l, x)
	}
	k := l.detach(x)
	l.net.Send(connLoop.net, func() {
		connLoop.decode(k.exchange)
		if r, err := rest(connLoop, k.exchange); err != nil {
			connLoop.refuse(k.exchange, err)
		} else if !r.later {
			connLoop.responder.finish(k.conn, &k.meta, 0, &r)
		}
	})
	return reply{later: true}, nil
}

// await posts then to l once it holds what the last attempt lacked.
func (r *responseMemory) await(l *loop, then func()) {
	if ready := func() { l.net.Post(then) }; r.reserve(r.need, ready) {
		ready()
	}
}

// adopt takes over a claim that was made elsewhere for the response that is about to be queued, which would otherwise
// count twice. It runs on the connection's loop.
func (r *responseMemory) adopt(claim *budget.Claim) {
	r.claim.Swap(claim).Release()
	if r.conn.closed.Load() {
		claim.Release()
	}
}

func (r *responseMemory) release() { r.claim.Load().Release() }

// queued is called on the connection's loop, which has just been given size bytes. They hold memory until they are
// sent, and then the slow log gets timed, unless that is nil.
func (r *responseMemory) queued(size int, timed *slow.Request) {
	if size < budget.SmallBytes && r.claim.Load() == nil {
		return
	}
	l, claim := r.conn.loop, r.claim.Swap(nil)
	if claim == nil {
		claim = l.server.broker.ClaimMemory(r.token)
	}
	claim.Resize(size)
	l.broker.ReleaseWhenSent(r.conn.net, claim, timed)
}

// pageBytes is the size of a page whose client has asked for up to most bytes.
func (l *loop) pageBytes(most int) int {
	return min(most, max(l.server.broker.Options().Memory.Share(consumeBytesMax), wire.PageBytes))
}
