package raftlog

import (
	"fmt"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// Version is a minor version of the protocol between nodes, which includes the kinds of entries that a node can apply.
//
// A cluster has one version, which is in its log. The leader raises it once every member has said that it speaks a
// higher one, and from then on refuses those that speak less. So an entry may be written as soon as the cluster
// has its version, whichever members are down.
type Version uint16

const (
	// OldestVersion is that of the last release, and of a log that names none.
	OldestVersion Version = transport.OldestMinor
	// NewestVersion is this program's.
	NewestVersion Version = transport.VersionMinor

	// VersionGaps has the command that gives messages up.
	VersionGaps Version = 14
	// VersionArchives has leaders that ask before they erase a tiered topic's archive.
	VersionArchives Version = 14
	// VersionIncrements has idempotency keys in the records of the key-value store.
	VersionIncrements Version = 14
	// VersionDeadlines has journals with notes, and the saved states of joins with deadlines and of guarded sessions.
	VersionDeadlines Version = 14
	// VersionCompactedInputs has pipelines that read compacted topics, and cleaners that keep tombstones for them.
	VersionCompactedInputs Version = 14
	// VersionDeletesEverywhere has cleaners that obey record.FlagEverywhere. Earlier ones would keep other messages.
	VersionDeletesEverywhere Version = 14
	// VersionDispatch has queue groups that dispatch by priority or fairly, and that defer messages.
	VersionDispatch Version = 14
	// VersionSmallSections has idempotency keys that cover several sections.
	VersionSmallSections Version = 14
)

// String returns major.minor.
func (v Version) String() string { return fmt.Sprintf("%d.%d", transport.VersionMajor, uint16(v)) }

// checkVersion refuses a node that could not apply the log. Only the leader goes by the cluster's version: another node
// may have applied one that has fallen since, and must take the entry that says so.
func (n *Node) checkVersion(peer *transport.Hello) error {
	if v := n.o.LoggedVersion(); v > OldestVersion && (!n.running() || n.raft.State() == raft.Leader) {
		return peer.Require(uint32(v), n.o.Release)
	}
	return peer.Require(transport.OldestMinor, transport.OldestRelease)
}

// raiseVersion has the leader log the version that all members speak. One that it has not heard from holds that up.
func (n *Node) raiseVersion() {
	if !n.Leading() {
		return
	}
	lowest := n.o.Version
	for _, s := range n.members.all() {
		if string(s.ID) != n.o.NodeID {
			lowest = min(lowest, n.peers.version(string(s.ID)))
		}
	}
	n.o.RaiseVersion(lowest)
}
