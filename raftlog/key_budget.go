package raftlog

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// keyBudget makes the nodes agree on the memory for idempotency keys, so that a retry is judged alike after a failover.
// Followers tell their own in responses to heartbeats, and the leader tells the smallest in its heartbeats. Each node
// then drops keys by itself.
type keyBudget struct {
	smallest atomic.Uint64 // as the leader has it; 0 if it has not said
	peers    sync.Map      // raft.ServerID to what that follower has said since this node leads; 0 if nothing
}

func (k *keyBudget) onPeer(id raft.ServerID, bytes uint64) {
	if said, _ := k.peers.Load(id); said != bytes {
		k.peers.Store(id, bytes)
	}
}

// check runs on the monitor's goroutine.
func (k *keyBudget) check(n *Node) {
	if n.o.OnKeyBytes == nil {
		return
	}
	bytes := n.o.KeyBytes
	if n.Leading() {
		for _, s := range n.members.all() {
			if said, known := k.peers.Load(s.ID); known {
				bytes = smallerKnown(bytes, said.(uint64))
			}
		}
		k.smallest.Store(bytes)
	} else {
		k.peers.Range(func(id, _ any) bool { // they may have grown by the time that this node leads again
			k.peers.Delete(id)
			return true
		})
	}
	n.o.OnKeyBytes(smallerKnown(bytes, k.smallest.Load()))
}

func smallerKnown(own, other uint64) uint64 {
	if other == 0 {
		return own
	}
	return min(own, other)
}
