package netpoll

// noteArrival works out when the input came that c has just received. That is about now, unless the loop has had a long
// wait or turn since c's last input. Then it asks the socket.
func (l *Loop) noteArrival(c *Conn) {
	w := &l.stalls
	w.receives++
	age := int64(0)
	if c.arrivedAt < w.gapEndedAt {
		age = inputAgeNs(c.fd)
	}
	c.arrivedAt, c.mayBeStale = l.now, false
	if age == 0 {
		return
	}
	c.arrivedAt = max(min(Now()-age, l.now), 1)
	unreadSince := max(c.arrivedAt, c.listeningSince)
	w.missed(unreadSince)
	w.noteFrozen(unreadSince, l.now)
	// A peer that hangs up on TLS first says so, which hides the age of what it has sent before.
	c.mayBeStale = c.secure && age >= ms(closeNotifyAgeMs) && c.arrivedAt < w.absentUntil
}

// ArrivedAt is when the newest input of c reached this machine, by Now, but no earlier than the last RestartClock. It
// can be late by a few milliseconds, because the kernel counts in ticks. Outside Linux it is when the input was read.
func (c *Conn) ArrivedAt() int64 { return max(c.arrivedAt, c.clockFrom) }

// RestartClock says that the input has waited until now by the peer's own doing, such as behind a long poll.
func (c *Conn) RestartClock() { c.clockFrom = c.loop.now }

// Abandoned reports that input which arrived at a time has waited until now through a stall of at least AbandonedMs,
// and that the peer has hung up. It has probably given up, and may have done something else instead.
func (c *Conn) Abandoned(arrivedAt, now int64) bool {
	w := &c.loop.stalls
	stalledUntil := w.frozenUntil
	if now-w.wokeAt >= ms(AbandonedMs) {
		stalledUntil = now
	}
	if stalledUntil-arrivedAt < ms(AbandonedMs) && !c.mayBeStale {
		return false
	}
	return c.eof || c.fdClosed || peerHungUp(c.fd)
}
