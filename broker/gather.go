package broker

// gathering holds the open batch back while the clients that were just answered send their next writes.
//
// Ordinary clients take their answers one by one, so the first of their next writes would get a commit nearly to
// themselves. Usually nothing sleeps for them: the loop takes more turns at once, and stops at the first that brings no
// write. It sleeps only for clients in a closedLoop, which are known to come back.
type gathering struct {
	expected int   // waiters in the open batch once all have come back
	seen     int   // waiters at the end of the last turn
	until    int64 // ends it at the latest
	sleeps   bool
}

// gatherAfter begins to gather when c has been committed.
func (l *Loop) gatherAfter(c *commit, at int64) {
	took, waiters, bytes := at-c.submitted, len(c.waiters), c.batch.Size()
	for next := range l.uncommitted {
		waiters, bytes = waiters+len(next.waiters), bytes+next.batch.Size()
	}
	costly := l.replicas != nil || took >= slowDiskNs
	if l.clients.observe(waiters, took, at) && costly && bytes <= closedLoopBytesMax {
		l.gathering = gathering{expected: waiters, until: at + min(2*took, closedLoopWaitMaxNs), sleeps: true}
		return
	}
	// A busy loop finds a write in every turn, so this ends after as long as a commit takes.
	l.gathering = gathering{expected: len(c.waiters) + l.openWaiters(), until: at + took}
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
	if waiters <= g.seen && !g.sleeps || waiters >= g.expected || now >= g.until {
		*g = gathering{}
		return false
	}
	g.seen = waiters
	return true
}

// gathers tells whether the open batch is held back in this turn, and if so asks for the next one.
func (l *Loop) gathers() bool {
	g, next := &l.gathering, l.net.Now()
	if len(l.waits.retries) > 0 || !g.continues(l.openWaiters(), next) {
		return false
	}
	if g.sleeps {
		if l.open.batch.Synced != nil || l.open.batch.Size() > closedLoopBytesMax { // not what was observed
			*g = gathering{}
			return false
		}
		next = g.until
	}
	l.net.WakeAt(next)
	return true
}

// submitGathered is the part of a turn's end that gives batches to the log.
func (l *Loop) submitGathered() {
	if !l.gathers() {
		if l.worthSubmitting() {
			l.submit()
		}
		l.waits.retry()
		if l.worthSubmitting() {
			l.submit()
		}
	}
	if l.shared != nil {
		l.shared.Flush()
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
