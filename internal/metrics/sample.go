package metrics

import (
	"time"

	"ayder/internal/health"
	"ayder/internal/slow"
	"ayder/internal/timing"
)

// Build identifies the running program. It never changes.
type Build struct {
	Version  string // of the program
	Revision string // commit
	Ring     string // uring.Implementation()
}

// Sample is the server's state at the time of a scrape, as plain data. It must not be modified until Render returns.
// Omitted values are reported as zero, or not at all if they have labels.
//
// It is a struct rather than a list of series, so that each value is documented here and all metric names are in one
// place.
type Sample struct {
	Routes []string // names by route number; those of Counters and Timing

	// Totals per loop, read while the loops go on.
	Counters []*Counters
	Commits  []*CommitStats
	Kafka    []*KafkaStats // none without a Kafka listener

	Slow [slow.CauseCount]uint64 // requests, by cause

	// Copies made on the loops.
	Timing     *timing.Snapshot // merged over the loops
	Queues     []Queue
	Partitions []Partition // in any order; more than PartitionsMax are not shown and need not be given
	GroupLags  []GroupLag  // in any order; more than GroupLagsMax are not shown and need not be given
	Topics     int
	Keys       int64 // of the key-value store, that live

	CommitSpacingNs int64 // the largest of any loop

	RocketBytes int64 // memory that the messages of rocket topics take

	MemoryBudget int64 // bytes; 0: unknown
	MemoryFull   bool  // writes that need more are refused

	MemoryStored, MemoryStoredMax int64 // what MemoryFull judges by

	MemoryHeld map[string]int64 // estimated bytes by kind

	Sessions, SessionsEvicted int64 // of clients

	JobBytes, JobBytesMax int64 // memory that the jobs of queue groups count for, and its limit

	Idempotency Idempotency

	// GroupLagsTotal is how many of them there are, if that is more than GroupLags holds.
	GroupLagsTotal int

	// GroupLosses has the most urgent first; more than GroupsMax are not shown.
	GroupLosses []GroupLoss

	// GroupMembers counts the members of either protocol by group, for at most GroupsMax groups.
	GroupMembers map[string]int

	// PartitionsTotal is how many partitions there are, if that is more than Partitions holds.
	PartitionsTotal int

	Network        Network
	Log            Log
	Cleaner        Cleaner
	Push           *Push      // may be nil
	Backup         *Backup    // likewise
	Tiering        *Tiering   // likewise
	TierReads      *TierReads // nil for a tenant, and without tiering
	Queries        Queries
	ResponseMemory ResponseMemory

	Pipelines []Pipeline // those that are shown

	PipelineMemory, PipelineMemoryLimit int64
	Runners                             []Runner // likewise; only the leader has any
	Links                               []Link   // likewise
	Edges                               []Edge   // likewise

	EdgesByState map[string]int // with those that are not shown

	QueueGroups        []QueueGroup // those that are shown
	QueueGroupsOmitted int
	QueueTotals        *QueueTotals // with those that are not shown; nil: unknown

	Problems     *health.List // nil: unknown
	Certificates []Certificate
	Routing      *Routing // nil without routes

	Backend       string // netpoll.Server.Backend()
	BackendReason string // netpoll.Server.Reason()
	Loops, Shards int    // event loops, and how many of them own a shard
	Ready         bool   // what GET /ready says
}

func (s *Sample) partitions() int { return max(s.PartitionsTotal, len(s.Partitions)) }

// Network is the sum over all loops of what netpoll counts.
type Network struct {
	Conns         uint64 // open now
	ConnsMax      uint64
	ConnsAccepted uint64
	ConnsRefused  uint64 // over the limit
	BytesReceived uint64
	BytesSent     uint64
}

// Log is the state of the write-ahead log.
type Log struct {
	LastIndex     uint64 // last frame handed to the log
	DurableIndex  uint64 // Invariant: DurableIndex <= LastIndex
	Writes        uint64
	WriteWindow   int    // synced writes that may be at the disk
	CommitWindow  int    // commits that may be in flight
	AppendedBytes uint64 // with padding
	DiskBytes     uint64 // size of all segments
	FreeBytes     uint64 // what the file system has left for it
	SizeBytes     uint64 // the file system's size; 0: not known
	FreeingBytes  uint64 // of removed files, not given back yet
	AsideBytes    uint64 // size of the files in quarantine
	Damaged       int    // segments that are known to be damaged
	Refilled      uint64 // damaged segments that were replaced
	Erasures      uint64 // calls that have erased deleted data
	Unerased      uint64 // what the last of them had to keep
	Failed        bool   // a sync failed: the log has stopped for good

	CacheHits     uint64 // reads of single records that the cache has answered
	ExpandedBytes uint64 // of batches that were decompressed for readers

	ColdBytes, ColdPlainBytes int64 // size of the compressed segments, and of their originals

	FetchWindowBytes int64 // that may be read ahead at a time

	RestFactor   int // of housekeeping; 0: it does not rest
	Housekeeping [slow.TaskCount]TaskBytes
}

// TaskBytes is what one kind of housekeeping has read, written or freed.
type TaskBytes struct {
	Bytes  uint64
	Urgent uint64 // those of them for which it did not give way to commits
}

// Cleaner is the work of compacting topics.
type Cleaner struct {
	Scans, ReadBytes, Forced, Failures uint64
	DirtyBytes                         uint64 // not scanned yet
	ListBytes                          uint64 // of memory
	Waiting                            uint64 // partitions whose tombstones wait for older messages to go
}

// ResponseMemory is the memory for responses. It is budget.SemaphoreStats.
type ResponseMemory struct {
	Limit, Used int // bytes
	Waiting     int
	Denied      uint64
}

// Queries are the evaluations of queries and joins.
type Queries struct {
	Running  int64
	Waiting  int
	Ended    uint64
	Refused  uint64 // no place, or not in time
	Scanned  uint64 // messages
	WorkedNs uint64
}

// Routing is how a node fares with the other clusters.
type Routing struct {
	Settled  bool
	Clusters []Routed
}

// Routed counts the requests that were forwarded to one cluster.
type Routed struct {
	Cluster            string
	Requests, Failures uint64
}

// Link is what a link adds to its Runner.
type Link struct {
	Name                     string
	Lag, Lost, LastContactMs uint64
	Warning                  bool
}

// Edge is another server's link that calls this one.
type Edge struct {
	Topic, Name, Direction string
	Silent                 bool
	LastContactMs          uint64
}

// Runner is how a link, a push or a schedule is doing.
type Runner struct {
	Kind, Name                         string
	Failing, Paused                    bool
	Successes, Failures, LastSuccessMs uint64
	Skipped                            uint64
}

// Pipeline is how far a query that runs continuously has come.
type Pipeline struct {
	Name  string
	State string // waiting, running, paused or failed
	Lag   uint64 // messages that it has not read
	Rows  uint64 // that it has written

	HeldUp, Paused                   bool
	Late, Skipped, Lost, LostPending uint64 // messages
	MemoryBytes                      int64

	Unusable, Missing, Missed int // values, fields and lookups
	InputChanged              bool
}

// QueueGroup is where the messages of a queue group are, and what has happened to them since it was created.
type QueueGroup struct {
	Topic, Group string

	Waiting, InFlight, Delayed, DeadLetters, DeadPending uint64
	OldestMs                                             *uint64 // nil: unknown
	Delivered, Retried, Acked, Dead, Expired, Cancelled  uint64
	Paused                                               bool
	Limit                                                string // that it has reached, if any
}

// QueueTotals sums up queue groups. A sum falls when a group is deleted, so none is a counter.
type QueueTotals struct {
	Waiting, DeadLetters, Delivered, Retried, Expired uint64
}

// Add counts a group.
func (t *QueueTotals) Add(q QueueGroup) {
	t.Waiting += q.Waiting
	t.DeadLetters += q.DeadLetters + q.DeadPending
	t.Delivered += q.Delivered
	t.Retried += q.Retried
	t.Expired += q.Expired
}

// Certificate is one that the server depends on.
type Certificate struct {
	Use      string // https, node or authority
	NotAfter time.Time
}

// Queue is the depth of one bounded queue of one loop, "mailbox" for example.
type Queue struct {
	Name  string
	Loop  int
	Depth int
}

// Partition is the extent of one partition.
type Partition struct {
	Topic          string
	Partition      uint32
	EarliestOffset uint64 // the floor
	NextOffset     uint64
	Bytes          uint64 // retained
}

// GroupLag is how far a group is behind in a partition.
type GroupLag struct {
	Group, Topic string
	Partition    uint32
	Messages     uint64 // that it has not committed
}

// Idempotency is the figures of the idempotency keys of all partitions and atomic requests.
type Idempotency struct {
	Keys              int
	Bytes, BytesMax   int64  // that they count for, and the limit in force
	Dropped           uint64 // before they expired
	ReachMs, WindowMs uint64 // the age below which all are remembered, and what it should be
}
