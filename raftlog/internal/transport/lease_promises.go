package transport

import (
	"sync/atomic"
	"time"

	"ayder/internal/codec"
)

// leasePromises tells a new leader how long an earlier one may still count on its lease.
//
// A node that agrees to a leader's request promises that no other node will serve for the length of that leader's
// lease. Raft keeps the promise only as a rule: it votes at once for a node that was told to stand, and afterwards for
// anybody. So each vote says how long its voter's promises still run, and the winner waits them out. The majority that
// elected it shares a node with the majority behind any lease. If that node is the old leader itself, it has stepped
// down to vote, which ends its lease.
//
// Times count from the peer table's epoch.
type leasePromises struct {
	own      atomic.Int64  // when this node's promises end
	voters   atomic.Int64  // when those of the nodes that have voted for it end
	released atomic.Uint64 // a term whose leader has given up its lease, after waiting out all earlier ones
}

// clockDriftDivisor adds 1/n to each promise, because clocks do not run at quite the same rate.
const clockDriftDivisor = 32

// leasePromiseTo is the longest that a leader counts on a request to a node with that heartbeat timeout.
func leasePromiseTo(leader Times, heartbeat time.Duration) time.Duration {
	d := min(leader.Lease, heartbeat)
	return d + d/clockDriftDivisor
}

// raiseTo moves end to a time, unless it is later already.
func raiseTo(end *atomic.Int64, to time.Duration) {
	for old := end.Load(); int64(to) > old && !end.CompareAndSwap(old, int64(to)); {
		old = end.Load()
	}
}

// timeUntil is the time until end.
func (t *Transport) timeUntil(end *atomic.Int64) time.Duration {
	return max(time.Duration(end.Load())-t.peerTable.now(), 0)
}

// noteVote reads the rest of a vote for this node.
func (t *Transport) noteVote(rest *codec.Reader) {
	raiseTo(&t.leasePromises.voters, t.peerTable.now()+time.Duration(rest.Uint64()))
}

// LeasesLeft is how long this node, which has won term, must wait until no earlier leader has a lease.
func (t *Transport) LeasesLeft(term uint64) time.Duration {
	if released := t.leasePromises.released.Load(); released != 0 && term == released+1 {
		return 0
	}
	return max(t.timeUntil(&t.leasePromises.own), t.timeUntil(&t.leasePromises.voters))
}
