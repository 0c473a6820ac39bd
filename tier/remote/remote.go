// Package remote reads the messages that a log has evicted from the files of the tier store, on any node.
//
// A read (read.go) looks for its row group in the cache (cache.go). On a miss it finds the file's entry in the manifest
// (entries.go), and fetches the footer and then the row group (fetch.go). Readers share both. For one that keeps going,
// later row groups are fetched ahead (ahead.go). If too many are being read, the cache keeps a piece of each
// (pieces.go). Downloads take turns on the network line (line.go), and none fails while bytes arrive (request.go).
// While the store is failing, misses fail at once (store.go), unless their read is patient.
//
// A query says what it needs. It then gets only the first columns of a row group, which serve no reader that needs
// more, and nothing is fetched ahead beyond its offsets and times.
//
// The cache knows a row group by folder, partition and offsets. These name the same messages for as long as an engine
// lives: a new topic gets a new folder, and a restore or a replaced log makes a new engine, with a new Reader.
package remote

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/clock"
	"ayder/internal/record"
)

const (
	// The size of the cache, on a large machine and at least. The least holds a few of a large machine's row groups.
	cacheBytesMax = 512 << 20
	cacheBytesMin = 16 << 20

	// prefetchesMax is how many offsets Prefetch works on at a time, on a large machine.
	prefetchesMax = 8192

	decodersMax = 4
	damagedMax  = 16 // files that Stats lists
)

// State is the part of an engine.Engine that tells which messages exist, and where. None of it blocks.
type State interface {
	Manifest(topic uint32) *engine.Manifest
	LocalFloor(record.Stream) uint64
	FloorOf(record.Stream) (offset uint64, kept bool)
	NeededFrom(record.Stream) (offset uint64, kept bool)
	Gaps(s record.Stream, offset uint64) []engine.Gap
	SkipGaps(s record.Stream, offset uint64) uint64
}

// Options are what a Reader needs of its node.
type Options struct {
	Store      objstore.Store // nil: this node has none
	Engine     State
	NewReader  func() broker.Reader // of the log, for the manifests' entries
	Memory     budget.Budget
	Loops      int // of the server; they stand for its cores
	Logger     *slog.Logger
	Clock      clock.Clock // for the length of an outage
	Background func()      // lowers the priority of the calling thread; may be nil
}

// Reader is a server's broker.Remote. It has no goroutine and no timer while its cache is empty.
type Reader struct {
	options  Options
	engine   State
	lifetime context.Context
	end      context.CancelCauseFunc

	entries  entries
	store    store
	decoders *eval.Pool
	closed   sync.Once

	waiting, memoryBytes       atomic.Int64
	hits, misses, damagedReads atomic.Uint64
	opened                     atomic.Uint64 // the serial of the newest file

	mu sync.Mutex // guards the rest, and is never held for long
	cache
	runs       map[position]*run      // by the offset behind the row group that each is in
	prefetches map[position]*prefetch // under way, or failed a moment ago
	crowded    []func()               // to call when one of them ends
	damaged    []DamagedFile
}

// partition names a stream in the store.
type partition struct {
	folder string
	stream record.Stream
}

// position is where a reader is, and what it needs from there on.
type position struct {
	partition
	offset uint64
	need   eval.Need
}

func (p position) at(offset uint64) position {
	p.offset = offset
	return p
}

var errStopping = problem.TierUnavailable.With("the server is stopping")

// New makes no request.
func New(o Options) *Reader {
	r := &Reader{
		options: o, engine: o.Engine,
		runs: map[position]*run{}, prefetches: map[position]*prefetch{},
	}
	r.lifetime, r.end = context.WithCancelCause(context.Background())
	r.entries = entries{engine: o.Engine, newReader: o.NewReader}
	r.store = store{Store: o.Store, lifetime: r.lifetime, logger: o.Logger, clock: o.Clock}
	cacheBytes := max(o.Memory.Share(cacheBytesMax), cacheBytesMin)
	r.cache.init(cacheBytes)
	r.store.line.init(cacheBytes)
	n := min(broker.QueryWorkersFor(max(o.Loops, 1)), o.Memory.Share(2*decodersMax), decodersMax)
	r.decoders = eval.NewPool(eval.PoolOptions{
		Parallel: n, Started: n, Prepare: o.Background, NewReader: func() eval.Reader { return nil },
	})
	return r
}

// Stop ends all waits for the store, and refuses new ones. It does not block.
func (r *Reader) Stop() { r.end(errStopping) }

// Close is Stop, and waits until the log is no longer read. It does not wait for the store.
func (r *Reader) Close() {
	r.Stop()
	r.closed.Do(r.decoders.Close)
	r.entries.close()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep(r.now().Add(idleMax))
}

// Stats is what a Reader has done since the server's start.
type Stats struct {
	Requests, Bytes, Failures uint64 // of the store
	Hits, Misses              uint64 // how often a read found a row group in memory, or had to wait for it
	DamagedReads              uint64

	CacheBytes int64
	Waiting    int // reads

	Failing   string // why misses fail because of the store; "" if they do not. Like LastError, only for admins.
	LastError string // of the store, however long ago
	Damaged   []DamagedFile
}

// DamagedFile is one that a read has found missing or damaged. It is forgotten when a read of it succeeds, or when its
// messages are deleted or given up.
type DamagedFile struct {
	Topic        uint32
	Folder, Name string
	Partition    uint32
	First, Next  uint64 // the offsets that could not be read
	Reason       string
}

// Stats does not block.
func (r *Reader) Stats() Stats {
	st := r.store.stats()
	st.Hits, st.Misses = r.hits.Load(), r.misses.Load()
	st.DamagedReads = r.damagedReads.Load()
	st.CacheBytes, st.Waiting = r.MemoryBytes(), int(r.waiting.Load())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.damaged = slices.DeleteFunc(r.damaged, func(d DamagedFile) bool {
		s := record.Stream{Topic: d.Topic, Partition: d.Partition}
		return r.isDeleted(s, d.Next-1) || r.engine.SkipGaps(s, d.Next-1) >= d.Next
	})
	st.Damaged = slices.Clone(r.damaged)
	return st
}

// MemoryBytes is what the cache holds, or has reserved. It does not block.
func (r *Reader) MemoryBytes() int64 { return r.memoryBytes.Load() }

// noteDamage returns what the reader is told.
func (r *Reader) noteDamage(p place, first, next uint64, cause error) error {
	d := DamagedFile{
		Topic: p.stream.Topic, Folder: p.folder, Name: p.name, Partition: p.stream.Partition,
		First: first, Next: next, Reason: cause.Error(),
	}
	r.damagedReads.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.damaged, d) && len(r.damaged) < damagedMax {
		r.damaged = append(r.damaged, d)
		r.options.Logger.Error("evicted messages cannot be read", "file", p.path(), "partition", d.Partition,
			"first_offset", first, "next_offset", next, "error", cause)
	}
	return problem.Damaged.With("offsets %d to %d of partition %d cannot be read from the tiered file %s: %v",
		first, next-1, d.Partition, p.path(), cause)
}

// forgetDamage is called under mu, for a row group that was read well.
func (r *Reader) forgetDamage(g *group) {
	r.damaged = slices.DeleteFunc(r.damaged, func(d DamagedFile) bool {
		return d.Folder == g.folder && d.Partition == g.stream.Partition && d.First < g.next && g.first < d.Next
	})
}

func (r *Reader) isDeleted(s record.Stream, offset uint64) bool {
	needed, kept := r.engine.NeededFrom(s)
	return !kept || offset < needed
}

// now is the time by which the cache tells what is in use. It may stand still: see line.now.
func (r *Reader) now() time.Time { return r.store.now() }

// await waits until done is closed.
func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
