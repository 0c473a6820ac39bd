package broker

// gathering holds the open batch back while the clients that were just answered send their next writes.
//
// Ordinary clients take their answers one by one, so the first of their next writes would get a commit nearly to
// themselves. Nothing sleeps for them: the loop takes more turns at once, and stops at the first that brings no write.
// Only a closedLoop is waited for beyond that.
type gathering struct {
	expected int   // waiters in the open batch once all have come back
	seen     int   // waiters at the end of the last turn
	until    int64 // a busy loop finds a write in every turn, so this ends after as long as a commit takes
}

// gatherAfter begins to gather when c has been committed.
func (l *Loop) gatherAfter(c *commit, at int64) {
	l.gathering = gathering{expected: len(c.waiters) + l.openWaiters(), until: at + (at - c.submitted)}
	l.observeClients(c, at)
}

func (l *Loop) openWaiters() int {
	if l.open == nil {
		return 0
	}
	return len(l.open.waiters)
}

// continues tells whether a batch with so many waiters stays open for another turn.
func (g *gathering) continues(waiters int, now int64) bool {
	if waiters == 0 {
		return false
	}
	if waiters <= g.seen || waiters >= g.expected || now >= g.until {
		*g = gathering{}
		return false
	}
	g.seen = waiters
	return true
}

// submitGathered is the part of a turn's end that gives batches to the log.
func (l *Loop) submitGathered() {
	if len(l.waits.retries) == 0 && l.gathering.continues(l.openWaiters(), l.net.Now()) {
		l.net.WakeAt(l.net.Now())
		return
	}
	if len(l.waits.retries) == 0 && l.clients.holds(l.open, l.net.Now()) {
		l.net.WakeAt(l.clients.until)
	} else {
		l.submitAndRetry()
	}
	if l.shared != nil {
		l.shared.Flush()
	}
}

func (l *Loop) submitAndRetry() {
	if l.worthSubmitting() {
		l.submit()
	}
	l.waits.retry()
	if l.worthSubmitting() {
		l.submit()
	}
}

// worthSubmitting keeps the last place in flight for a batch with as many waiters as the one before it. So lone writes
// overlap, while the stragglers behind a large batch become part of the next large one. A write with
// ConcernAsync is not held: it would wait for the majority of the batch before it.
func (l *Loop) worthSubmitting() bool {
	n := len(l.inFlight)
	return n == 0 || n < l.broker.options.CommitsInFlight-1 || l.open == nil || !l.open.takes(0) ||
		l.open.batch.Synced != nil || l.openWaiters() >= len(l.inFlight[n-1].waiters)
}
