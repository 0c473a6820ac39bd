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

// clockSkew tracks the other nodes' clocks, which they report in hellos and heartbeat responses. Expiry follows the
// leader's clock, so a leader that is an hour ahead would delete data too early. A leader whose clock is far from the
// voters' median uses the median instead, and logs that. Between two clocks the earlier one wins, since deleting late
// loses nothing.
type clockSkew struct {
	self   raft.ServerID
	voters func() []raft.ServerID
	logger *slog.Logger
	added  func() time.Duration // Options.ClockSkew
	doubts chan struct{}        // wakes askForClocks

	mu         sync.Mutex
	seen       map[raft.ServerID]skewSample
	doubted    []raft.ServerID
	origin     atomic.Int64 // of this node's clock, as of which seen is: see clockOrigin
	correction atomic.Int64 // what is to be added to this node's clock, nanoseconds
}

// skewSample is by how much a node's clock was ahead of this one's.
type skewSample struct {
	ahead time.Duration
	at    time.Time
}

var processBegan = time.Now()

// clockOrigin is when the process began by the clock as it is set now, in Unix milliseconds. It changes when the clock
// is set.
func clockOrigin() int64 {
	now := time.Now()
	return now.Add(-now.Sub(processBegan)).UnixMilli()
}

// addedMs is what a test adds to this node's clock.
func (c *clockSkew) addedMs() int64 {
	if c.added == nil {
		return 0
	}
	return c.added().Milliseconds()
}

// nowMs is this node's clock as the others are told it, in Unix milliseconds.
func (c *clockSkew) nowMs() uint64 { return uint64(time.Now().UnixMilli() + c.addedMs()) }

// rebase keeps the samples true when this node's clock is set. Until the next heartbeat, the correction would else
// be added to a clock that has just been corrected. An old sample is dropped: its node may have been set too.
func (c *clockSkew) rebase(origin int64) {
	if (time.Duration(origin-c.origin.Load()) * time.Millisecond).Abs() < clockTolerance {
		return
	}
	voters := c.voters()
	c.mu.Lock()
	defer c.mu.Unlock()
	step := time.Duration(origin-c.origin.Load()) * time.Millisecond
	for id, s := range c.seen {
		c.seen[id] = skewSample{s.ahead - step, s.at}
		if time.Since(s.at) > rpcTimeout {
			delete(c.seen, id)
		}
	}
	c.updateCorrection(voters)
	c.origin.Store(origin)
}

// observe notes what a node's clock has shown at some moment since it was asked; 0: it did not say.
//
// A message that has waited, as for a node that was frozen, makes its sender's clock seem behind. So a sample is moved
// only as far as the wait cannot explain. A hello that was not asked for may have waited for any time.
func (c *clockSkew) observe(id raft.ServerID, ms uint64, asked time.Time) {
	if ms == 0 {
		return
	}
	addedMs := c.addedMs()
	c.rebase(clockOrigin() + addedMs)
	voters, now := c.voters(), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil || len(c.seen) >= transport.PeersKept {
		c.seen = make(map[raft.ServerID]skewSample)
	}
	ahead := time.Duration(int64(ms)-now.UnixMilli()-addedMs) * time.Millisecond
	switch {
	case !asked.IsZero():
		ahead = min(max(c.seen[id].ahead, ahead), ahead+now.Sub(asked))
	case ahead <= c.seen[id].ahead-clockTolerance:
		c.doubt(id)
		return
	default: // Small waits must not add up, from one hello to the next.
		ahead = max(c.seen[id].ahead, ahead)
	}
	c.seen[id] = skewSample{ahead, now}
	c.updateCorrection(voters)
}

// doubt has a node asked for its clock. Under mu.
func (c *clockSkew) doubt(id raft.ServerID) {
	if len(c.doubted) < transport.PeersKept && !slices.Contains(c.doubted, id) {
		c.doubted = append(c.doubted, id)
	}
	select {
	case c.doubts <- struct{}{}:
	default:
	}
}

func (c *clockSkew) takeDoubted() (ids []raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids, c.doubted = c.doubted, nil
	return ids
}

// askForClocks dials the nodes whose hellos were either late or behind. A follower asks them nothing otherwise.
func (n *Node) askForClocks() {
	for {
		select {
		case <-n.stop:
			return
		case <-n.clockSkew.doubts:
		}
		for _, id := range n.clockSkew.takeDoubted() {
			addr := raft.ServerAddress(n.peers.peer(string(id)).RaftAddr)
			n.transport.ExchangeHellos(raft.Server{ID: id, Address: addr})
		}
	}
}

// ahead is by how much a node's clock was last seen ahead of this one's; 0 if it never was seen.
func (c *clockSkew) ahead(id raft.ServerID) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen[id].ahead
}

// updateCorrection sets the correction. Under mu.
func (c *clockSkew) updateCorrection(voters []raft.ServerID) {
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
func (c *clockSkew) median(voters []raft.ServerID) time.Duration {
	var known []time.Duration
	for _, id := range voters {
		if s, ok := c.seen[id]; ok || id == c.self {
			known = append(known, s.ahead)
		}
	}
	if len(known) == 0 {
		return 0
	}
	slices.Sort(known)
	return known[(len(known)-1)/2]
}

// ClockCorrection is what a leader adds to its clock, because most others show another time. It is cheap.
func (n *Node) ClockCorrection() time.Duration {
	n.clockSkew.rebase(clockOrigin() + n.clockSkew.addedMs())
	return time.Duration(n.clockSkew.correction.Load())
}
