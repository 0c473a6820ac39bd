package raftlog

import (
	"fmt"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// ProtocolVersion is the version of the messages between nodes, as major.minor.
func ProtocolVersion() string {
	return fmt.Sprintf("%d.%d", transport.VersionMajor, transport.VersionMinor)
}

// Feature is something in the log that older versions cannot apply.
type Feature int

// The features, each with the minor version that brought it.
const (
	FeaturePieces  Feature = transport.MinorPieces
	FeatureStreams Feature = transport.MinorStreams
	FeatureKafka   Feature = transport.MinorKafka
	FeatureQueues  Feature = transport.MinorQueues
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
