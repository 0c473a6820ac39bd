package netpoll

import "slices"

// Conn is one connection. Its methods may be called only on its loop's goroutine.
//
// Invariants:
//
//	ended ⇒ on Loop.toClose, or Close was called already
//	sending.buf != nil ⇔ a send is in flight, or c is on Loop.bulk
//	full ⇒ Queued() exceeded outMax and has not yet fallen below half of it
//	mute ⇒ closing, and nothing queued but close_notify
//	shut ⇒ mute and nothing queued
type Conn struct {
	// Context is the handler's own.
	Context any

	loop   *Loop
	tls    *session // nil without TLS, and once it has moved
	place  *place   // nil unless it is in the reserve
	remote string
	err    error // for Close
	id     uint64
	fd     int

	// Input: what the handler has not used, in[inStart:], and how much of it there must be before Data is called.
	in      []byte
	inStart int
	need    int

	// Output: out gathers behind the chain, sending is on its way to the kernel, sentBytes of it taken.
	out        []byte
	chain      []link // see Lend and AfterSent
	chainBytes int
	sending    link
	sentBytes  int
	outHint    int // bytes of the last send: how large the next buffer should be
	outMax     int // bytes of output from which on c is full

	holds     int // answers owed to the peer
	discarded int // bytes thrown away since CloseWhenSent

	// Closing: how much output the peer had yet to take at the last look, and when the wait for the peer ends.
	undelivered int
	giveUpAt    int64

	// See arrival.go.
	arrivedAt      int64 // of the newest input
	clockFrom      int64 // see RestartClock
	listeningSince int64 // when receiving was last resumed: until then, input was no reason for the loop to wake
	mayBeStale     bool  // the input is old if the peer has hung up, whatever its age seems to be

	delivering bool // Data is running
	watched    bool // by Watch
	taken      bool // by Take: in is no longer the connection's once Data returns
	paused     bool // by the handler
	full       bool // too much output queued
	eof        bool // the peer will send no more
	closing    bool // CloseWhenSent
	mute       bool // further output is thrown away
	shut       bool // the peer was told that nothing follows
	ended      bool // ended; Close is about to be called or was
	fdClosed   bool // fd is not ours any more
	receiving  bool // what the backend was told last
	dirty      bool // on Loop.dirty
	resumed    bool // on Loop.resumed
	secure     bool // it came over TLS
	alt        bool // it came to Options.AltAddr, AltTLSAddr or Alt2Addr
	alt2       bool // it came to Options.Alt2Addr
	writable   bool // on Loop.writable
	limited    bool // its socket takes only unsentBytes

	movesTo *Loop     // by Move
	moved   *handover // it has ended here, and its socket stays open

	io ioState
}

// link is output that is complete, and waits for its send.
type link struct {
	buf    []byte
	start  int  // bytes of buf that were encrypted before
	lent   bool // buf is not for the pool
	sealed bool // buf is TLS records
	after  func()
}

// Loop is the loop that c belongs to for its whole life. For any goroutine.
func (c *Conn) Loop() *Loop { return c.loop }

// RemoteAddr is the peer's address, host:port. It may be empty if it was never asked for while the socket was open.
func (c *Conn) RemoteAddr() string {
	if c.remote == "" && !c.fdClosed {
		c.remote = peerName(c.fd)
	}
	return c.remote
}

// Secure reports that the peer speaks TLS with the server. It never changes; for any goroutine.
func (c *Conn) Secure() bool { return c.secure }

// Alt reports that the peer connected to Options.AltAddr, AltTLSAddr or Alt2Addr. It never changes; for any goroutine.
func (c *Conn) Alt() bool { return c.alt }

// Alt2 is like Alt, for Options.Alt2Addr alone.
func (c *Conn) Alt2() bool { return c.alt2 }

// Closed reports that c has ended: nothing queued from now on reaches the peer.
func (c *Conn) Closed() bool { return c.ended }

// Buffer is the output that gathers for the end of this turn. Append to it and give the result to SetBuffer before
// any other method of c is called. On a dead connection it is nil and SetBuffer throws away.
func (c *Conn) Buffer() []byte {
	if c.out == nil && !c.ended {
		c.out = c.loop.pool.get(c.outHint)
	}
	return c.out
}

// Reserve is Buffer with capacity for n more bytes, so that appending them does not allocate.
func (c *Conn) Reserve(n int) []byte {
	if !c.ended {
		c.out = c.loop.pool.grow(c.Buffer(), n)
	}
	return c.out
}

// SetBuffer gives the buffer back, with what was appended.
func (c *Conn) SetBuffer(b []byte) {
	if c.ended || c.mute {
		return
	}
	c.out = b
	if len(b) == 0 {
		c.dropBuffer()
	} else {
		c.full = c.full || c.Queued() > c.outMax
		c.loop.markDirty(c)
	}
}

// Write queues a copy of p.
func (c *Conn) Write(p []byte) {
	if !c.ended && !c.mute {
		c.SetBuffer(append(c.Reserve(len(p)), p...))
	}
}

// Queued is how many bytes of output the kernel has not taken yet. With TLS, output grows a little as it is encrypted.
func (c *Conn) Queued() int {
	n := len(c.out) + c.chainBytes + len(c.sending.buf) - c.sentBytes
	if c.tls != nil {
		n += len(c.tls.out)
	}
	return n
}

// Undelivered is Queued plus what the socket holds, and costs a system call. Only this shows a slow peer's progress,
// because the kernel asks for more only when a third of the socket's queue is free, and that can be megabytes.
func (c *Conn) Undelivered() int {
	if c.fdClosed {
		return 0
	}
	return c.Queued() + socketQueued(c.fd)
}

// Lend queues p without copying it. Several connections may be lent the same bytes, which must not change until
// AfterSent, called next, says that they are free.
func (c *Conn) Lend(p []byte) {
	if c.ended || c.mute || len(p) == 0 {
		return
	}
	c.closeBuffer()
	c.chain, c.chainBytes = append(c.chain, link{buf: p, lent: true}), c.chainBytes+len(p)
	c.full = c.full || c.Queued() > c.outMax
	c.loop.markDirty(c)
}

// AfterSent calls f once, when the memory of all that is queued now is free: the kernel has taken it, or c has ended.
// That may be at once. f runs in the middle of the loop's own work, so it must not call methods of any connection.
// When c ends, the kernel may still be reading earlier output, so f may reuse only the bytes that were lent last.
//
// From then on the socket takes little more than it can send, or the kernel would hold megabytes for a slow peer.
func (c *Conn) AfterSent(f func()) {
	if !c.limited && !c.fdClosed {
		c.limited = true
		limitUnsent(c.fd, unsentBytes)
	}
	last := &c.sending
	c.closeBuffer()
	if len(c.chain) > 0 {
		last = &c.chain[len(c.chain)-1]
	}
	switch earlier := last.after; {
	case last.buf == nil:
		f()
	case earlier == nil:
		last.after = f
	default:
		last.after = func() { earlier(); f() }
	}
}

// closeBuffer puts what has gathered on the chain. That cannot go to another loop, so a move is called off.
func (c *Conn) closeBuffer() {
	if c.moving() {
		c.movesTo = nil
		c.loop.unblocked(c)
	}
	if len(c.out) > 0 {
		c.chain = append(c.chain, link{buf: c.out})
		c.chainBytes += len(c.out)
		c.out = nil
	}
}

// free is called when nobody needs k any more.
func (c *Conn) free(k link) {
	if k.sealed {
		c.loop.sealedBytes -= cap(k.buf)
	}
	if !k.lent {
		c.loop.pool.put(k.buf)
	}
	if k.after != nil {
		k.after()
	}
}

// Full reports that more than OutputMax bytes (or what LimitOutput said) are queued, or were and not half of them are
// gone. Data is not called while it is true; a handler in the middle of Data should stop using input. Writable is
// called when it is over.
func (c *Conn) Full() bool { return c.full }

// LimitOutput lowers the number of queued bytes from which on c is full to n: a connection that is sent things for as
// long as it lasts must not keep as much as one that is owed a single large answer.
func (c *Conn) LimitOutput(n int) { c.outMax = min(n, c.outMax) }

// Need asks that Data be not called before buf holds n bytes (at most InputMax). It holds until the next call of
// Data. The bytes are gathered in one allocation.
func (c *Conn) Need(n int) { c.need = min(max(n, 1), c.loop.inputMax) }

// Pause stops calls of Data until Resume. Receiving goes on until a bounded amount has gathered.
func (c *Conn) Pause() {
	if c.ended || c.closing {
		return
	}
	c.paused = true
	c.changed()
}

// Resume ends Pause. Bytes that were kept are shown again before this turn ends, or in the next turn at once if the
// loop is past that point, even if nothing new arrives.
func (c *Conn) Resume() {
	if !c.paused || c.ended {
		return
	}
	c.paused = false
	c.loop.unblocked(c)
}

// Paused reports whether c is paused by Pause.
func (c *Conn) Paused() bool { return c.paused }

// Hold says by how much the number of answers owed to the peer changes: 1 when an answer is put off, -1 when it has
// been queued. While some are owed, the peer's end of stream does not end c, and CloseWhenSent waits for them.
func (c *Conn) Hold(n int) {
	c.holds += n
	if c.holds < 0 {
		panic("bug: connection holds a negative number of responses")
	}
	if c.ended {
		return
	}
	c.noteStage()
	if c.closing {
		c.limitClosing()
	}
	if c.holds == 0 && (c.eof || c.closing) {
		c.loop.markDirty(c)
	}
	c.changed()
}

// changed has the backend told at the end of the turn, if it cares what is owed.
func (c *Conn) changed() {
	if c.loop.closesOnEOF {
		c.loop.markDirty(c)
	}
}

// Holds is how many answers are owed.
func (c *Conn) Holds() int { return c.holds }

// SetDeadline makes Timeout be called at about the monotonic time at (see Now), up to SweepMs later. 0 clears it. One
// deadline at a time.
func (c *Conn) SetDeadline(at int64) {
	if c.ended || (c.closing && c.holds == 0) {
		return // the deadlines of closing are our own
	}
	c.loop.setDeadline(c, at)
}

// CloseWhenSent ends c in good order: no more Data, everything owed and queued is sent, the peer is told, its further
// input is thrown away for a bounded time so that it can read the answer, then Close is called.
func (c *Conn) CloseWhenSent() {
	if c.ended || c.closing {
		return
	}
	c.closing, c.paused = true, false
	c.limitClosing()
	c.loop.markDirty(c)
}

// limitClosing bounds the wait for a peer that does not take the output, from the moment that all of it is queued.
func (c *Conn) limitClosing() {
	if c.holds == 0 && !c.shut {
		c.undelivered, c.giveUpAt = c.Queued(), c.loop.now+ms(CloseFlushMs)
		c.loop.setDeadline(c, c.loop.now+ms(SweepMs))
	}
}

// Abort ends c at once; what is queued is lost. Close is called soon, not from inside Abort.
func (c *Conn) Abort() { c.loop.kill(c, ErrAborted) }

// held is how many unused bytes are kept.
func (c *Conn) held() int { return len(c.in) - c.inStart }

// blocked reports that Data must not be called.
func (c *Conn) blocked() bool { return c.paused || c.full || c.moving() }

// owesOutput reports that the peer waits for something.
func (c *Conn) owesOutput() bool { return c.holds > 0 || c.paused || c.Queued() > 0 }

// keep copies p behind the bytes kept already.
func (c *Conn) keep(p []byte) {
	if len(p) == 0 {
		return
	}
	if cap(c.in)-len(c.in) < len(p) {
		c.growInput(len(p))
	}
	c.in = append(c.in, p...)
}

// growInput makes c.in take n more bytes, and for what Need asked for. A buffer as large as that is taken at once,
// with capacity for the segment that carries the last byte, so that a large body is copied once; otherwise the size
// doubles, so that a body that grows unannounced is copied twice on average.
func (c *Conn) growInput(n int) {
	held := c.held()
	want := max(held+n, c.need)
	if want <= cap(c.in) && c.inStart >= held {
		c.in = c.in[:copy(c.in, c.in[c.inStart:])]
		c.inStart = 0
		return
	}
	if c.need > held+n {
		want += ReceiveBufferBytes
	} else {
		want = max(want, 2*held)
	}
	grown := append(c.loop.inputBuffer(want), c.in[c.inStart:]...)
	c.loop.Return(c.in)
	c.in, c.inStart = grown, 0
}

// dropInput forgets what was kept.
func (c *Conn) dropInput() {
	if c.in != nil && !c.taken {
		c.loop.Return(c.in)
	}
	c.in = nil
	c.inStart = 0
	c.taken = false
}

// dropBuffer forgets what has gathered.
func (c *Conn) dropBuffer() {
	if c.out != nil {
		c.loop.pool.put(c.out)
		c.out = nil
	}
}

// dropOutput forgets what was queued and is not on its way.
func (c *Conn) dropOutput() {
	c.dropBuffer()
	for _, k := range c.chain {
		c.free(k)
	}
	c.chain, c.chainBytes = nil, 0
}

// beginSend makes the oldest output the send buffer.
func (c *Conn) beginSend() {
	if len(c.chain) == 0 {
		c.sending.buf, c.out = c.out, nil
		c.outHint = min(len(c.sending.buf), 1<<poolBitsMax)
	} else {
		c.sending, c.chainBytes = c.chain[0], c.chainBytes-len(c.chain[0].buf)+c.chain[0].start
		c.chain = slices.Delete(c.chain, 0, 1)
	}
	c.sentBytes = c.sending.start
}

// nextSend is the part of the send buffer for this turn.
func (c *Conn) nextSend() []byte {
	rest := c.sending.buf[c.sentBytes:]
	return rest[:min(len(rest), sendBytesMax)]
}

// endSend gives the send buffer back.
func (c *Conn) endSend() {
	if k := c.sending; k.buf != nil {
		c.sending, c.sentBytes = link{}, 0
		c.free(k)
	}
}
