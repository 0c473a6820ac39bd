// Package tier uploads the messages of topics to a bucket or a shared directory, as Parquet files. It evicts old
// messages from the log, and deletes the files when their messages have gone. No write and no read of the log waits
// for it.
//
// The log is the only record of what is in the store. Each topic has a manifest there: a head (engine.Manifest) and an
// entry for each file (entries.go). These goroutines of the leader work from it:
//
//   - The keeper makes sure that the store is the right one, and that no copy of the log changes it too (owner.go).
//   - The watcher measures what waits in each topic (watch.go, backlog.go). It never touches the store, so the status
//     stays true while that hangs.
//   - A few runners give each topic short turns, in the order of a queue (runner.go, queue.go). They upload (plan.go,
//     encode.go, upload.go), evict (evict.go), delete (sweep.go), erase (erase.go), list (listing.go) and scrub
//     (faults.go).
//
// A runner may outlive its term, and a request may take effect after it has failed. These rules make that harmless:
//
//   - A file's name and offsets are logged before it is written, and never change. So whoever writes it, and however
//     often, the store has each offset once.
//   - Whatever is written under that name has every message of it that is still needed, as it may be the only copy.
//   - A file is deleted only for what no later leader can undo: committed floors, or a committed deletion of its topic.
//   - A deletion is logged after it is done, and may be repeated.
package tier

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/internal/budget"
	"ayder/internal/clock"
)

// Kind is that of the definition whose runner does the work of all topics.
const Kind = broker.TierKind

// UploadDefault is the longest wait of a message for its upload, unless a rule says otherwise.
const UploadDefault = time.Hour

// The sizes of a file and of its row groups, on a large machine and at least.
const (
	fileBytesMax  = 32 << 20
	fileBytesMin  = 2 << 20
	groupBytesMax = 4 << 20
	groupBytesMin = 256 << 10
)

// The number of runners, each of which holds a file. It is a share of the first, within the other two.
const (
	runnersShare = 16
	runnersMax   = 4
	runnersMin   = 2
)

// Options are what a Service needs of its node.
type Options struct {
	Store       objstore.Store // nil: this node has none, and uploads nothing
	URL         string         // of the store, for the status
	KeepDeleted time.Duration  // for which a file outlives its messages
	Reread      time.Duration  // within which each evicted file is read again; 0: only a sample is
	FileBytes   int            // 0: the budget's share
	Memory      budget.Budget

	// Place is the same for two processes only if they have had the same data directory, so that one has ended.
	Place func() string
	Host  string // for people who read a claim

	// TookOver says that this node has just been restored from a backup whose server has given way to it. It then asks
	// for the store by itself.
	TookOver bool

	// DiskFull says whether producers are refused for lack of space. It does not block.
	DiskFull func() bool
	// DiskLow says whether they soon will be, or some member's disk is full. It may block.
	DiskLow func() bool
	// AskMembers returns nil once Service.CanRead has done so on a majority of a cluster, counting this node as one.
	AskMembers func(ctx context.Context, path string) error

	Clock      clock.Clock
	Logger     *slog.Logger
	Background func() // lowers the priority of the calling thread; may be nil
}

// Log is the part of broker.Broker that erasing begins with.
type Log interface {
	OwnCall() (c *broker.Call, cancel func())
}

// Service is one node's part in tiering. Any goroutine may use it.
type Service struct {
	options    Options
	groupBytes int
	runners    int

	term    atomic.Pointer[term] // nil unless this node leads
	changed atomic.Bool          // since the watcher's last look began
	alarm   clock.Alarm          // ends the watcher's rest
	stats   counters
	answers answers
}

// New starts nothing. Run does the work, once there is a rule.
func New(o Options) *Service {
	o.FileBytes = cmp.Or(o.FileBytes, max(o.Memory.Share(fileBytesMax), fileBytesMin))
	groupBytes := min(max(o.Memory.Share(groupBytesMax), groupBytesMin), o.FileBytes)
	runners := min(max(o.Memory.Share(runnersShare), runnersMin), runnersMax)
	return &Service{options: o, groupBytes: groupBytes, runners: runners, alarm: clock.NewAlarm()}
}

// HasStore reports whether this node can upload when it leads.
func (s *Service) HasStore() bool { return s.options.Store != nil }

// Wake says that the state has changed, and must be called after the change. It does not block, and is a single load
// unless the watcher has looked since the last call.
func (s *Service) Wake() {
	if !s.changed.Load() {
		s.changed.Store(true)
		s.alarm.Ring()
	}
}

// steady is a time that setting the clock does not move.
func (s *Service) steady() time.Duration {
	_, steady := s.options.Clock.Read()
	return steady
}

// Stats counts what this node has done since its start.
type Stats struct {
	Uploads, UploadedBytes uint64 // files, also those that were written again
	Deleted                uint64 // files
	Requests, Failures     uint64
	Evictions, Scrubbed    uint64 // files
}

type counters struct {
	uploads, uploadedBytes, deleted, evictions, scrubbed, requests, failures atomic.Uint64

	erasing      atomic.Uint64 // steps, which tell AwaitErased that it is worth waiting
	workingBytes atomic.Int64  // of the files and the listings at hand
}

// changes rises whenever the files do, or the log comes to rely on them.
func (c *counters) changes() uint64 { return c.uploads.Load() + c.deleted.Load() + c.evictions.Load() }

// Stats does not block.
func (s *Service) Stats() Stats {
	c := &s.stats
	return Stats{
		Uploads: c.uploads.Load(), UploadedBytes: c.uploadedBytes.Load(), Deleted: c.deleted.Load(),
		Evictions: c.evictions.Load(), Scrubbed: c.scrubbed.Load(),
		Requests: c.requests.Load(), Failures: c.failures.Load(),
	}
}

// MemoryBytes estimates what the work holds. It does not block.
func (s *Service) MemoryBytes() int64 {
	if tm := s.term.Load(); tm != nil {
		return s.stats.workingBytes.Load() + tm.topicBytes.Load()
	}
	return 0
}
