package netpoll

// markDirty puts c on the list that the end of the turn looks at.
func (l *Loop) markDirty(c *Conn) {
	if !c.dirty {
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
}

// flush sends the output of every dirty connection, including those that become dirty while it runs.
//
// Handlers may append to Conn.out in any phase of a turn. Here it becomes sendBuf and is sent; later output follows
// when that send completes. So each connection has at most one send in flight, in order, and sendBuf is untouched until
// its completion, even if the connection has ended.
func (l *Loop) flush() {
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
	if c.sendBuf == nil && len(c.out) > 0 {
		c.beginSend()
		l.stats.Sends++
		l.sys.send(c)
	}
	if c.out != nil && len(c.out) == 0 {
		c.dropOutput()
	}
	l.closeIfDone(c)
	if l.closesOnEOF || c.closing {
		l.updateReceiving(c)
	}
}

// sent takes the result of a send: n more bytes of sendBuf are the kernel's. It reports whether the backend
// should go on with the rest of sendBuf.
func (l *Loop) sent(c *Conn, n int, err error) (again bool) {
	l.stats.BytesOut += int64(n)
	c.sentBytes += n
	if err != nil {
		l.kill(c, err)
	}
	if c.sentBytes < len(c.sendBuf) && !c.ended {
		l.checkWritable(c)
		return true
	}
	c.endSend()
	if c.ended {
		return false
	}
	l.checkWritable(c)
	if len(c.out) > 0 || c.closing || c.eof || (l.closesOnEOF && !c.receiving) {
		l.markDirty(c)
	}
	return false
}

// checkWritable lets Data be called again when half of what is allowed to be queued is free.
func (l *Loop) checkWritable(c *Conn) {
	if c.full && c.Queued() < max(c.outMax/2, 1) {
		c.full = false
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
