package raftlog

import "time"

// A node that starts without a log is filling until it has once caught up. What it has meanwhile may be any small part
// of the cluster's past, even one from before it was a member, so it must deny nothing. A restart does not end that,
// which is why raft.state has it.

// beginFilling runs before raft stores anything.
func (n *Node) beginFilling() error {
	filling := n.stable.get().Filling
	n.startedFilling = filling || n.o.Recovery.Applied() == 0
	if filling || !n.startedFilling {
		return nil
	}
	return n.stable.change(func(s *state) { s.Filling = true })
}

// endFilling waits until the node has caught up, and writes that down.
func (n *Node) endFilling() {
	if !n.startedFilling {
		return
	}
	for !n.Status().CaughtUp {
		select {
		case <-n.stop:
			return
		case <-n.justCaughtUp:
		case <-time.After(monitorEvery):
		}
	}
	_ = n.stable.change(func(s *state) { s.Filling = false }) // a failure ends the node
}
