package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ayder/test/testkit"
)

// Status is what a node says of itself in /metrics_ha.
type Status struct {
	NodeID  string `json:"node_id"`
	Role    string `json:"role"`
	Term    uint64 `json:"term"`
	Fresh   bool   `json:"fresh_quorum"`
	Applied uint64 `json:"applied_index"`
	Commit  uint64 `json:"commit_index"`
	Last    uint64 `json:"last_index"`
	Lag     uint64 `json:"lag"`
	Concern int    `json:"write_concern"`
	Leader  *struct {
		NodeID string `json:"node_id"`
		HTTP   string `json:"http_addr"`
		HTTPS  string `json:"https_addr"`
	} `json:"leader"`
	Peers []Peer `json:"peers"`
}

// Peer is a member in /metrics_ha and /ha/membership.
type Peer struct {
	NodeID   string `json:"node_id"`
	RaftAddr string `json:"raft_addr"`
	HTTPAddr string `json:"http_addr"`
	Priority int    `json:"priority"`
	Voter    bool   `json:"voter"`
	Lag      uint64 `json:"lag"`
}

// Status asks one node.
func (c *Cluster) Status(n *Node) (Status, error) { return c.status(n, testkit.HangGuard) }

func (c *Cluster) status(n *Node, timeout time.Duration) (s Status, err error) {
	r, err := c.ask(n.Addr(), timeout, "Accept: application/json\r\n", "GET", "/metrics_ha", nil)
	if err != nil {
		return s, err
	}
	return s, r.JSON(&s)
}

// FindLeader asks all nodes at once and returns the one that leads, or nil. A deposed leader may not know it yet, so
// the highest term counts. A node that does not answer in time does not lead.
func (c *Cluster) FindLeader(timeout time.Duration) (leader *Node, status Status) {
	all := make([]Status, len(c.Nodes))
	var asked sync.WaitGroup
	for i, n := range c.Nodes {
		asked.Go(func() { all[i], _ = c.status(n, timeout) })
	}
	asked.Wait()
	for i, s := range all {
		if s.Role == "leader" && s.Term > status.Term {
			leader, status = c.Nodes[i], s
		}
	}
	return leader, status
}

// AwaitLeader waits until one node leads with a fresh quorum, and all others that run follow it. Nodes that are cut off
// or paused must be named as absent.
func (c *Cluster) AwaitLeader(ctx context.Context, absent ...*Node) (leader *Node, err error) {
	if err := testkit.Poll(ctx, func() bool { leader = c.agreedLeader(absent); return leader != nil }); err != nil {
		return nil, fmt.Errorf("the nodes do not agree on a leader: %w", err)
	}
	return leader, nil
}

func (c *Cluster) agreedLeader(absent []*Node) (leader *Node) {
	var first *Status
	for _, n := range c.Nodes {
		if !n.Running() || slices.Contains(absent, n) {
			continue
		}
		s, err := c.Status(n)
		if first == nil {
			first = &s
		}
		if err != nil || s.Leader == nil || s.Leader.NodeID != first.Leader.NodeID || s.Term != first.Term {
			return nil
		}
		if s.Role == "leader" && s.Fresh && s.Leader.NodeID == n.ID {
			leader = n
		}
	}
	return leader
}
