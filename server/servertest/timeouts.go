package servertest

import (
	"sync"
	"time"
)

// shortRaft makes Raft's timeouts a third of the usual ones, unless a test sets its own. Long settings would slow every
// test down: a first election takes one heartbeat timeout, and a restart another.
var shortRaft = []string{"--raft-heartbeat-ms=100", "--raft-election-ms=100", "--raft-lease-ms=70"}

// extraTimeout is added to Raft's timeouts while a leader is healthy. It is longer than a busy machine keeps a
// goroutine waiting.
const extraTimeout = 2 * time.Second

// leaderWatch tells the nodes of a cluster what Raft cannot know: whether a silent leader is gone, or merely waits for
// a core. So there is an election soon after a test has ended a leader or cut it off, and otherwise none.
type leaderWatch struct {
	mu      sync.Mutex // Raft's goroutines take it, so nothing waits under it
	members map[*node]*member
	blocked map[[2]string]bool // from one machine to another
}

// member is a node that runs.
type member struct {
	id, machine string
	clusterSize int    // by its node list
	leader      string // as far as it knows
}

func newLeaderWatch() *leaderWatch {
	return &leaderWatch{members: map[*node]*member{}, blocked: map[[2]string]bool{}}
}

func (h *leaderWatch) add(n *node, m member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.members[n] = &m
}

func (h *leaderWatch) remove(n *node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.members, n)
}

func (h *leaderWatch) block(from, to string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.blocked[[2]string{from, to}] = true
}

func (h *leaderWatch) heal() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.blocked)
}

// extraTimeout notes which leader a node knows. It returns 0 unless that one runs, still leads, and reaches both the
// node and a majority.
func (h *leaderWatch) extraTimeout(n *node, leader string) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	self := h.members[n]
	if self == nil {
		return 0
	}
	self.leader = leader
	for _, m := range h.members {
		if m.id == leader && m.leader == leader && h.connected(m, self) && h.reachesMajority(m) {
			return extraTimeout
		}
	}
	return 0
}

func (h *leaderWatch) connected(a, b *member) bool {
	return !h.blocked[[2]string{a.machine, b.machine}] && !h.blocked[[2]string{b.machine, a.machine}]
}

func (h *leaderWatch) reachesMajority(leader *member) bool {
	reached := 0
	for _, m := range h.members {
		if h.connected(leader, m) {
			reached++
		}
	}
	return reached > leader.clusterSize/2
}
