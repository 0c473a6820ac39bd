package broker

import (
	"ayder/broker/problem"
	"ayder/raftlog"
)

// The cluster's version (see raftlog.Version) is a field of the last log epoch. A single node logs its own, so that a
// cluster which is founded on its log refuses older nodes.

// ClusterVersion returns the version that this node has applied. Any goroutine may ask.
func (b *Broker) ClusterVersion() raftlog.Version {
	v := raftlog.OldestVersion
	if all := b.loggedEpochs().all; len(all) > 0 {
		v = max(v, all[len(all)-1].Version)
	}
	return min(v, b.options.Version) // it is higher if all nodes have gone back to this release
}

// RaiseVersion has the leader log the version that every member speaks, if that is higher. A later call replaces one
// whose entry still waits. Any goroutine may call it.
func (b *Broker) RaiseVersion(v raftlog.Version) {
	e := b.epoch.Load()
	if e == nil {
		return
	}
	e.raisedTo.Store(uint32(v))
	if v > b.ClusterVersion() {
		e.wanted.Store(true)
		b.wakeOwners()
	}
}

// Require refuses a write that needs a version which the cluster does not have yet. Any goroutine may ask.
func (b *Broker) Require(v raftlog.Version) error {
	if b.options.Cluster != nil && b.ClusterVersion() < v {
		return problem.NotUpgraded
	}
	return nil
}

// versionToLog is the cluster's version for the entry of e.
func (b *Broker) versionToLog(e *ownEpoch) raftlog.Version {
	if b.options.Cluster == nil {
		return b.options.Version
	}
	return max(b.ClusterVersion(), raftlog.Version(e.raisedTo.Load()))
}
