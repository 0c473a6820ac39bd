package raftlog

import (
	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// wiring holds the components that raft is started with. Tests use it to remove a safeguard and prove that they would
// notice, through Options.rewire.
type wiring struct {
	transport transport.Options
	logs      raft.LogStore
	fsm       raft.BatchingFSM
}

func (n *Node) newWiring() *wiring {
	o := &n.o
	w := &wiring{logs: n.store, fsm: &fsm{node: n}}
	w.transport = transport.Options{
		Listener: o.Listener, Dial: o.Dial, Timeout: rpcTimeout, Logger: o.Logger,
		InFlight: max(o.Window.Most(), entriesInFlightMin) + announcementsInFlight,
		Self:     n.hello, Accept: n.accept, Recheck: n.recheck,
		Voters: n.members.voters, Member: n.members.hasAt, Addresses: n.peers.addressesOf, OnPeerGone: n.onPeerGone,
		LocalDurable: o.Log.Durable, WaitDurable: n.thread.WaitDurable, ParallelSync: !o.SerialSync,
		Write: n.thread.Write, ReadersWait: o.ReadersWait, CommitDelay: min(o.CommitTimeout, commitTimeoutDefault),
		IdleInterval: o.CommitTimeout, Committed: n.commitIndex, OnProgress: func() { n.proposers.progress(false) },
		Lease: n.leases.durationFor, OnLeaderHeartbeat: n.onLeaderContact, OnPeerClock: n.clockSkew.observe,
		NowMs:       n.clockSkew.nowMs,
		MayOvertake: n.mayOvertake,
		MayElect:    n.mayElect, MayCampaign: n.healing.mayCampaign, MayTakeOver: n.handover.mayTakeOver,
		SyncTerm:   n.stable.syncTerm,
		Shortage:   n.reportShortage,
		OnShortage: n.space.onShortage,
		Offer:      n.heartbeatOffer, OnOffer: n.space.onOffer,
		KeyBytes: o.KeyBytes, OnPeerKeyBytes: n.keyBudget.onPeer,
		LeaderKeyBytes: n.keyBudget.smallest.Load, OnLeaderKeyBytes: n.keyBudget.smallest.Store,
		Bulk: n.withIssuerKeys(n.withTierFiles(
			n.withUnusedGroups(n.withLeaderTasks(n.withCleared(n.refilling.withExcerpts(n.outgoing.serveFile)))))),
		Relayed: n.serveRelay,
		Entry:   n.contiguousEntry, IsApplied: func(index uint64) bool { return n.Applied() >= index },
		AppendData:      n.store.appendData,
		HasEntry:        func(index, term uint64) bool { return o.Recovery.end == logEnd{index, term} },
		OnInstallFailed: o.OfferFailed, NeedsFiles: n.needsFiles,
		OnAck: o.Slow.Acked,
	}
	if o.rewire != nil {
		o.rewire(n, w)
	}
	return w
}
