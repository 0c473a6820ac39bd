package transport

import (
	"context"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// Options configure a Transport. All functions are called on goroutines of the transport or of raft.
type Options struct {
	Listener net.Listener // plain, or crypto/tls's
	Dial     func(ctx context.Context, addr string) (net.Conn, error)
	// Self is what this node says of itself now. Its NodeID never changes.
	Self func() Hello
	// Accept refuses a peer; nil accepts all. Concurrent calls happen. May block for a while (a handshake's deadline).
	Accept func(peer Hello) error
	// Recheck refuses a request of or to a peer that Accept took: since then, this node may have joined another
	// cluster, or the cluster's version may have risen. entries: the peer brings some. Must not block. Nil: never.
	Recheck func(peer *Hello, entries bool) error
	// LocalDurable is the index up to which this node's disk holds the log. Must not block.
	LocalDurable func() uint64
	// WaitDurable waits until this node's disk holds index; false: it never will. It must end when the log is closed.
	WaitDurable  func(index uint64) bool
	ParallelSync bool // R2
	// Write is called after each request with entries, and begins the write of those that raft has stored. With wait,
	// it may make that write itself, and blocks as long as the disk does. May be nil.
	Write func(wait bool)
	// Voters of the latest configuration, this node included if it is one. Called often: cheap, and must not block. It
	// is not called before a peer has answered this node's first AppendEntries, except by the methods of Matches.
	Voters func() []raft.ServerID
	// OnAck is told how long another voter took to acknowledge entries, before anything is committed on that. Must not
	// block. May be nil.
	OnAck func(id string, tookNs int64)
	// MayElect refuses a vote for a candidate whose log ends there, MayCampaign this node's own candidacy. Must not
	// block. Nil: raft alone decides.
	MayElect    func(candidate string, lastIndex, lastTerm uint64) error
	MayCampaign func() error
	// SyncTerm makes this node's term durable before it asks for a vote. Voters repeat a vote without comparing logs,
	// so a node must not stand in the same term again after a crash has shortened its log. May be nil.
	SyncTerm func() error
	// MayTakeOver refuses an order to stand for election that a node has given. Must not block. Nil: like MayCampaign.
	MayTakeOver func(id string) error
	// Lease is for how long a lease may count on what a voter, this node included, agreed to. Must not block. Nil: not
	// at all.
	Lease func(id raft.ServerID) time.Duration
	// Member reports whether the latest configuration has a node at an address, with a vote or without. Must not block.
	// Nil: what cannot be sent to a node is not sent again.
	Member func(id raft.ServerID, addr raft.ServerAddress) bool
	// Addresses are where a node may be besides the address that the configuration has for it, host:port, likeliest
	// first; empty ones are passed over. Must not block. Nil: nobody knows better.
	Addresses func(id raft.ServerID) []string
	// MayOvertake reports whether a heartbeat may be handled while raft's goroutine is inside a leader's request. Must
	// not block. Nil: the handler takes all heartbeats, whatever that goroutine does.
	MayOvertake func(from raft.ServerID, term uint64) bool
	// OnLeaderHeartbeat is told at every heartbeat what the node that leads has said of itself. Must not block. May be
	// nil.
	OnLeaderHeartbeat func(h *Hello)
	// OnPeerClock is told what a peer's clock has shown, in Unix milliseconds, and when this node asked for that: zero
	// for the hello of a peer that has dialed. Must not block. May be nil.
	OnPeerClock func(id raft.ServerID, ms uint64, asked time.Time)
	// NowMs is what this node's clock shows, in Unix milliseconds. Nil: the process's clock.
	NowMs func() uint64
	// Shortage goes with answers to heartbeats, to the leader's OnShortage. Offer goes with heartbeats, to the
	// followers' OnOffer: the size of the leader's files, what compression saves of it, and an index that is committed,
	// even if nothing has been in this term. None may block; each may be nil.
	Shortage   func() uint64
	OnShortage func(id raft.ServerID, level uint64)
	Offer      func() (bytes, saved int64, index uint64)
	OnOffer    func(bytes, saved int64, index uint64)
	// KeyBytes is this node's memory for idempotency keys. It goes with answers to heartbeats, after Shortage, to the
	// leader's OnPeerKeyBytes. LeaderKeyBytes goes with heartbeats, after Offer, to the followers' OnLeaderKeyBytes.
	// The same rules hold as for those.
	KeyBytes         uint64
	OnPeerKeyBytes   func(id raft.ServerID, bytes uint64)
	LeaderKeyBytes   func() uint64
	OnLeaderKeyBytes func(bytes uint64)
	// Committed is the commit index that others may be told. Must not block. Nil: heartbeats do not tell it.
	Committed func() uint64
	// ReadersWait reports whether anybody on this node waits for commits. Must not block. Nil: always.
	ReadersWait func() bool
	// CommitDelay is how long the news of a commit may wait, if nobody on the follower does.
	CommitDelay time.Duration
	// IdleInterval is raft's CommitTimeout. Without new entries, it gives a pipeline a request in one to two of these.
	IdleInterval time.Duration
	// AppendData appends the data of an entry that raft has passed without any. If l has no term, it sets that and the
	// type. It is called again for a repeated request, and may block for the disk. Nil: requests are sent as they are.
	AppendData func(b []byte, l *raft.Log) ([]byte, error)
	// Entry reads an entry of this node's log, as raft.LogStore does, if it has all that follow. Nil: a peer that raft
	// offers a snapshot is always sent it.
	Entry func(index uint64, l *raft.Log) error
	// NeedsFiles reports that a peer's log must not be continued after index last. Raft is then told that it is empty.
	// After an error, the request is tried again. Must not block. Nil: never.
	NeedsFiles func(id raft.ServerID, last uint64) (bool, error)
	// IsApplied reports whether index is applied here: a snapshot up to there is accepted but not installed. Nil:
	// never.
	IsApplied func(index uint64) bool
	// HasEntry vouches for a committed entry of this log that raft may be unable to read. Must not block. May be nil.
	HasEntry func(index, term uint64) bool
	// OnInstallFailed is told that a peer has answered a snapshot with an error. Must not block. May be nil.
	OnInstallFailed func()
	// OnPeerGone is told, once per connection, that one broke on which a node had sent AppendEntries. It may block
	// until the node is stopped. closed: the peer's machine said so, as it does when a process ends. May be nil.
	OnPeerGone func(id raft.ServerID, closed bool)
	// OnProgress is told that Safe or IndexOnAllVoters may have grown. Must not block. May be nil.
	OnProgress func()
	// Relayed serves what another node has given to Relay. It may block. Nil: nothing is served.
	Relayed func(peer Hello, request []byte) ([]byte, error)
	// Bulk opens what another node pulls, at an offset; size is that of the whole. Nil: nothing is served.
	Bulk     func(peer Hello, name string, offset int64) (r io.ReadCloser, size int64, err error)
	Timeout  time.Duration // of a call, and of each chunk of a transfer; 0: rpcTimeoutDefault
	InFlight int           // requests under way to a near follower; 0: inFlightDefault, 1: no pipelines
	Logger   *slog.Logger  // nil: silent
}

func (o *Options) complete() {
	if o.Timeout == 0 {
		o.Timeout = rpcTimeoutDefault
	}
	if o.InFlight == 0 {
		o.InFlight = inFlightDefault
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}
