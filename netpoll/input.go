package netpoll

import "ayder/internal/invariant"

// received handles newly arrived bytes. p is valid only during the call.
func (l *Loop) received(c *Conn, p []byte) {
	l.stats.BytesIn += int64(len(p))
	l.noteArrival(c)
	switch {
	case c.tls == nil || c.mute: // which only counts what it throws away
		l.receivedPlain(c, p)
	case !c.ended && !c.eof:
		l.receivedRecords(c, p)
	}
}

// receivedPlain shows or keeps the next bytes of the stream.
//
// The usual case copies nothing: a whole request arrives in one kernel buffer, and Data consumes it in place. Anything
// Data leaves is copied to the connection's own buffer, later bytes are appended there, and Data sees all of it. That
// buffer returns to the pool as soon as it is empty.
func (l *Loop) receivedPlain(c *Conn, p []byte) {
	switch {
	case c.ended:
		return
	case c.closing:
		l.discard(c, len(p))
	case c.held() == 0 && len(p) >= c.need && !c.blocked():
		if used := l.deliver(c, p); used < len(p) && !c.ended && !c.closing {
			c.keep(p[used:])
		}
	default:
		c.keep(p)
		l.deliverBuffered(c)
	}
	l.requestReceiveUpdate(c)
}

// deliver calls Data once.
func (l *Loop) deliver(c *Conn, p []byte) int {
	c.need = 1
	c.delivering = true
	used := l.handler.Data(c, p)
	c.delivering = false
	if used < 0 || used > len(p) {
		panic("bug: Data consumed more bytes than it was given")
	}
	if !c.taken {
		invariant.Spoil(p[:used:used])
	}
	return used
}

// Take, called in Data, keeps p valid without a copy: it hands over the buffer that p is a part of, which the caller
// may give to Loop.Return after Data. It returns nil if p is too small for that to pay, or lies elsewhere.
func (c *Conn) Take(p []byte) []byte {
	if len(p) <= max(largeInputBytes, cap(c.in)/2) || !c.delivering || c.taken || cap(c.in) == 0 ||
		&p[:cap(p)][cap(p)-1] != &c.in[:cap(c.in)][cap(c.in)-1] {
		return nil
	}
	c.taken = true
	return c.in
}

// Return takes back a buffer for input that nobody uses any more.
func (l *Loop) Return(b []byte) {
	if cap(b) > largeInputBytes {
		l.srv.uploads.Put(b)
	} else {
		l.pool.put(b)
	}
}

// inputBuffer returns an empty buffer with capacity for n bytes.
func (l *Loop) inputBuffer(n int) []byte {
	if n > largeInputBytes {
		return l.srv.uploads.Get(n)
	}
	return l.pool.get(n)
}

// deliverBuffered shows the kept bytes if there are enough and Data may be called.
func (l *Loop) deliverBuffered(c *Conn) {
	if held := c.held(); held < c.need || held == 0 || c.blocked() || c.ended || c.closing {
		return
	}
	c.inStart += l.deliver(c, c.in[c.inStart:])
	switch {
	case c.held() == 0 || c.ended || c.closing:
		c.dropInput()
	case c.taken, cap(c.in) > 1<<poolBitsMax && max(c.held(), c.need) <= PausedInputBytes:
		// The start of the next request must not keep a large body's memory.
		rest := append(l.inputBuffer(c.held()), c.in[c.inStart:]...)
		c.dropInput()
		c.in = rest
	}
}

// discard counts input that nobody wants any more. A peer that is still sending gets more time: many clients read the
// answer only after their upload.
func (l *Loop) discard(c *Conn, n int) {
	c.discarded += n
	switch {
	case !c.shut:
	case c.discarded > l.discardMax():
		l.kill(c, nil)
	case !l.Draining():
		l.setDeadline(c, min(l.now+ms(DrainMs), c.giveUpAt))
	}
}

// discardMax is how much input a closing connection may still send: at least the largest request.
func (l *Loop) discardMax() int { return max(DrainBytes, l.inputMax) }

// receivedEOF notes that the peer will send no more.
func (l *Loop) receivedEOF(c *Conn) {
	c.eof = true
	l.closeIfDone(c)
}

// shouldReceive says whether c should receive now.
func (l *Loop) shouldReceive(c *Conn) bool {
	switch {
	case c.closing:
		return c.discarded <= l.discardMax() && !(l.closesOnEOF && c.owesOutput())
	case c.moving():
		return false
	case l.closesOnEOF && (c.owesOutput() || c.resumed): // which has bytes to be shown
		return false
	case c.blocked():
		return c.held() < min(PausedInputBytes, l.inputMax)
	default:
		return c.held() < l.inputMax
	}
}

// updateReceiving tells the backend when shouldReceive has changed.
//
// Receiving is level-triggered: shouldReceive derives the answer from the connection's current state. A short pause
// therefore costs nothing, and the order of Pause, Resume, Full and EOF does not matter.
func (l *Loop) updateReceiving(c *Conn) {
	if c.ended || c.eof {
		return
	}
	if want := l.shouldReceive(c); want != c.receiving {
		c.receiving = want
		if c.arrivedAt != 0 { // a new connection's input was a reason to accept it
			c.listeningSince = l.now
		}
		l.sys.receive(c, want)
	}
}

// requestReceiveUpdate calls updateReceiving: at once, or where it matters what is owed when that is known, with the
// output.
func (l *Loop) requestReceiveUpdate(c *Conn) {
	switch {
	case c.ended:
	case l.closesOnEOF:
		l.markDirty(c)
	default:
		l.updateReceiving(c)
	}
}

// unblocked is called when a reason not to call Data is gone. Only a connection that has something to show, or whose
// receiving was stopped, costs anything.
func (l *Loop) unblocked(c *Conn) {
	if c.blocked() || c.ended {
		return
	}
	if c.eof || l.closesOnEOF {
		l.markDirty(c)
	}
	if !c.resumed && (c.held() > 0 || !c.receiving || c.delivering) {
		c.resumed = true
		l.resumed = append(l.resumed, c)
	}
}

// deliverResumed shows kept bytes on the connections that were unblocked. Those that are unblocked meanwhile wait for
// the next turn, so that a handler which pauses and resumes in every call cannot keep the loop here.
func (l *Loop) deliverResumed() {
	n := len(l.resumed)
	for _, c := range l.resumed[:n] {
		c.resumed = false
		l.deliverBuffered(c)
		l.requestReceiveUpdate(c)
		if c.eof {
			l.markDirty(c)
		}
	}
	rest := copy(l.resumed, l.resumed[n:])
	clear(l.resumed[rest:])
	l.resumed = l.resumed[:rest]
}
