package raftlog

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// onPeerGone is called when a leader's connection breaks. If the leader's machine closed it and refuses a new one, the
// process is most likely dead, and this node starts an election; higher-ranked nodes start sooner. That is a guess: a
// live leader closes connections too, and a firewall or a proxy refuses them. A wrong guess costs only an election,
// because the winner waits out the old leader's lease. After a reset this node waits like any follower.
func (n *Node) onPeerGone(id raft.ServerID, closed bool) {
	if !n.running() || !closed {
		return
	}
	if _, leader := n.raft.LeaderWithID(); leader != id || n.failed.Load() {
		return
	}
	turn := candidacyStagger + n.timeouts.voteTime() // a candidate may store its own vote before it asks
	if !n.sleep(time.Duration(n.peers.rankWithout(string(id))) * turn) {
		return
	}
	if !n.refusedEverywhere(n.transport.AddressesOf(id, raft.ServerAddress(n.peers.peer(string(id)).RaftAddr))) {
		return
	}
	if _, now := n.raft.LeaderWithID(); now == id && n.members.votes() && n.healing.lost() == nil {
		n.o.Logger.Info("the leader's process is gone: starting an election", "leader", id)
		n.transport.InjectTimeoutNow()
	}
}

// refusedEverywhere reports whether nobody listens in any of the places where a node may be, although their machines
// answer.
func (n *Node) refusedEverywhere(targets []string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), n.o.Heartbeat)
	defer cancel()
	for _, target := range targets {
		c, err := n.o.Dial(ctx, target)
		if err == nil {
			_ = c.Close()
			return false
		}
		if !isConnRefused(err) {
			return false
		}
	}
	return true
}

// isConnRefused reports that nobody listens there although the machine answers.
func isConnRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
