package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/raftlog/internal/transport"
)

// Node is a member of a cluster: hashicorp/raft over our log and our transport.
//
// The leader replicates an entry before its own sync completes (Raft dissertation, 10.2.1): StoreLogs returns once the
// entries are placed, so raft may count a copy that is not durable yet. Four gates correct this:
//
//	R1  a node answers an AppendEntries with success only when its own disk holds the last entry (internal/transport)
//	R2  the commit index that a leader sends is at most Safe() (internal/transport)
//	R3  nothing is applied, acknowledged or shown beyond Safe() (fsm.go)
//	R4  no-op, barrier and configuration entries are synced before StoreLogs returns (store.go)
//
// Safe() is the larger of this disk's durable index and the median of what the voters' disks are known to hold in this
// term: an entry that raft has committed and that is not beyond Safe is on a majority of disks.
//
// Known defects of hashicorp/raft 1.8.0, and our workarounds: its pipeline can deadlock after a rejected AppendEntries
// (#612; our transport has its own pipeline); a failed StoreLogs causes endless elections (#614; ours exits the
// process); a transfer to an unresponsive peer can block forever (#696; we transfer only to a peer that has just
// responded); its heartbeat handler changes the term behind its main goroutine's back (transport/dispatch.go).
type Node struct {
	o         Options
	raft      *raft.Raft
	transport *transport.Transport
	thread    *aof.Thread
	store     *store
	stable    *stable
	proposals *proposals
	proposers proposerList

	peers      *knownPeers
	members    membership
	leadership leadership
	handover   handover
	leaders    leaderHistory
	age        age
	identity   *identity
	healing    *healing
	refilling  refilling
	leases     *leases
	clockSkew  clockSkew
	timeouts   *timeouts
	space      space
	keyBudget  keyBudget
	incoming   *incoming
	outgoing   *outgoing

	applied  atomic.Uint64
	caughtUp atomic.Bool
	ticks    atomic.Int64 // of the monitor
	diskHung atomic.Int64 // see DiskHung

	startedFilling bool          // see filling.go
	justCaughtUp   chan struct{} // closed when caughtUp is set

	started  chan struct{} // closed when raft and transport are set: some callbacks come earlier
	stopping atomic.Bool   // stop is closed, or is being
	stop     chan struct{}
	failed   atomic.Bool
	tasks    sync.WaitGroup
}

// Start brings a node up. The log must be open, with o.Recovery as its replay; Start appends through a thread of
// its own from now on.
func Start(o Options) (*Node, error) {
	n := newNode(o)
	if err := n.prepare(); err != nil {
		return nil, errors.Join(err, n.undoStart())
	}
	if err := n.startRaft(); err != nil {
		return nil, errors.Join(err, n.undoStart())
	}
	close(n.started)
	n.transport.Matches().NoteLocal() // what was missed
	n.tasks.Go(n.leadership.run)
	n.tasks.Go(n.monitor)
	n.tasks.Go(n.leadership.sendHeartbeats)
	n.tasks.Go(n.refilling.run)
	n.tasks.Go(n.exchangeHellos)
	n.tasks.Go(n.askForClocks)
	n.tasks.Go(n.endFilling)
	return n, nil
}

// newNode makes the parts that need neither the disk nor the network.
func newNode(o Options) *Node {
	o.setDefaults()
	n := &Node{
		o: o, proposals: newProposals(o.Window), peers: newKnownPeers(o.NodeID, o.Peers),
		started: make(chan struct{}), stop: make(chan struct{}), justCaughtUp: make(chan struct{}),
	}
	n.age.started = time.Now()
	n.members = membership{node: n, changeLock: make(chan struct{}, 1)}
	n.leadership = leadership{node: n, notify: make(chan bool, 64), resumed: make(chan struct{}, 1)}
	n.handover = handover{node: n}
	n.refilling.node = n
	n.clockSkew = clockSkew{
		self: raft.ServerID(o.NodeID), voters: n.members.voters, logger: o.Logger, added: o.ClockSkew,
		doubts: make(chan struct{}, 1),
	}
	return n
}

// running reports whether raft has been started. Its own goroutines, the transport's and the log's begin before Start
// has them all.
func (n *Node) running() bool {
	select {
	case <-n.started:
		return true
	default:
		return false
	}
}

// sleep waits; false: the node stops.
func (n *Node) sleep(d time.Duration) bool {
	select {
	case <-n.stop:
		return false
	case <-time.After(d):
		return true
	}
}

// prepare opens what raft stands on.
func (n *Node) prepare() error {
	o := &n.o
	var fresh bool
	var err error
	if n.stable, fresh, err = openStable(o.FS, o.Dir, o.NodeID); err != nil {
		return err
	}
	n.thread = o.Log.NewThread(aof.ThreadOptions{
		OnDurable: n.onDurable, OnCapacity: n.proposers.wakeRefused, OnFail: n.fatal, Ring: o.Ring,
	})
	o.Window.SetDisk(o.Log.Window())
	n.store = &store{
		log: o.Log, thread: n.thread, proposals: n.proposals,
		cache:  newEntryCache(cacheEntries, o.Memory.Share(cacheBytes)),
		serial: o.SerialSync, fatal: n.fatal, prepare: n.beforeStoring, mayTruncate: n.mayTruncate,
		beyondRepair: n.refilling.stuck.Load, onlySent: n.onlySent,
	}
	n.store.backlog.bytesMax = int64(o.Memory.Share(backlogBytesMax))
	n.makeParts()
	if index := n.stable.get().Contradicted; index != 0 {
		return contradictionError(index)
	}
	if n.stable.get().Founding {
		o.Recovery.configs = nil // this cluster has committed none yet: they are of an attempt that a crash ended
	}
	for _, c := range o.Recovery.configs {
		if err := n.stable.saveConfiguration(c.index, c.configuration); err != nil {
			return err
		}
	}
	b := bootstrapper{o: o, stable: n.stable, store: n.store, thread: n.thread, hello: n.hello}
	if err := b.bootstrap(fresh); err != nil {
		return err
	}
	n.identity.load() // a cluster may have been founded
	if err := n.beginFilling(); err != nil {
		return err
	}
	n.stable.mayVote, n.stable.fatal = n.mayVote, n.fatal
	return n.leases.awaitOldLeases(fresh)
}

// makeParts needs the state to be open. Raft and the transport come later, so parts reach them through functions.
func (n *Node) makeParts() {
	o := &n.o
	n.leases = &leases{o: o, stable: n.stable}
	n.timeouts = &timeouts{o: o, stable: n.stable, rank: n.peers.rank}
	n.healing = &healing{o: o, stable: n.stable, failed: n.failed.Load}
	n.healing.led = func() bool { _, known := n.Leader(); return known }
	n.identity = &identity{
		o: o, stable: n.stable, isMember: n.members.has,
		elsewhere: func(h *transport.Hello) bool {
			return n.running() && n.transport.ConnectedFromOtherAddress(h, o.Heartbeat)
		},
		peers: func() []transport.PeerStatus { return n.transport.Peers() },
	}
	n.identity.load()
	n.outgoing = &outgoing{o: o, space: &n.space, followers: make(map[string]followerProgress)}
	n.incoming = &incoming{
		o: o, stop: n.stop, lastHeartbeat: func() time.Time { return n.raft.LastContact() },
		pull: func(ctx context.Context, from Peer, name string, offset int64) (io.ReadCloser, int64, error) {
			return n.transport.Pull(ctx, raft.ServerID(from.ID), from.RaftAddr, name, offset)
		},
	}
}

// beforeStoring is called on raft's goroutine before entries are placed.
func (n *Node) beforeStoring(last uint64) error {
	if n.transport != nil { // a founder stores its first entry without one
		n.transport.NoteStored(last)
	}
	n.space.storingTerm.Store(n.stable.get().Term)
	return errors.Join(n.stable.syncTerm(), n.identity.join(), n.incoming.cancel())
}

// mayTruncate refuses to cut what was committed. That cannot happen unless others have lost what they had confirmed;
// going on would lose it here, too. The refusal is remembered, because a restart would not know what was committed.
func (n *Node) mayTruncate(first uint64) error {
	if first > n.Applied() {
		return nil
	}
	return errors.Join(contradictionError(first), n.stable.change(func(s *state) { s.Contradicted = first }))
}

func contradictionError(index uint64) error {
	return fmt.Errorf("raftlog: the leader's log contradicts this node's at committed index %d: another node's "+
		"directory was rolled back, for example to a machine snapshot. This node may hold the only copy of the "+
		"newest messages: save its directory. To continue without them, remove the node from the cluster, empty the "+
		"directory and add it again", index)
}

// startRaft starts raft after what was applied.
func (n *Node) startRaft() error {
	o, w := &n.o, n.newWiring()
	n.transport = transport.New(w.transport)
	n.applied.Store(o.Recovery.Applied())
	o.Recovery.held = nil                            // raft delivers them
	if _, err := (snapshots{n}).List(); err != nil { // raft would not pass on the cause
		return err
	}
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(o.NodeID)
	n.timeouts.set(c, 0)
	c.CommitTimeout = o.CommitTimeout
	c.MaxAppendEntries = transport.EntriesPerMessageMax
	c.BatchApplyCh = true
	c.SnapshotInterval, c.SnapshotThreshold = 1<<40, 1<<60 // checkpoints are the program's
	c.TrailingLogs = 1 << 60
	c.NoSnapshotRestoreOnStart = true
	c.ShutdownOnRemove = false // a leader that was removed can be added again
	c.NoLegacyTelemetry = true
	c.NotifyCh = n.leadership.notify
	c.Logger = newHclog(o.Logger)
	return n.newRaft(c, w)
}

// newRaft makes raft. It panics where it cannot read an entry; that is an error like any other.
func (n *Node) newRaft(c *raft.Config, w *wiring) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("raftlog: cannot start raft: %v", p)
		}
	}()
	if n.raft, err = raft.NewRaft(c, w.fsm, w.logs, n.stable, snapshots{n}, n.transport); err != nil {
		return fmt.Errorf("raftlog: %w", err)
	}
	n.timeouts.attach(n.raft)
	n.members.latest = liveMembers(n.raft)
	n.raft.RegisterObserver(raft.NewObserver(nil, false, n.observeLeader))
	n.o.LeaderChanged() // raft runs already
	return nil
}

// contiguousEntry is an entry of the log after which none is missing: segments are rewritten where much is dead, so
// there are gaps. Damage of which no copy was found is one, too.
func (n *Node) contiguousEntry(index uint64, l *raft.Log) error {
	if index < n.o.Log.FirstIndex() || (n.refilling.stuck.Load() && index < n.o.Log.DamagedUpTo()) {
		return raft.ErrLogNotFound
	}
	return n.store.describe(index, l)
}

// onlySent implements store.onlySent. Only a follower compares entries, and raft applies none twice.
func (n *Node) onlySent(index uint64) bool {
	return index <= n.Applied() && n.running() && n.raft.State() == raft.Leader
}

// onLeaderContact is called when the node that leads is heard of.
func (n *Node) onLeaderContact(h *transport.Hello) {
	n.peers.update(h)
	n.identity.noteLeader()
	if !n.running() {
		return
	}
	if commit, _ := n.transport.LeaderCommit(); commit > 0 { // a leader that has committed nothing gives no measure
		n.age.mark(time.Now(), commit)
		n.age.reach(n.Applied())
	}
}

// commitIndex is what others may be told (gate R2).
func (n *Node) commitIndex() uint64 {
	if !n.running() {
		return 0
	}
	return min(n.raft.CommitIndex(), n.transport.Matches().Safe())
}

// onDurable is called by the log's thread whenever more is on the disk.
func (n *Node) onDurable(uint64) {
	if !n.running() {
		return
	}
	n.transport.Matches().NoteLocal()
	n.proposers.progress(true)
	n.proposers.wakeRefused() // the backlog has shrunk
}

// fatal ends what cannot go on.
func (n *Node) fatal(err error) {
	if n.failed.Swap(true) {
		return
	}
	n.o.Logger.Error("fatal error on this node", "error", err)
	n.leadership.accepting.Store(false)
	n.leadership.leading.Store(false)
	if n.o.Fatal == nil {
		panic("raftlog: " + err.Error())
	}
	n.o.Fatal(err)
}

// Applied is the index up to which committed frames were given to Apply.
func (n *Node) Applied() uint64 { return n.applied.Load() }

// Shutdown stops the node: leadership is not handed over (see Transfer), proposals end with ErrLeadershipLost, the
// log's thread writes what is queued, if the disk does that before ctx ends. The log stays open.
func (n *Node) Shutdown(ctx context.Context) error {
	n.leadership.stopAccepting()
	n.leadership.leading.Store(false)
	if n.stopping.Swap(true) {
		return nil // somebody else waits for the end
	}
	close(n.stop)
	done := make(chan error, 1)
	closed := n.transport.Close() // first: raft may be waiting for it
	go func() {
		stopped := n.raft.Shutdown()
		n.thread.Close() // raft may wait for space on a full disk
		done <- stopped.Error()
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = fmt.Errorf("raftlog: raft did not stop: %w", ctx.Err())
	}
	n.proposals.loseAll(ErrLeadershipLost)
	n.tasks.Wait()
	return errors.Join(err, closed)
}

// undoStart undoes a start that failed.
func (n *Node) undoStart() error {
	var err error
	if n.transport != nil {
		err = n.transport.Close()
	} else if n.o.Listener != nil {
		err = n.o.Listener.Close()
	}
	if n.thread != nil {
		n.thread.Close()
	}
	return err
}
