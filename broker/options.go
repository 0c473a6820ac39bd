package broker

import (
	"context"
	"log/slog"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/clock"
	"ayder/internal/congestion"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/netpoll"
	"ayder/raftlog"
)

// Options are a broker's dependencies and settings. All fields are required unless stated otherwise.
type Options struct {
	Engine     *engine.Engine // its shards belong to the first loops, one each
	Loops      int            // 0: as many as there are shards
	Recovered  uint64         // index of the checkpoint that Engine was restored from; 0: none
	RestoredTo *Fork          // where a restore or a repair's cut has once left the log; may be nil
	Logger     *slog.Logger
	Clock      clock.Clock // nil: the machine's
	Slow       *slow.Log   // nil: one that nobody runs

	OpenLog   func(l *netpoll.Loop, wake func()) (Log, error) // called once on every loop that owns a shard
	NewReader func() Reader
	Remote    Remote       // nil: evicted messages are unavailable
	LogErr    func() error // why the log has stopped; may be nil
	Prepared  func() bool  // whether the log has had space for writes since the start; nil: always
	NoInodes  func() bool  // whether a shortage is one of inodes; it must not block, and may be nil
	// ReadCost is aof.Log.ReadCost. If it is nil, no page counts as a short read.
	ReadCost func(s record.Stream, offset, end, limit uint64) int64
	// Shortage says what may still be written while Admit returns aof.ErrNoSpace. It must not block. If it is nil,
	// nothing may.
	Shortage        func() aof.Shortage
	ShortBatchBytes int // the size of batches during a shortage
	FrameBytesMax   int // the largest frame that the log takes

	Memory        budget.Budget
	MemoryFull    func() bool  // see MayGrow; may be nil
	PipelineBytes int64        // what the states of all pipelines may take together; 0: no limit
	QueryBytes    func() int64 // what running queries may take together; it must not block, and may be nil
	UploadBytes   int64        // what the large requests of writers may hold together; 0: no limit
	RunnersFit    int          // how many runners there is memory for; 0: engine.RunnersMax
	// FullForMessages says that even plain messages do not fit the memory. Every produce asks. It may be nil.
	FullForMessages func() bool
	// IndexBytes returns what the partitions' sparse indexes may take together. It must not block. Nil means no limit.
	IndexBytes func() int64
	// ExplainMemory returns the message of problem.MemoryFull. The loops call it, so it must not block. It may be nil.
	ExplainMemory func() string

	CompressBatches bool // see Broker.Compresses

	TagTopics bool // new topics get an engine.Topic.Tag

	Cluster    Cluster // nil: a single node
	WriteDisks int     // that a write waits for by default; 0: a majority of the voters
	// Version is what this node speaks; 0: raftlog.NewestVersion.
	Version raftlog.Version
	// ClockCorrection is added to the clock. It is called often. May be nil.
	ClockCorrection func() time.Duration
	ClockNotes      ClockNotes              // of the last run; may be empty
	KeepClockNotes  func(*ClockNotes) error // makes them durable for the next run; may be nil

	QueryWorkers int    // queries that run at a time; 0: QueryWorkersFor all processors
	Cores        int    // that queries may use while nothing else wants them; 0: each uses one
	Background   func() // makes the calling thread one that interrupts no other; may be nil

	Window          *congestion.Window // of the log's commits; it limits each loop's batches, and the rounds
	CommitTimeoutNs int64              // how long a request waits for a commit unless it says otherwise
	BusyPollNs      int64              // how long a loop may poll for a commit before it sleeps; 0: never
	RetentionNs     int64              // between retention checks; 0: two seconds

	GroupRetention time.Duration // how long the offsets of an unused group are kept; 0: forever
	// UnusedElsewhere filters groups to those in the UnusedGroups of every other member. It is needed only in a cluster
	// where groups expire.
	UnusedElsewhere func(ctx context.Context, groups []string) ([]string, error)

	Creators *auth.Holder       // the tokens by which pipelines and runners are judged; nil: all of those run
	Runners  map[string]RunFunc // by the kind of definition; may be nil
	Needs    engine.Needs       // what runners have yet to read; may be nil

	OnApplied func() // is called on a loop that has applied a frame; may be nil

	// CheckHome refuses a name that this cluster does not serve. It must not block. Nil means that it serves all.
	CheckHome func(kind string, name []byte) error

	AutoCreate        bool // a write to a topic that does not exist creates it
	DefaultPartitions uint32
	DefaultMode       engine.Mode
}

// QueryWorkersFor returns a suitable Options.QueryWorkers for the given number of cores.
func QueryWorkersFor(cores int) int { return max(1, cores/2) }

// Log is one loop's access to the log. All methods are called on that loop's thread, and none blocks. A replicated log
// also implements Replicated.
type Log interface {
	// Admit reports whether a batch may be opened now: nil, aof.ErrNoSpace, aof.ErrBusy (wake follows), ErrNotLeader,
	// or why the log has stopped.
	Admit() error
	// Append takes ownership of the batch. Its Done is called later on the same loop, once, in log order: with nil when
	// the batch is durable (in a cluster, committed), with an error that wraps raftlog.ErrLeadershipLost, or with the
	// error that stopped the log. A batch must reach the log in the term in which it was admitted, or not at all.
	Append(b *record.Batch)
	// Deliver calls the Done of batches that other loops' commits made durable.
	Deliver()

	// PrepareAppend takes a batch like Append, but as a part of a frame that several loops share. The loop appends
	// nothing until that frame was appended or cancelled.
	PrepareAppend(b *record.Batch)
	// AppendPrepared makes one frame of the parts, which are of different loops, and keeps the slice. This loop has
	// been admitted, and has reserved the space for all of them.
	AppendPrepared(parts []*record.Batch)
	// CancelPrepared fails the parts instead. It is only for a term that has ended, or a log that has stopped.
	CancelPrepared(parts []*record.Batch)
}

// Shared is a Log whose space and writes the loops share directly, with no goroutine between them and the disk.
type Shared interface {
	// ReserveSpace reserves space for the admitted batch to grow to the given size, until Append or Release. If it
	// returns false, wake is called later.
	ReserveSpace(bytes int) bool
	Release()
	// Flush ends a turn: the loop appends no more for now, and the next write need not wait for it.
	Flush()
	// Writing reports that this loop is performing a write, possibly for other loops, and must not exit.
	Writing() bool
}

// Replicated is implemented by a Log whose batches go to several nodes. Its methods are called on the log's loop, and
// never block.
type Replicated interface {
	// CommitIndex is at or beyond every write that this node, as the leader, knows to be committed.
	CommitIndex() uint64
	// IndexOnAllVoters is the highest index that is on the disks of all voters.
	IndexOnAllVoters() uint64
	// ReplicaCount returns how many voters have index on their disks; for index 0, the number of voters.
	ReplicaCount(index uint64) int
	// WakeWhenOnAllVoters asks for this loop to be woken once every voter has index. A later call replaces an earlier
	// one.
	WakeWhenOnAllVoters(index uint64)
	// DurableIndex is the highest index that is on this node's disk. A majority of others may be ahead of it.
	DurableIndex() uint64
	// WakeWhenDurable is like WakeWhenOnAllVoters, for this node's disk.
	WakeWhenDurable(index uint64)
	// Held reports that the last batch waits to share an entry with other loops'. The next had better keep filling.
	Held() bool
}

// Cluster is the group of nodes that this one belongs to: a raftlog.Node, whose documentation is the contract.
// Any goroutine may call it. The methods with a context block.
type Cluster interface {
	Status() *raftlog.Status
	// Leading: this node leads, and BeginTerm has returned.
	Leading() bool
	// Leased: besides, no other node can have become leader by now.
	Leased() bool
	// Age is how long ago this node last had all that was committed, or else how long ago it started.
	Age() (_ time.Duration, known bool)
	// ReadBarrier returns nil when this node is known to have been the leader after the call began, and ApplyCommitted
	// has returned for everything that was committed by then.
	ReadBarrier(ctx context.Context) error

	Add(ctx context.Context, p raftlog.Peer) error
	Promote(ctx context.Context, id string) error
	Remove(ctx context.Context, id string) error
	Transfer(ctx context.Context, id string) error
}

// Frontend is one protocol's side of one loop. It is notified, on that loop, when its waiting readers need to be
// rechecked.
type Frontend interface {
	// TermEnded: this node no longer leads.
	TermEnded()
	// Removed: this node is no longer in the cluster, and will see no more messages.
	Removed()
}
