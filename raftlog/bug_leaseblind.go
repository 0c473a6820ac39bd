//go:build leaseblind

package raftlog

import (
	"time"

	"github.com/hashicorp/raft"
)

// A deliberate bug that tools/histcheck must find: leases use this node's settings and ignore what the others report.
func init() {
	defaultRewire = func(n *Node, w *wiring) {
		w.transport.Lease = func(raft.ServerID) time.Duration { return n.o.Lease }
	}
}
