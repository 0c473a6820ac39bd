package raftlog

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// A node that has heard from a leader helps no other node to serve within its heartbeat timeout: either it does not
// vote, or the winner waits (transport/lease_promises.go). The leader's lease relies on that: for the length of the
// lease after a request was sent, no other node accepts a write, so a read needs no round trip.
//
// Each node's own configuration keeps its lease within its heartbeat timeout. But the lease is the leader's setting and
// the heartbeat timeout is each follower's, and an operator may set them differently. A lease longer than the
// followers' heartbeat timeouts would let a partitioned leader serve stale reads.
//
// So every node reports its timeout in its hello. For a node with a shorter timeout, the leader scales its lease down
// in proportion. A mismatch is logged once per pair of values.
//
// A heartbeat timeout is a promise, and restarting with a shorter one must not break it. The last value is stored in
// raft.state; if it is longer than the new one, the node waits that long before it listens and can vote.

// leases is what this node has promised, and what it knows of the others' times.
type leases struct {
	o      *Options
	stable *stable

	mu    sync.Mutex
	peers map[raft.ServerID]leaseTimes
}

type leaseTimes struct {
	reported transport.Times
	lease    time.Duration // for how long a leader here counts on it
}

// times are this node's own.
func (l *leases) times() transport.Times {
	return transport.Times{HeartbeatTimeout: l.o.Heartbeat, Lease: l.o.Lease}
}

// leaseFrom is how long a lease is that counts on a node's word.
func leaseFrom(own, peer transport.Times) time.Duration {
	if peer.HeartbeatTimeout >= own.HeartbeatTimeout {
		return own.Lease
	}
	return time.Duration(float64(own.Lease) * float64(peer.HeartbeatTimeout) / float64(own.HeartbeatTimeout))
}

// durationFor is how long this node's lease counts on a voter's word, itself included.
func (l *leases) durationFor(id raft.ServerID) time.Duration {
	if string(id) == l.o.NodeID {
		return l.o.Lease
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.peers[id].lease
}

// observe notes a peer's times and logs, when they are new, if they do not fit this node's.
func (l *leases) observe(peer transport.Hello) {
	own, id := l.times(), raft.ServerID(peer.NodeID)
	now := leaseTimes{peer.Times, leaseFrom(own, peer.Times)}
	l.mu.Lock()
	before, known := l.peers[id]
	if l.peers == nil {
		l.peers = make(map[raft.ServerID]leaseTimes)
	}
	if known || len(l.peers) < transport.PeersKept {
		l.peers[id] = now
	}
	l.mu.Unlock()
	if known && before == now {
		return
	}
	switch said := peer.Times; {
	case said.Lease > own.HeartbeatTimeout:
		l.o.Logger.Warn("a node's lease is longer than this node's heartbeat timeout and will be shortened; "+
			"use the same settings on all nodes",
			"peer", peer.NodeID, "its raft-lease-ms", said.Lease.Milliseconds(),
			"raft-heartbeat-ms here", own.HeartbeatTimeout.Milliseconds())
	case said.HeartbeatTimeout < own.HeartbeatTimeout:
		l.o.Logger.Warn("a node has a shorter heartbeat timeout than this one, "+
			"so leases that rely on it are shortened; use the same settings on all nodes",
			"peer", peer.NodeID, "its raft-heartbeat-ms", said.HeartbeatTimeout.Milliseconds(),
			"raft-heartbeat-ms here", own.HeartbeatTimeout.Milliseconds(), "lease", now.lease)
	}
}

// awaitOldLeases waits until no lease can count any more on what this node promised before it stopped, and writes
// down what it promises now.
func (l *leases) awaitOldLeases(fresh bool) error {
	before := time.Duration(l.stable.get().HeartbeatTimeoutMs) * time.Millisecond
	longest := max(l.o.Heartbeat, before)
	// Written even if it is the same: that repairs a torn copy, and measures the disk before the first election.
	if err := l.stable.change(func(s *state) { s.HeartbeatTimeoutMs = longest.Milliseconds() }); err != nil {
		return fmt.Errorf("raftlog: save the heartbeat timeout: %w", err)
	}
	if !fresh {
		time.Sleep(longest)
	}
	if before <= l.o.Heartbeat {
		return nil
	}
	return l.stable.change(func(s *state) { s.HeartbeatTimeoutMs = l.o.Heartbeat.Milliseconds() })
}
