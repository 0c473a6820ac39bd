package netpoll

// closeIfDone ends c when there is nothing left to wait for.
func (l *Loop) closeIfDone(c *Conn) {
	switch {
	case c.ended || c.Queued() > 0 || c.moving():
	case c.closing && c.holds == 0:
		l.hangUp(c)
	case !c.eof || c.closing || c.owesOutput() || c.resumed:
	case c.tls != nil:
		c.CloseWhenSent() // for close_notify
	default:
		l.kill(c, nil)
	}
}

// checkProgress ends a closing connection whose peer has taken nothing for CloseFlushMs.
func (l *Loop) checkProgress(c *Conn) {
	if n := c.Undelivered(); n != c.undelivered {
		c.undelivered, c.giveUpAt = n, l.now+ms(CloseFlushMs)
	}
	if l.now >= c.giveUpAt {
		l.kill(c, ErrFlushTimeout)
		return
	}
	l.setDeadline(c, l.now+ms(SweepMs))
}

// hangUp is the end of CloseWhenSent: everything is sent.
func (l *Loop) hangUp(c *Conn) {
	c.dropInput()
	notify := c.tls != nil && !c.mute
	c.mute = true
	if notify {
		_ = c.tls.tls.CloseWrite() // only queues close_notify; we are here again when that is sent
		l.markDirty(c)
		return
	}
	if c.eof || c.discarded > l.discardMax() {
		l.kill(c, nil)
		return
	}
	if !c.shut {
		c.shut = true
		c.noteStage()
		l.sys.hangUp(c)
		c.giveUpAt = l.now + ms(drainTotalMs)
		l.setDeadline(c, l.Now()+l.srv.lingerNs())
	}
}

// failed ends c after an error of its socket. Once all output was sent, how the peer goes away is its own affair.
func (l *Loop) failed(c *Conn, err error) {
	if c.mute {
		err = nil
	}
	l.kill(c, err)
}

// kill ends c; err is passed to Close. Later calls have no effect.
//
// A connection ends in three steps, so that Close never runs inside another callback and no memory is reused while the
// kernel reads it. kill marks and lists the connection. reap, between callbacks, calls Close and tells the backend to
// drop the socket. freeSlot runs after the last completion.
func (l *Loop) kill(c *Conn, err error) {
	if c.ended {
		return
	}
	c.ended = true
	c.err = err
	l.toClose = append(l.toClose, c)
}

// reap calls Close for every connection that was killed, also meanwhile.
func (l *Loop) reap() {
	for i := 0; i < len(l.toClose); i++ {
		c := l.toClose[i]
		if c.tls != nil {
			c.endSession()
		}
		c.Watch(false)
		c.dropInput()
		c.dropOutput()
		l.slots.setDeadline(c, 0)
		l.handler.Close(c, c.err)
		l.sys.drop(c)
	}
	clear(l.toClose)
	l.toClose = l.toClose[:0]
}

// freeSlot frees the slot of c: its socket is closed or handed over, and no completion will name it.
func (l *Loop) freeSlot(c *Conn) {
	c.endSend()
	l.slots.remove(c)
	l.stats.Conns--
	if c.moved != nil {
		return
	}
	l.stats.Closed++
	l.srv.release(c.place)
	c.place = nil
}

// killAll ends every connection.
func (l *Loop) killAll(err error) {
	for _, c := range l.slots.conns {
		if c != nil {
			l.kill(c, err)
		}
	}
}
