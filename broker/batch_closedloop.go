package broker

const (
	slowDiskNs           = 1e6       // a single node's quicker commits do better by overlapping
	closedLoopClientsMin = 8         // fewer cannot be told from writes that come at an even pace
	closedLoopClientsMax = 128       // more take too long to come back, and fill two commits well
	closedLoopBytesMax   = 128 << 10 // beyond it a commit costs by its size
	closedLoopWaitMaxNs  = 2e6
	closedLoopPauseMax   = 511 // commits
)

// closedLoop lets clients share one commit if each sends its next write when the last is answered
// (docs/decisions/0022-when-a-batch-goes.md).
//
// They show at the end of a commit: as many writes are waiting as last time, and none has come for a while, because
// nobody is left to send one. The loop then sleeps until that many are back. Other loads can look the same, so the
// next commit is the check: it must hold all of them, with nobody behind it, and they must not have been held for long.
// Each miss doubles the pause before the next try.
type closedLoop struct {
	lastWrite int64 // when the newest waiter was parked
	waiters   int   // of all batches, at the end of the last commit
	until     int64 // the open batch is held until then at the latest
	trying    bool  // the next commit is the check
	returned  int64 // writes that came during the try
	heldNs    int64 // of all of them together, up to lastWrite
	pause     int   // commits to go before the next try
	backoff   int   // the last pause; each hit takes a fifth off it
}

// wrote takes a new waiter.
func (c *closedLoop) wrote(now int64) {
	if now < c.until {
		c.heldNs += c.returned * (now - c.lastWrite)
		c.returned++
	}
	c.lastWrite = now
}

// observeClients takes the end of a commit, and decides whether the next one waits for its clients.
func (bs *batcher) observeClients(done *pendingBatch, at int64) {
	c, took := &bs.clients, at-done.submitted
	waiters := done.clients()
	for next := range bs.uncommitted {
		waiters += next.clients()
	}
	bs.pace.observe(done.submitted, at, waiters)
	same := waiters == c.waiters
	c.waiters, c.until = waiters, 0
	if c.trying {
		c.check(same && waiters == done.clients() && c.heldNs <= int64(waiters)*took/2)
	}
	if c.pause > 0 {
		c.pause--
		return
	}
	closed := same && at-c.lastWrite >= took/4 && closedLoopClientsMin <= waiters && waiters <= closedLoopClientsMax
	pays := (bs.loop.replicas != nil || took >= slowDiskNs) && done.batch.Size() <= closedLoopBytesMax
	if closed && pays && len(bs.inFlight) == 0 { // the clients of a batch in flight would not be back in time
		c.trying, c.until = true, at+min(2*took, closedLoopWaitMaxNs)
		c.returned, c.heldNs = 0, 0
	}
}

func (c *closedLoop) check(hit bool) {
	c.trying = false
	if hit {
		c.backoff = c.backoff * 4 / 5
		return
	}
	c.backoff = min(2*c.backoff+1, closedLoopPauseMax)
	c.pause = c.backoff
}

// holds reports whether the open batch waits for more of the clients. A write with ConcernAsync is never held.
func (c *closedLoop) holds(open *pendingBatch, now int64) bool {
	if open == nil || open.clients() == 0 || now >= c.until {
		return false
	}
	if open.clients() >= c.waiters || open.batch.Synced != nil || open.batch.Size() > closedLoopBytesMax {
		c.until = 0
		return false
	}
	return true
}
