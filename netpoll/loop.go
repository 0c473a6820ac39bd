package netpoll

import (
	"math"
	"sync/atomic"

	"ayder/internal/uring"
	"ayder/netpoll/internal/mailbox"
)

// Loop is one thread and its connections. Its methods may be called only on that thread unless documented otherwise.
type Loop struct {
	// Context is the handler's own, to be set in Start.
	Context any
	// Busy, if the handler sets it in Start, reports work that Stop must not cut off, for instance log writes in
	// flight. After Shutdown, when no connection is left, the loop goes on while it is true (see StopGraceMs).
	Busy func() bool

	srv     *Server
	handler Handler
	sys     system
	ring    *uring.Ring
	index   int
	// closesOnEOF: the backend closes a connection by itself at the peer's end of stream (evio), so it must not
	// receive while the peer waits for something.
	closesOnEOF bool

	outputMax, inputMax int

	slots    slotTable
	pool     bufPool
	plain    []byte  // empty; has capacity for the plaintext of one receive
	dirty    []*Conn // have output, or their state is to be looked at
	resumed  []*Conn // unblocked, may have bytes to show
	writable []*Conn // full no more, Writable is to be called
	toClose  []*Conn // Close is to be called
	bulk     []*Conn // have a large send that did not fit into its turn

	bulkBytes   int // of this turn's large sends
	sealedBytes int // of the buffers of TLS records that are being sent

	posts      *mailbox.Queue[func()]
	outbox     [LoopsMax][]func() // of Send, by the other loop's index
	addressees []*Loop            // those for which it has any

	now       int64 // monotonic ns at the beginning of the turn
	wakeAt    int64 // asked for by the handler, 0: never
	pollUntil int64 // asked for in this turn, 0: sleep at once
	sweepAt   int64 // next look at the deadlines, 0: none is set
	again     bool  // something is ready: do not sleep
	stalls    stallWatch
	stats     LoopStats
	published sharedStats
	finished  atomic.Bool // the loop has ended; set by the loop, read by posters
}

func newLoop(s *Server, index int) *Loop {
	return &Loop{
		srv: s, index: index,
		outputMax: s.opts.OutputMax, inputMax: s.opts.InputMax, pool: bufPool{most: s.opts.PoolBytes},
		posts: mailbox.New[func()](math.MaxInt32), now: Now(),
		stalls: stallWatch{minNs: s.opts.StallNs, report: s.opts.OnStall},
	}
}

// Index is the loop's number, from 0. For any goroutine.
func (l *Loop) Index() int { return l.index }

// Ring is the io_uring of this loop, nil under evio.
func (l *Loop) Ring() *uring.Ring { return l.ring }

// Now is the monotonic time (see the function Now) at the beginning of this turn, in nanoseconds.
func (l *Loop) Now() int64 { return l.now }

// Draining reports that Drain or Shutdown was called. For any goroutine.
func (l *Loop) Draining() bool { return l.srv.phase.Load() != phaseServing }

// Stats are the loop's numbers as of its last turn. For any goroutine.
func (l *Loop) Stats() LoopStats { return l.published.read() }

// WakeAt asks for a turn, and so for BeforeWait, at about the monotonic time at. The earliest request wins; it is
// forgotten once it has passed.
func (l *Loop) WakeAt(at int64) {
	if l.wakeAt == 0 || at < l.wakeAt {
		l.wakeAt = at
	}
}

// PollUntil asks the loop to poll instead of sleeping at the end of this turn, at most until the monotonic time at. It
// is for an event that is due so soon that waking an idle core would be much of the wait. It is only a hint: evio
// ignores it, one loop polls at a time, and none does while other threads need its core.
func (l *Loop) PollUntil(at int64) { l.pollUntil = at }

// Post has fn called on the loop soon. It never refuses, so the caller must bound how many are on their way.
// After the loop has ended fn is dropped. For any goroutine.
func (l *Loop) Post(fn func()) {
	if l.finished.Load() {
		return
	}
	if !l.posts.Push(fn) {
		panic("bug: 2^31 functions posted to one loop")
	}
	l.sys.wake()
}

// TryPost is Post with a limit. It returns false, and drops fn, if LoopPostsMax functions wait already or the loop has
// ended. Concurrent callers may each pass the limit by one. For any goroutine.
func (l *Loop) TryPost(fn func()) bool {
	if l.posts.Len() >= LoopPostsMax || l.finished.Load() {
		return false
	}
	l.Post(fn)
	return true
}

// Send is Post to a loop of the same server, put off until BeforeWait returns or calls Flush. All that a turn has for
// one loop then costs one lock and one wake-up. Functions that were sent keep their order, but a later Post may
// overtake them.
func (l *Loop) Send(to *Loop, fn func()) {
	box := &l.outbox[to.index]
	if len(*box) == 0 {
		l.addressees = append(l.addressees, to)
	}
	*box = append(*box, fn)
}

func (l *Loop) postOutbox() {
	for _, to := range l.addressees {
		box := &l.outbox[to.index]
		if !to.finished.Load() && to.posts.PushAll(*box) {
			to.sys.wake()
		}
		clear(*box)
		*box = (*box)[:0]
	}
	l.addressees = l.addressees[:0]
}

// Flush sends now what would wait for the end of the turn: the connections' output, and the functions given to Send.
// It is for BeforeWait, ahead of work that those need not wait for.
func (l *Loop) Flush() {
	sends := l.stats.Sends
	l.postOutbox()
	l.flush()
	if l.stats.Sends > sends {
		l.sys.submit()
	}
}

// endTurn runs everything between dispatching events and the next wait.
//
// The backend starts the turn (it waits and dispatches events), because evio drives its own loop.
//
// Each phase handles what the earlier ones produced. Posted functions may resume connections, and resumed connections
// may set deadlines or end. Ended connections are closed before BeforeWait, so that it commits the whole turn as one
// group. Output goes last. Work that arises after its phase (a connection that ends with its last send, a Resume in
// BeforeWait) makes the loop take another turn without sleeping, so no phase runs twice. Rejected: repeating the phases
// until nothing is left, because a handler that always has work would starve I/O.
func (l *Loop) endTurn() {
	l.again, l.pollUntil = false, 0
	l.posts.Drain(call)
	l.deliverResumed()
	l.notifyWritable()
	l.runTimers()
	l.reap()
	l.handler.BeforeWait(l)
	l.postOutbox()
	l.flush()
	l.endConns()
	l.bulkBytes = 0
	l.stats.Turns++
	l.published.publish(&l.stats)
}

func call(fn func()) { fn() }

// endConns calls Close for connections that ended in BeforeWait or by the last byte sent. The handler may then have
// work for BeforeWait, so the loop does not sleep.
func (l *Loop) endConns() {
	if l.srv.phase.Load() == phaseAborting {
		l.killAll(ErrShutdown)
	}
	for len(l.toClose) > 0 || len(l.dirty) > 0 {
		l.again = true
		l.reap()
		l.flush()
	}
}

// sleepFor is how long the loop may sleep, in nanoseconds: 0 not at all, below 0 for ever.
func (l *Loop) sleepFor() int64 {
	if l.again || len(l.resumed) > 0 || len(l.writable) > 0 || len(l.bulk) > 0 || l.posts.Len() > 0 ||
		len(l.addressees) > 0 {
		return 0
	}
	return l.stalls.limitSleep(l.untilTimer())
}

// origin is how a connection came.
type origin struct {
	remote string   // empty: the socket knows
	tls    *session // nil without TLS
	place  *place   // nil unless it is in the reserve
	alt    bool
	alt2   bool
}

// open begins a connection on the socket fd. It has been admitted.
func (l *Loop) open(fd int, from origin) *Conn {
	c := &Conn{loop: l, fd: fd, remote: from.remote, need: 1, outMax: l.outputMax, tls: from.tls}
	c.alt, c.alt2 = from.alt, from.alt2
	if c.secure = c.tls != nil; c.secure {
		c.tls.pool = &l.pool
	}
	if !l.slots.add(c) {
		return nil
	}
	if c.place = from.place; c.place != nil {
		l.srv.admission.own(c.place, c.evictLater)
	}
	l.stats.Accepted++
	l.stats.Conns++
	return c
}

// done reports whether the loop has nothing left to do after Shutdown. No connection is left on any loop: others may
// forward work to this one until then.
func (l *Loop) done() bool {
	if l.srv.phase.Load() < phaseEnding || l.srv.openListeners.Load() > 0 || l.srv.conns.Load() > 0 ||
		l.slots.live > 0 || l.posts.Len() > 0 {
		return false
	}
	return l.Busy == nil || !l.Busy() || l.srv.graceOver(Now())
}

// start is the beginning of a loop, which may have been prepared long ago. It must be locked to its thread.
func (l *Loop) start() {
	l.now = Now()
	l.handler.Start(l)
	l.stalls.start()
}

// stop is the end of a loop.
func (l *Loop) stop() {
	l.handler.Stop(l)
	l.stalls.stop()
	l.finished.Store(true)
	l.published.publish(&l.stats)
}
