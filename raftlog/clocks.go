package raftlog

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// clocks tracks the other nodes' clocks, which they report in hellos and heartbeat responses. Expiry follows the
// leader's clock, so a leader that is an hour ahead would delete data too early. A leader whose clock is far from the
// voters' median uses the median instead, and logs that. Between two clocks the earlier one wins, since deleting late
// loses nothing.
type clocks struct {
	self   raft.ServerID
	voters func() []raft.ServerID
	logger *slog.Logger

	mu         sync.Mutex
	ahead      map[raft.ServerID]time.Duration // by how much a node's clock is ahead of this one's
	correction atomic.Int64                    // what is to be added to this node's clock, nanoseconds
}

// observe notes what a node's clock shows; 0: it did not say.
func (c *clocks) observe(id raft.ServerID, ms uint64) {
	if ms == 0 {
		return
	}
	voters := c.voters()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ahead == nil || len(c.ahead) >= transport.PeersKept {
		c.ahead = make(map[raft.ServerID]time.Duration)
	}
	c.ahead[id] = time.Duration(int64(ms)-time.Now().UnixMilli()) * time.Millisecond
	correction := c.median(voters)
	if correction.Abs() < clockTolerance {
		correction = 0
	}
	if before := time.Duration(c.correction.Swap(int64(correction))); (before - correction).Abs() >= clockTolerance {
		if correction == 0 {
			c.logger.Info("this node's clock agrees with the others' again")
		} else {
			c.logger.Warn(
				"this node's clock differs from the others': correct it; as leader, this node uses their time",
				"ahead", -correction)
		}
	}
}

// median is by how much the middle one of the voters' clocks is ahead of this node's. Under mu.
func (c *clocks) median(voters []raft.ServerID) time.Duration {
	var known []time.Duration
	for _, id := range voters {
		if ahead, ok := c.ahead[id]; ok || id == c.self {
			known = append(known, ahead)
		}
	}
	if len(known) == 0 {
		return 0
	}
	slices.Sort(known)
	return known[(len(known)-1)/2]
}

// ClockCorrection is what a leader adds to its clock, because most others show another time. It is cheap.
func (n *Node) ClockCorrection() time.Duration { return time.Duration(n.clocks.correction.Load()) }
