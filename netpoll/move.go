package netpoll

// Move transfers c's socket to another loop of the same server. Data is no longer called for c, and Close follows with
// ErrMoved. The other loop then calls Open for a new Conn with the same Context, sends the queued output and delivers
// the unconsumed input. Move does nothing if a response is pending, output is in flight, lent or
// awaited by AfterSent, or c is closed in the meantime.
func (c *Conn) Move(to *Loop) {
	if c.ended || c.closing || c.holds > 0 || c.Queued() > len(c.out) || to == c.loop || c.place != nil {
		return
	}
	c.movesTo = to
	c.loop.markDirty(c)
}

// moving reports that c waits for its receive to end, to be handed over then.
func (c *Conn) moving() bool { return c.movesTo != nil && !c.closing }

// handover is the state that a connection takes to another loop.
type handover struct {
	context any
	in, out []byte
	inStart int
	tls     *session
	eof     bool // the socket would not tell of close_notify again
}

// depart stops receiving for c, and ends it on this loop once the kernel has let go of it.
func (l *Loop) depart(c *Conn) {
	l.updateReceiving(c)
	if c.io.outstanding > 0 {
		return
	}
	c.moved = &handover{c.Context, c.in, c.out, c.inStart, c.tls, c.eof}
	c.in = nil
	c.out = nil
	c.inStart = 0
	c.tls = nil
	l.kill(c, ErrMoved)
}

// arrive goes on with a connection that has left another loop.
func (l *Loop) arrive(c *Conn, with *handover) {
	l.stats.Accepted-- // it was counted there
	c.Context = with.context
	c.in = with.in
	c.inStart = with.inStart
	c.eof = with.eof
	c.arrivedAt = l.now
	c.SetBuffer(with.out)
	l.markDirty(c) // a key update may be unanswered
	l.handler.Open(c)
	l.unblocked(c)
	l.updateReceiving(c)
}
