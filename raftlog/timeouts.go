package raftlog

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// timeouts adapts raft's timeouts to the machine. The settings are minimums, and a node adds the delays that it
// measures:
//
//	a slow disk        a vote is synced by the candidate and then by each voter; an election must cover both
//	a stalled process  on an overloaded machine nobody runs for a while, and silence does not mean that a node is gone
//
// Waiting longer is always safe. The lease for reads (lease.go) relies only on the settings.
type timeouts struct {
	o      *Options
	stable *stable
	rank   func() int // this node's place in the order of priority

	raft   *raft.Raft    // nil until attach
	config *atomic.Value // holds the running raft's raft.Config

	mu     sync.Mutex
	stalls [2]time.Duration // the longest of this period and of the one before
	period time.Time        // when this one began
	led    bool             // config has a leader's timeouts
	extra  time.Duration    // of Options.ExtraTimeout, in config
}

// attach must be called before adapt.
func (t *timeouts) attach(r *raft.Raft) { t.raft, t.config = r, liveConfig(r) }

// noteStall notes that a timer was late. A very long stall was a pause of the machine, and says nothing of its load.
func (t *timeouts) noteStall(late time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.period) > stallPeriod {
		t.stalls, t.period = [2]time.Duration{0, t.stalls[0]}, time.Now()
	}
	if late >= stallMin && late <= slackMax {
		t.stalls[0] = max(t.stalls[0], late)
	}
}

// voteTime is how long this node's disk takes for a vote.
func (t *timeouts) voteTime() time.Duration {
	return min(time.Duration(t.stable.file.took.Load()), slackMax)
}

// set works out the timeouts for a process that has stalled for so long. The better a node's priority, the sooner it
// becomes a candidate.
func (t *timeouts) set(c *raft.Config, stall time.Duration) {
	o, vote := t.o, t.voteTime()
	slack := min(vote+stallFactor*stall, slackMax) + t.extra
	turn := time.Duration(t.rank()) * (o.Election + vote) / rankDivisor
	c.HeartbeatTimeout = o.Heartbeat + slack + turn
	c.ElectionTimeout = o.Election + slack + turn + vote
	// silence begins when the next answer is due
	c.LeaderLeaseTimeout = min(o.Lease+t.heartbeatInterval(), o.Heartbeat) + slack
}

// adapt gives the running raft the timeouts that fit now.
func (t *timeouts) adapt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	shortened := t.updateExtra()
	c := t.config.Load().(raft.Config)
	t.set(&c, max(t.stalls[0], t.stalls[1]))
	leads := t.raft.State() == raft.Leader
	if leads {
		// On a leader, raft sends a heartbeat of its own after one to two tenths of this: only if sendHeartbeats is
		// late. It is also the node's heartbeat timeout just after it has stepped down, so it is never less than was
		// promised.
		c.HeartbeatTimeout = max(11*t.heartbeatInterval(), t.o.Heartbeat)
	} else if t.led || shortened {
		// Raft has set the follower's timer by a longer timeout. ReloadConfig sets it anew; if it refuses, one wait is
		// longer.
		rc := t.raft.ReloadableConfig()
		rc.HeartbeatTimeout, rc.ElectionTimeout = c.HeartbeatTimeout, c.ElectionTimeout
		_ = t.raft.ReloadConfig(rc)
	}
	t.led = leads
	t.config.Store(c)
}

// updateExtra asks Options.ExtraTimeout, and reports whether that has shrunk. Under mu.
func (t *timeouts) updateExtra() bool {
	if t.o.ExtraTimeout == nil {
		return false
	}
	_, leader := t.raft.LeaderWithID()
	before := t.extra
	t.extra = t.o.ExtraTimeout(string(leader))
	if t.extra >= before {
		return false
	}
	c := t.config.Load().(raft.Config)
	c.LeaderLeaseTimeout = t.o.Lease // ReloadConfig refuses a heartbeat timeout below it
	t.config.Store(c)
	return true
}

// electionTime is how long an election may take that a hand-over waits for. Stalls do not count: writes wait meanwhile.
func (t *timeouts) electionTime() time.Duration { return t.o.Election + 2*t.voteTime() }

// heartbeatInterval is short enough that one heartbeat may be missed without ending a lease or a follower's heartbeat
// timeout.
func (t *timeouts) heartbeatInterval() time.Duration { return min(t.o.Heartbeat*3/10, t.o.Lease*9/20) }
