package netpoll

// setDeadline sets or clears c's deadline and makes sure that a sweep is scheduled.
func (l *Loop) setDeadline(c *Conn, at int64) {
	l.slots.setDeadline(c, at)
	if l.sweepAt == 0 && at != 0 {
		l.sweepAt = l.now + ms(SweepMs)
	}
}

// runTimers does what the clock asks for.
func (l *Loop) runTimers() {
	if l.wakeAt != 0 && l.wakeAt <= l.now {
		l.wakeAt = 0
	}
	if l.sweepAt == 0 || l.sweepAt > l.now {
		return
	}
	l.sweep()
	l.sweepAt = 0
	if l.slots.armed > 0 {
		l.sweepAt = l.now + ms(SweepMs)
	}
}

// sweep handles the deadlines that have passed. Deadlines are timeouts of many seconds that every request sets anew, so
// setting one is just a store and they are checked once per SweepMs. A heap or timer wheel would cost more per request
// than the sweep does per second. WakeAt is exact.
func (l *Loop) sweep() {
	for slot, at := range l.slots.deadlines {
		if at == 0 || at > l.now {
			continue
		}
		c := l.slots.conns[slot]
		l.slots.setDeadline(c, 0)
		l.expired(c)
	}
}

// expired acts on a deadline that has passed.
func (l *Loop) expired(c *Conn) {
	switch {
	case c.ended:
	case c.shut:
		l.kill(c, nil) // drained long enough
	case c.closing && c.holds == 0:
		l.checkProgress(c)
	default:
		l.handler.Timeout(c)
	}
}

// untilTimer is how long the loop may sleep, in nanoseconds: 0 not at all, below 0 for ever.
func (l *Loop) untilTimer() int64 {
	next := l.wakeAt
	if l.sweepAt != 0 && (next == 0 || l.sweepAt < next) {
		next = l.sweepAt
	}
	if next == 0 {
		return -1
	}
	return max(next-l.now, 0)
}

// limit makes a sleep (below 0: for ever) at most most.
func limit(d, most int64) int64 {
	if d < 0 || d > most {
		return most
	}
	return d
}
