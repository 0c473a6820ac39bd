package broker

// When it pays to sleep until all clients of a closed loop are back, so that they share one commit
// (docs/decisions/0022-wait-for-clients-that-come-back.md).
const (
	slowDiskNs           = 1e6       // a single node's quicker commits do better by overlapping
	closedLoopClientsMin = 8         // fewer cannot be told from writes that come at an even pace
	closedLoopClientsMax = 128       // more take too long to come back, and fill two commits well
	closedLoopBytesMax   = 128 << 10 // beyond it a commit costs by its size
	closedLoopWaitMaxNs  = 2e6
	closedLoopScoreMin   = 2
	closedLoopScoreMax   = 6
)

// closedLoop recognises a fixed number of clients that each send the next write when the last is answered. At the end
// of every commit the same number of writes is waiting, and none has come for a while, as nobody is left to send one.
// Writes that come at a pace of their own rarely look like that twice in a row.
type closedLoop struct {
	lastWrite int64 // when the newest waiter was parked
	waiters   int   // at the end of the last commit
	score     int   // commits that looked like it, less those that did not
}

// observe takes the end of a commit, with the waiters of all uncommitted batches, and tells whether they are a closed
// loop.
func (c *closedLoop) observe(waiters int, tookNs, at int64) bool {
	few := closedLoopClientsMin <= waiters && waiters <= closedLoopClientsMax
	if few && waiters == c.waiters && at-c.lastWrite >= tookNs/4 {
		c.score = min(c.score+1, closedLoopScoreMax)
	} else {
		c.score = max(c.score-1, 0)
	}
	c.waiters = waiters
	return few && c.score >= closedLoopScoreMin
}
