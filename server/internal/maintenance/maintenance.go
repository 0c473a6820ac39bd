package maintenance

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/clock"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/tier"
)

// Options are all that maintenance needs of a node before it starts.
type Options struct {
	Log     *aof.Log
	Engine  *engine.Engine // only what any goroutine may read
	Node    Node
	Cluster Cluster // nil on a single node; not called before Start
	Tiers   *tier.Service

	Unsent func(*engine.Engine, record.Stream) uint64 // see link.Service.Unsent; may be nil; not called before Start

	FS          aof.FS
	Dir         string                               // of the log
	ReplaceFile func(name string, text []byte) error // in Dir, atomically and durably

	SegmentBytes  int64
	Memory        budget.Budget
	CompressAfter time.Duration // 0: never
	Clock         clock.Clock
	Logger        *slog.Logger
}

// Node knows how far the log is applied, and makes checkpoints. It is called from several goroutines at once. The
// methods that write block until they are done or the node stops, and log their errors.
type Node interface {
	// Applied is an index after which nothing has been applied yet.
	Applied() uint64
	// Synced is the highest index that is both applied and on this node's disk.
	Synced() uint64
	Checkpoints() Checkpoints
	// Checkpoint writes one at an applied index, unless there is one as new.
	Checkpoint(index uint64)
	// CheckpointBoth brings both checkpoints up to Synced, and reports whether they are there.
	CheckpointBoth() bool
	// RewriteCheckpoint replaces the one at index with the present state.
	RewriteCheckpoint(index uint64)
}

// Checkpoints is where a node's checkpoints stand.
type Checkpoints struct {
	Newest uint64 // its index
	Both   uint64 // the index at which CheckpointBoth last succeeded
	Bytes  int64  // of the last one
	Sealed uint64 // segments since the start; each may bring a checkpoint
}

// Cluster is the part of raftlog.Node that maintenance calls, from several goroutines at once.
type Cluster interface {
	Status() *raftlog.Status
	Needed() uint64
	AskLeader(context.Context, raftlog.LeaderTask) (index uint64, err error)
	ClearedElsewhere(context.Context, []raftlog.StreamOffset) error
}

// Broker is the part of broker.Broker that maintenance calls, from several goroutines at once. It needs the loops.
type Broker interface {
	tier.Log
	clock.Ages
	LiveSnapshots(done func([]engine.LiveSnapshot))
	Retained() (broker.Retained, error)
	Purge() (index uint64, err error)
	WriteNoop() (index uint64, err error)
}

// Maintainer runs the maintenance of one log. Any goroutine may use it.
type Maintainer struct {
	Options
	broker   Broker          // set by Start
	lifetime context.Context // ends when no loop will answer any more
	tasks    sync.WaitGroup
	cleaner  *cleaner

	reclaimAlarm, cleanAlarm clock.Alarm

	rewriteFor time.Duration // rewriteTimeSlice, except in tests

	passWanted  atomic.Pointer[chan struct{}] // set by Reclaim, taken and closed by the reclaimer
	offerFailed atomic.Bool                   // set by OfferFailed, taken by the scrubber

	erasing            sync.Mutex    // held by the Erase at work
	erasures, unerased atomic.Uint64 // for the metrics: finished calls, and what the last one had to keep
}

// New returns a Maintainer that works from Start until lifetime ends. The engine must have replayed the log.
func New(lifetime context.Context, o Options) *Maintainer {
	m := &Maintainer{Options: o, lifetime: lifetime, reclaimAlarm: clock.NewAlarm(), cleanAlarm: clock.NewAlarm()}
	m.cleaner, m.rewriteFor = newCleaner(m), rewriteTimeSlice
	return m
}

// Start begins the goroutines of the reclaimer, the cleaner and the scrubber. It must precede Erase.
func (m *Maintainer) Start(b Broker) {
	m.broker = b
	m.tasks.Go(func() { m.poll(reclaimPollInterval, m.reclaimAlarm, &reclaimer{m: m}) })
	m.tasks.Go(func() {
		m.poll(cleanPollInterval, m.cleanAlarm, m.cleaner)
		m.cleaner.mu.Lock()
		defer m.cleaner.mu.Unlock()
		_ = m.cleaner.saveProgress() // the next start does without them
	})
	m.tasks.Go(func() { m.poll(scrubPollInterval, nil, &scrubber{m: m}) })
}

// restMax bounds how late a job notices what rings no alarm, such as a disk that has been found full.
const restMax = 30 * time.Second

// job is periodic work. After a tick, rest is how long it has nothing to do unless Wake is called.
type job interface {
	tick(now time.Time)
	rest() time.Duration
}

// poll runs a job until the lifetime ends. On a cluster node it never rests, because Raft wakes all the time anyway.
func (m *Maintainer) poll(period time.Duration, alarm clock.Alarm, j job) {
	m.Clock.Poll(m.lifetime, period, alarm, func(now time.Time) time.Duration {
		j.tick(now)
		if m.Cluster != nil || m.Log.Full() {
			return 0
		}
		return min(j.rest(), restMax)
	})
}

// Wake says that the log or its checkpoints have changed. It does not block.
func (m *Maintainer) Wake() {
	m.reclaimAlarm.Ring()
	m.cleanAlarm.Ring()
}

// Stop aborts any rewrite, and waits for the goroutines. The lifetime must have ended.
func (m *Maintainer) Stop() {
	m.Log.EndReclaim()
	m.tasks.Wait()
}

// AwaitErase waits for a running Erase. After Stop, later ones fail before they touch a file, so the log may be closed.
func (m *Maintainer) AwaitErase() {
	m.erasing.Lock()
	defer m.erasing.Unlock()
}

// OfferFailed is raftlog.Options.OfferFailed: the scrubber verifies at once what a follower needs to catch up.
func (m *Maintainer) OfferFailed() { m.offerFailed.Store(true) }

// Observe adds the counters of erasing and compaction to a sample.
func (m *Maintainer) Observe(s *metrics.Sample) {
	s.Log.Erasures, s.Log.Unerased = m.erasures.Load(), m.unerased.Load()
	c := &m.cleaner.stats
	s.Cleaner = metrics.Cleaner{
		Scans: c.scans.Load(), ReadBytes: c.bytes.Load(), Forced: c.forced.Load(), Failures: c.failures.Load(),
		DirtyBytes: c.dirtyBytes.Load(), ListBytes: c.listBytes.Load(), Waiting: c.waiting.Load(),
	}
}
