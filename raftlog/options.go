package raftlog

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"time"

	"ayder/aof"
	"ayder/internal/budget"
	"ayder/internal/congestion"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// Peer is another node, or this one, as the configuration names it.
type Peer struct {
	ID       string
	RaftAddr string // host:port
	HTTPAddr string // host:port
	// HTTPSAddr is where clients go that speak TLS, host:port; empty: nowhere.
	HTTPSAddr string
	// These are the same for Kafka's clients, by listener. Only the node itself can tell them (peers_hello.go).
	KafkaAddr, KafkaTLSAddr, KafkaInternalAddr string
	// KafkaRack is the rack whose consumers it serves as a follower.
	KafkaRack string

	Priority int // the highest leads, if it can
}

// Options of a node. Times that are zero have defaults (limits.go).
type Options struct {
	Log      *aof.Log
	Dir      string // where raft.state is
	FS       aof.FS // nil: the operating system's
	NodeID   string
	Peers    []Peer // every node that the configuration names, this one included
	Recovery *Recovery
	// Bootstrap makes this node found the cluster of Peers if it belongs to none yet.
	Bootstrap bool
	// FoundingBatch is called once Recovery has passed on the whole log that a cluster is founded on. What it returns
	// goes before the first configuration, so every leader has it. It may be nil, or return nil.
	FoundingBatch func() *record.Batch

	Listener net.Listener
	Dial     func(ctx context.Context, addr string) (net.Conn, error)

	Heartbeat, Election, Lease, CommitTimeout time.Duration
	PriorityHold                              time.Duration // how long a preferred node must be current before it leads
	Ring                                      bool          // see aof.ThreadOptions
	SerialSync                                bool          // sync on the leader before replication begins

	// Window says how many entries may be under way; see NewWindow. Nil means one.
	Window *congestion.Window

	// Apply receives committed frames in order, on one goroutine. It may block, and may keep only the payloads.
	Apply func([]Committed)
	// ReadersWait reports whether anybody here waits for what is committed next. If not, a follower may learn of it a
	// few milliseconds later, which costs less. Any goroutine calls it; it must not block. Nil: somebody always does.
	ReadersWait func() bool
	// Leading is called on one goroutine when leadership was won (everything committed before has been given to
	// Apply) or lost. Writes are admitted after it has returned from won.
	Leading func(won bool)
	// LeaderChanged is called when Leader has changed, when this node begins to admit writes, and before and after an
	// attempt to hand over. Any goroutine calls it, raft's too, so it must not block.
	LeaderChanged func()
	// HandingOver is called once Admit refuses for a transfer. Batches that are appended before it returns still count.
	HandingOver func()
	// Restart starts the program over after the log's files were replaced (install.go); it does not return unless it
	// fails. Nil: such an install is refused.
	Restart func() error
	// OfferFailed is called when a follower could not use this node's files, which may be damaged. Must not block. May
	// be nil.
	OfferFailed func()
	// UnusedGroups is this node's answer to UnusedElsewhere. Any goroutine calls it. Nil: it gives none.
	UnusedGroups func() []string
	// IssuerKeys is this node's answer to AskIssuerKeys. Any goroutine calls it. Nil: it gives none.
	IssuerKeys func() []byte

	// ReadTierFile is this node's answer to MajorityReadsTierFile. It may block for a few seconds. Nil: it declines.
	ReadTierFile func(path string) error
	// Cleared is this node's answer to ClearedElsewhere. Any goroutine calls it. Nil: it gives none.
	Cleared func([]StreamOffset)
	// HolesFrom is the index that created the oldest topic which is or was compacted, or else math.MaxUint64. Any
	// goroutine calls it. Nil: there is none.
	HolesFrom func() uint64
	// RunLeaderTask does, on the leader, what a node has given to AskLeader, and returns an index that covers it. It
	// may block. Nil: none is done for others.
	RunLeaderTask func(LeaderTask) (index uint64, err error)
	// Relayed serves, on the leader, what a follower has given to Relay. It may block. Nil: nothing is served.
	Relayed func(request []byte) ([]byte, error)
	// CheckpointAt makes a checkpoint at an index that is applied, for a refill. It may block. Nil: such a refill waits
	// for the program's own checkpoints.
	CheckpointAt func(index uint64)
	// Fatal is called when the node must not go on: its disk failed or hangs. Nil: panic.
	Fatal func(error)

	Memory budget.Budget
	// MemoryFull reports whether this node has no memory for more state, which its leader is told. It must not block.
	// May be nil.
	MemoryFull func() bool
	// KeyBytes is this node's memory for idempotency keys. OnKeyBytes is told the smallest of all members, again and
	// again. It must not block. May be nil.
	KeyBytes   uint64
	OnKeyBytes func(bytes uint64)

	// Version is what this node speaks; 0: NewestVersion. Release names this program to nodes that speak less.
	Version Version
	Release string
	// LoggedVersion returns the cluster's version as this node has applied it. RaiseVersion tells the leader, again and
	// again, what all members speak now. Neither may block. If they are nil, the version never rises.
	LoggedVersion func() Version
	RaiseVersion  func(Version)

	Logger *slog.Logger
	Slow   *slow.Log // learns how long the followers take; may be nil

	// ExtraTimeout is for tests. It is added to raft's timeouts while the node knows that leader, which is empty if it
	// knows none. Any goroutine calls it, raft's too, so it must not block. May be nil.
	ExtraTimeout func(leader string) time.Duration
	// ClockSkew is for tests: how far this node's wall clock is ahead of the process's. May be nil.
	ClockSkew func() time.Duration

	rewire func(*Node, *wiring)
}

// NewWindow returns one that admits at most so many entries.
func NewWindow(most int) *congestion.Window { return congestion.New(entriesInFlightMin, most) }

// setDefaults fills in what was left zero.
func (o *Options) setDefaults() {
	if o.Window == nil {
		o.Window = NewWindow(1)
	}
	o.Version = cmp.Or(o.Version, NewestVersion)
	if o.LoggedVersion == nil {
		o.LoggedVersion, o.RaiseVersion = func() Version { return OldestVersion }, func(Version) {}
	}
	for _, d := range []struct {
		p *time.Duration
		v time.Duration
	}{
		{&o.Heartbeat, heartbeatDefault},
		{&o.Election, electionDefault},
		{&o.Lease, leaseDefault},
		{&o.CommitTimeout, commitTimeoutDefault},
		{&o.PriorityHold, priorityHoldDefault},
	} {
		if *d.p == 0 {
			*d.p = d.v
		}
	}
	if o.FS == nil {
		o.FS = aof.OS()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Leading == nil {
		o.Leading = func(bool) {}
	}
	if o.LeaderChanged == nil {
		o.LeaderChanged = func() {}
	}
	if o.HandingOver == nil {
		o.HandingOver = func() {}
	}
	if o.Recovery == nil {
		o.Recovery = NewRecovery(0, func(record.Frame) error { return nil })
	}
	o.Peers = slices.Clone(o.Peers)
}

// DefaultOptions are what the zero Options stand for.
func DefaultOptions() (o Options) {
	o.setDefaults()
	return o
}
