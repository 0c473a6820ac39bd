package raftlog

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// The version of the protocol between nodes. Nodes with the same major version can form a cluster; a minor version only
// adds things that older nodes can ignore. So a cluster is upgraded by restarting its nodes one at a time.
// TestUpgradeNodeByNode in cmd/ayder upgrades from the last release and downgrades again.

// The minor versions, by what each has added.
const (
	minorHTTPS   = 1 + iota // the HTTPS address in the hello
	minorTimes              // heartbeat timeout and lease in the hello
	minorMembers            // the clock, and what the node knows of the members, in the hello
	minorPieces             // steps of pipelines that read nothing, and states with pending rows
	minorStreams            // Durable Streams
	minorKafka              // producers' sequences, null values, and the Kafka address in the hello
	minorQueues             // queue groups and delayed messages
	minorEnd
)

const (
	protocolMajor   = 1
	protocolMinor   = minorEnd - 1
	protocolVersion = protocolMajor<<16 | protocolMinor
)

// ProtocolVersion is the version of the messages between nodes, as major.minor.
func ProtocolVersion() string { return fmt.Sprintf("%d.%d", protocolMajor, protocolMinor) }

// Feature is something in the log that older versions cannot apply.
type Feature int

// The features, each with the minor version that brought it.
const (
	FeaturePieces  Feature = minorPieces
	FeatureStreams Feature = minorStreams
	FeatureKafka   Feature = minorKafka
	FeatureQueues  Feature = minorQueues
)

// AllKnow tells whether f may be written: the last hello of every other member said that it knows it.
func (n *Node) AllKnow(f Feature) bool { return n.allKnow(int(f)) }

// allKnow tells whether the last hello of every other member had at least that minor version.
func (n *Node) allKnow(minor int) bool {
	return n.running() && !n.anyMember(func(s raft.Server) bool {
		said, ok := n.minors.Load(string(s.ID))
		return string(s.ID) != n.o.NodeID && (!ok || said.(int) < minor)
	})
}
