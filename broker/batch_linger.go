package broker

// linger holds the open batch back while the clients that were just answered send their next writes.
//
// Ordinary clients take their responses one by one, so the first of their next writes would get a commit nearly to
// themselves. Nothing sleeps for them: the loop takes more turns at once, and stops at the first that brings no write.
// Only a closedLoop and the pace of a limited disk are waited for beyond that.
type linger struct {
	expected int   // waiters in the open batch once all have come back
	seen     int   // waiters at the end of the last turn
	until    int64 // a busy loop finds a write in every turn, so this ends after as long as a commit takes
}

// lingerAfter begins to linger when c has been committed.
func (bs *batcher) lingerAfter(c *pendingBatch, at int64) {
	if c.lingering.waiters > 0 && c.clients() == 0 { // it says nothing about those who are in a hurry
		return
	}
	bs.linger = linger{expected: c.clients() + bs.openWaiters(), until: at + (at - c.submitted)}
	bs.observeClients(c, at)
}

func (bs *batcher) openWaiters() int {
	if bs.open == nil {
		return 0
	}
	return bs.open.clients()
}

// continues reports whether a batch with that many waiters stays open for another turn.
func (g *linger) continues(waiters int, now int64) bool {
	if waiters == 0 {
		return false
	}
	if waiters <= g.seen || waiters >= g.expected || now >= g.until {
		*g = linger{}
		return false
	}
	g.seen = waiters
	return true
}

// submitUnlessLingering is the part of a turn's end that gives batches to the log.
func (bs *batcher) submitUnlessLingering() {
	l := bs.loop
	if len(l.waits.retries) == 0 && bs.linger.continues(bs.openWaiters(), l.net.Now()) {
		l.net.WakeAt(l.net.Now())
		return
	}
	switch until, held := bs.holdUntil(l.net.Now()); {
	case bs.awaitsWrite():
		l.net.WakeAt(bs.open.lingering.until)
	case len(l.waits.retries) == 0 && held:
		l.net.WakeAt(until)
	default:
		bs.submitAndRetry()
	}
	if bs.shared != nil {
		bs.shared.Flush()
	}
}

func (bs *batcher) submitAndRetry() {
	if bs.worthSubmitting() {
		bs.submit()
	}
	bs.loop.waits.retry()
	if bs.worthSubmitting() {
		bs.submit()
	}
}

// worthSubmitting asks the window. A write with ConcernAsync needs no share of the writers, since it would wait for the
// majority of the batch before it.
func (bs *batcher) worthSubmitting() bool {
	l := bs.loop
	switch {
	case len(bs.inFlight) == 0 || bs.open == nil || !bs.open.fits(0) || bs.open.batch.Synced != nil:
		return true
	case l.replicas != nil && l.replicas.Held():
		return false
	}
	return l.broker.options.Window.Admits(bs.load(), bs.openWaiters())
}
