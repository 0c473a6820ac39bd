package netpoll

import "slices"

// markDirty puts c on the list that the end of the turn looks at.
func (l *Loop) markDirty(c *Conn) {
	if !c.dirty {
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
}

// flush sends the output of every dirty connection, including those that become dirty while it runs.
//
// Handlers may append to Conn.out in any phase of a turn. Here it becomes the send buffer; later output follows when
// that is sent. So each connection has at most one send in flight, in order, and its buffer is untouched until the
// completion, even if the connection has ended.
func (l *Loop) flush() {
	n := 0
	for ; n < len(l.bulk) && l.bulkBytes < turnBytesMax; n++ {
		if c := l.bulk[n]; !c.ended {
			l.bulkBytes += l.transmit(c)
		}
	}
	l.bulk = slices.Delete(l.bulk, 0, n)
	for i := 0; i < len(l.dirty); i++ {
		l.flushConn(l.dirty[i])
	}
	clear(l.dirty)
	l.dirty = l.dirty[:0]
}

// flushConn sends what c has gathered, and sees whether c is finished.
func (l *Loop) flushConn(c *Conn) {
	c.dirty = false
	if c.ended {
		return
	}
	if c.moving() {
		l.depart(c)
		return
	}
	if c.sending.buf == nil && c.Queued() > 0 {
		c.beginSend()
		l.stats.Sends++
		l.send(c)
	}
	if c.out != nil && len(c.out) == 0 {
		c.dropBuffer()
	}
	l.closeIfDone(c)
	if l.closesOnEOF || c.closing {
		l.updateReceiving(c)
	}
}

// send passes the next part of the send buffer to the backend. Copying into sockets is the loop's work, so a turn has
// only so many large sends. The others follow in order, and small ones never wait.
func (l *Loop) send(c *Conn) {
	switch {
	case len(c.nextSend()) < bulkBytesMin:
		l.transmit(c)
	case l.bulkBytes >= turnBytesMax || len(l.bulk) > 0:
		l.bulk = append(l.bulk, c)
	default:
		l.bulkBytes += l.transmit(c)
	}
}

// transmit begins a send whose turn has come, and returns how many bytes it counts for. Only now is it encrypted.
func (l *Loop) transmit(c *Conn) (cost int) {
	l.stalls.sends++
	weight := 1
	if c.tls != nil && !c.sending.sealed {
		if err := l.seal(c); err != nil {
			l.kill(c, err)
			return 0
		}
		weight = sealWeight
	}
	cost = weight * len(c.nextSend())
	l.sys.send(c)
	return cost
}

// sent takes the result of a send: n more bytes of the send buffer are the kernel's. It reports whether the backend
// should go on with the rest.
func (l *Loop) sent(c *Conn, n int, err error) (again bool) {
	l.stats.BytesOut += int64(n)
	c.sentBytes += n
	if err != nil {
		l.failed(c, err)
	}
	if c.sentBytes < len(c.sending.buf) && !c.ended {
		l.checkWritable(c)
		return true
	}
	c.endSend()
	if c.ended {
		return false
	}
	l.checkWritable(c)
	if c.Queued() > 0 || c.closing || c.eof || (l.closesOnEOF && !c.receiving) {
		l.markDirty(c)
	}
	return false
}

// checkWritable lets Data be called again when half of what is allowed to be queued is free.
func (l *Loop) checkWritable(c *Conn) {
	if c.full && c.Queued() < max(c.outMax/2, 1) {
		c.full = false
		c.RestartClock() // the peer was slow to read
		l.unblocked(c)
		if !c.writable {
			c.writable = true
			l.writable = append(l.writable, c)
		}
	}
}

// notifyWritable calls Writable for the connections that are full no more. Those that come to be meanwhile wait for the
// next turn, so that a reader which is as fast as the handler cannot keep the loop here.
func (l *Loop) notifyWritable() {
	n := len(l.writable)
	for _, c := range l.writable[:n] {
		c.writable = false
		if !c.ended && !c.full {
			l.handler.Writable(c)
		}
	}
	rest := copy(l.writable, l.writable[n:])
	clear(l.writable[rest:])
	l.writable = l.writable[:rest]
}
