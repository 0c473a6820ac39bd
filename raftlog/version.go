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
	FeatureLetters Feature = transport.MinorRecovery
	FeatureControl Feature = transport.MinorRecovery
	FeatureMembers Feature = transport.MinorRecovery
	FeatureGroups  Feature = transport.MinorRecovery
	FeatureRunners Feature = transport.MinorRecovery
	FeatureWriters Feature = transport.MinorRecovery
	FeatureConfigs Feature = transport.MinorRecovery
	FeatureAtomic  Feature = transport.MinorRecovery
	FeatureErase   Feature = transport.MinorRecovery

	FeatureSubjects   Feature = transport.MinorRecovery
	FeatureIgnoreCase Feature = transport.MinorRecovery
	FeatureUnfinished Feature = transport.MinorRecovery
	FeatureCompaction Feature = transport.MinorRecovery

	FeaturePatterns Feature = transport.MinorLogins

	// FeaturePush is a push endpoint's origin and pass_headers. An older leader would ignore them.
	FeaturePush         Feature = transport.MinorReaders
	FeatureNovelSchemas Feature = transport.MinorReaders // JSON Schemas, and Avro beyond its specification
	FeatureConsumers    Feature = transport.MinorReaders
	FeatureSkips        Feature = transport.MinorReaders // an older leader would tick while a schedule's group is busy
	FeatureMoves        Feature = transport.MinorReaders
	FeatureTags         Feature = transport.MinorReaders // an older node would give the topic another id for Kafka

	FeatureHistory Feature = transport.MinorHistory // an older node would refuse the cursors that this one hands out

	FeatureCompressed Feature = transport.MinorLogins

	FeatureSessions Feature = transport.MinorHistory // an older node would find none in a checkpoint

	FeatureUnchangedHeaders Feature = transport.MinorHeaders // an older leader would push them with the prefix
	FeatureSignatureHeaders Feature = transport.MinorLogins  // an older leader would push its own beside them

	// FeatureJournals is journaled steps of pipelines, extended specifications and their updates.
	FeatureJournals Feature = transport.MinorJournals
	FeatureTiers    Feature = transport.MinorJournals // tier rules and manifests
)

// AllSupport reports whether f may be written: the last hello of every other member said that it knows it.
func (n *Node) AllSupport(f Feature) bool {
	return n.running() && !n.members.any(func(s raft.Server) bool {
		minor, _ := n.peers.minor(string(s.ID))
		return string(s.ID) != n.o.NodeID && minor < int(f)
	})
}

// AnyUnsupported reports whether the last hello of a member said that it does not know f. A silent one does not count.
func (n *Node) AnyUnsupported(f Feature) bool {
	return n.running() && n.members.any(func(s raft.Server) bool {
		minor, known := n.peers.minor(string(s.ID))
		return known && minor < int(f)
	})
}
