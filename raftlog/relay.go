package raftlog

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// Relay has the leader's Options.Relayed serve a request, over the nodes' own connections. It waits until ctx ends,
// which it must. After an error the request may or may not have been served.
func (n *Node) Relay(ctx context.Context, request []byte) ([]byte, error) {
	leader, ok := n.Leader()
	if !ok {
		return nil, ErrNotLeader
	}
	for _, s := range n.members.all() {
		if string(s.ID) == leader.ID { // the pool of connections goes by the configuration's addresses
			return n.transport.Relay(ctx, s.ID, s.Address, request)
		}
	}
	return nil, ErrNotLeader
}

// serveRelay serves members only, and only once this node has been elected.
func (n *Node) serveRelay(peer transport.Hello, request []byte) ([]byte, error) {
	switch {
	case !n.running() || n.raft.State() != raft.Leader:
		return nil, ErrNotLeader
	case n.o.Relayed == nil || !n.members.has(raft.ServerID(peer.NodeID)):
		return nil, fmt.Errorf("%s serves no requests of %s", n.o.NodeID, peer.NodeID)
	}
	return n.o.Relayed(request)
}
