package raftlog

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// The version of the messages between nodes. Nodes of the same major version make a cluster; a minor version adds what
// the others need not understand. So a cluster goes from one release to the next by restarting its nodes one after the
// other. TestUpgradeNodeByNode in cmd/ayder does that with the last release, and goes back to it.

// The minor versions, by what each has added.
const (
	minorHTTPS   = 1 + iota // the HTTPS address in the hello
	minorTimes              // heartbeat timeout and lease in the hello
	minorMembers            // the clock, and what the node knows of the members, in the hello
	minorPieces             // steps of pipelines that read nothing, and states with pending rows
	minorEnd
)

const (
	protocolMajor   = 1
	protocolMinor   = minorEnd - 1
	protocolVersion = protocolMajor<<16 | protocolMinor
)

// ProtocolVersion is the version of the messages between nodes, as major.minor.
func ProtocolVersion() string { return fmt.Sprintf("%d.%d", protocolMajor, protocolMinor) }

// AllKnowPieces tells whether a pipeline may write the rows of a window in several steps.
func (n *Node) AllKnowPieces() bool { return n.allKnow(minorPieces) }

// allKnow tells whether the last hello of every other member had at least that minor version.
func (n *Node) allKnow(minor int) bool {
	return n.running() && !n.anyMember(func(s raft.Server) bool {
		said, ok := n.minors.Load(string(s.ID))
		return string(s.ID) != n.o.NodeID && (!ok || said.(int) < minor)
	})
}
