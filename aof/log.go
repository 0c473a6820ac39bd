package aof

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof/internal/expand"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/congestion"
	"ayder/internal/invariant"
	"ayder/internal/record"
)

// Log is one directory of segments. Writers (one per loop) or a Thread append; any goroutine reads.
//
// One mutex guards placement, the commit queue and the spares. The fields that readers and Admit need on every call are
// atomic instead.
type Log struct {
	o       Options
	fs      FS // Options.FS within the budget (background.go)
	budget  *pacing.Budget
	fetcher *pacing.Fetcher
	dir     string
	id      format.LogID
	lock    io.Closer
	stats   Stats
	pool    imagePool
	index   *index

	expanded *expand.Cache

	// partlyIndexed lists the partly indexed placeholders, and some that have been replaced. A list never changes.
	partlyIndexed atomic.Pointer[[]*segment]

	everDamaged atomic.Bool // spares a sound log the search for damaged segments

	// durable is the end of the contiguous prefix of completed commits. Written under mu, read anywhere: it only grows,
	// but for Truncate.
	durable atomic.Uint64
	// failure is set once, under mu; from then on durable does not advance.
	failure atomic.Pointer[error]
	// kernelWrites counts writes handed to submitters and not completed: while there are any, images stay mapped.
	kernelWrites atomic.Int64
	// awaitedWriters are the writers, one bit each, whose batches have just become durable. The next commit waits for
	// what they have gathered meanwhile. Written under mu; Flush reads it without.
	awaitedWriters atomic.Uint64

	mu             sync.Mutex
	segs           []*segment // in log order; the last one is active (if it is not sealed)
	active         *segment   // nil in an empty log
	pos            int64      // where the last frame of the active segment ends
	last           uint64     // index of the last frame placed
	timeMs         uint64     // its time
	copied         uint64     // a Thread's frames up to this index are in their images: Entry may read them
	queue          writeQueue
	ready          []*segment // spares
	writers        []*Writer  // by id; the first writerCount are set, and constant from then on
	writerCount    int
	truncations    uint64  // how often the end was cut
	thread         *Thread // instead of writers
	wholeFrom      uint64  // see Contents.WholeFrom; 0: nothing was ever removed
	spliceBoundary uint64  // the index after the segments that the last Splice has kept

	// maintenance is held for any operation on a segment other than appending and reading: renaming, installing its
	// sidecar, dropping its image, truncating. It is taken before mu and before lookupMu.
	maintenance invariant.CriticalLock
	unremoved   []*segment     // have left the log, but their files are still there; under maintenance
	unreleased  []func() error // of disk.KeepLinked, which wait for a sync of the directory; under maintenance
	// lookupMu is held by readers during a lookup by index, and by operations that remove frames.
	lookupMu invariant.CriticalLock

	space       space
	files       segmentFiles
	frames      frameReader
	scans       scans
	allocator   allocator
	zeroer      zeroer
	prefaulter  prefaulter
	reserve     reserveFile
	indexer     indexer
	checkpoints checkpoints
	markers     markers
	reclaimer   reclaimer
	dirChecker  dirChecker
}

// Durable is the highest index for which it and all before it are on disk.
func (l *Log) Durable() uint64 { return l.durable.Load() }

// Window says how many writes may be at the disk. NewThread replaces it.
func (l *Log) Window() *congestion.Window { return l.queue.window }

// WritingFor is how long the write has been at the disk for which Durable waits, or 0 if there is none.
func (l *Log) WritingFor() time.Duration {
	if !l.writing() {
		return 0
	}
	return max(time.Since(epoch)-time.Duration(l.queue.oldestBegan.Load()), 1)
}

func (l *Log) writing() bool { return l.kernelWrites.Load() > 0 }

// LastIndex is the index of the last batch appended, durable or not; 0 in an empty log.
func (l *Log) LastIndex() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// FirstIndex is the index from which the log has every frame, or 0 if it is empty. There may be earlier messages, in
// rewritten segments whose frames have been altered.
func (l *Log) FirstIndex() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slices.Backward(l.segs) {
		if s.Rewritten() {
			return s.Last + 1
		}
	}
	if len(l.segs) == 0 {
		return 0
	}
	return l.segs[0].First
}

// DiskBytes is what segments and spares occupy on the disk.
func (l *Log) DiskBytes() (total int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		total += s.FileBytes()
	}
	for _, s := range l.ready {
		total += s.Size
	}
	return total
}

// CopyBytes is the space that a copy of the segments needs to go on with one spare, if it is not compressed. saved is
// what compression takes off that here, and 0 if it is turned off.
func (l *Log) CopyBytes() (total, saved int64) {
	compresses := l.o.ColdBefore() > 0
	l.mu.Lock()
	defer l.mu.Unlock()
	total = l.o.SegmentBytes
	for _, s := range l.segs {
		total += s.Size
		if compresses {
			saved += s.Size - s.FileBytes()
		}
	}
	return total, max(saved, 0)
}

// LastTimeMs is the time of the last frame: no later one is earlier.
func (l *Log) LastTimeMs() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.timeMs
}

// Err is nil while the log works, else it wraps ErrFailed and the first failure.
func (l *Log) Err() error {
	if e := l.failure.Load(); e != nil {
		return *e
	}
	return nil
}

// fail stops the log permanently. The first failure is kept, and every writer is woken to fail its batches.
func (l *Log) fail(op string, err error) {
	l.mu.Lock()
	first := l.failure.Load() == nil
	if first {
		wrapped := fmt.Errorf("%w: %s: %w", ErrFailed, op, err)
		l.failure.Store(&wrapped)
		l.wakeThread()
	}
	writers := l.writers[:l.writerCount]
	l.mu.Unlock()
	if !first {
		return
	}
	l.o.Logger.Error("log stopped", "dir", l.dir, "op", op, "err", err)
	for _, w := range writers {
		w.wake()
	}
}

// wakeThread has the Thread, if there is one, look at what has changed. Under mu.
func (l *Log) wakeThread() {
	if l.thread != nil {
		l.thread.wake()
	}
}

// Stream returns the log's usage for s: first and next offset, messages and bytes. ok is false if the log has nothing
// of it.
func (l *Log) Stream(s record.Stream) (u Usage, ok bool) {
	st := l.index.get(s)
	if st == nil {
		return u, false
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if len(st.spans) == 0 {
		return u, false
	}
	return Usage{
		First: st.spans[0].run.First, Next: st.spans[len(st.spans)-1].run.Next,
		Messages: st.messages, Bytes: st.bytes,
	}, true
}

// BytesFrom estimates the part of Usage.Bytes that the messages from an offset on take.
func (l *Log) BytesFrom(s record.Stream, offset uint64) (bytes uint64) {
	st := l.index.get(s)
	if st == nil {
		return 0
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	for i := len(st.spans) - 1; i >= 0 && st.spans[i].run.Next > offset; i-- {
		r := st.spans[i].run
		bytes += uint64(float64(r.Bytes) * float64(min(r.Next-max(offset, r.First), r.Messages)) / float64(r.Messages))
	}
	return bytes
}

// Usage is what the log has of one stream. Batches that are not durable yet are included.
type Usage struct {
	First, Next uint64 // offsets
	Messages    uint64
	Bytes       uint64 // in sections, their headers and padding included
}

// segmentOf returns the segment that holds index, or nil.
func (l *Log) segmentOf(index uint64) *segment {
	i := sort.Search(len(l.segs), func(i int) bool { return l.segs[i].First > index })
	if i == 0 {
		return nil
	}
	return l.segs[i-1]
}

// Close stops the log's goroutines and releases its files, memory and directory. The writers' loops must have delivered
// everything, and readers must be gone; a Thread is closed. It waits briefly for writes that are still in flight; if
// they do not finish, their memory stays mapped and the error says so.
func (l *Log) Close() error {
	l.closeThread()
	l.dirChecker.end()
	l.expanded.Clear()
	l.EndReclaim()
	l.allocator.stopAndWait()
	l.zeroer.stopAndWait()
	l.zeroer.unsynced.stopAndWait()
	l.prefaulter.stopAndWait()
	l.indexer.stopAndWait()
	l.indexer.announcer.stopAndWait()
	l.reclaimer.mu.Lock()
	defer l.reclaimer.mu.Unlock()
	l.budget.Close()
	var errs []error
	idle := l.waitIdle()
	if !idle {
		errs = append(errs, fmt.Errorf("aof: close %s: writes still in flight", l.dir))
	}
	l.mu.Lock()
	if l.failure.Load() == nil {
		err := error(ErrClosed)
		l.failure.Store(&err)
		l.wakeThread()
	}
	all := append(append([]*segment(nil), l.segs...), l.ready...)
	l.segs = nil
	l.ready = nil
	l.active = nil
	l.indexer.sealed = nil
	l.indexer.unnamed = nil
	l.mu.Unlock()
	l.frames.close()
	for _, s := range all {
		errs = append(errs, s.close(idle))
	}
	l.pool.trim(0)
	errs = append(errs, l.lock.Close())
	return errors.Join(errs...)
}

// closeThread ends a Thread that its owner left open.
func (l *Log) closeThread() {
	l.mu.Lock()
	t := l.thread
	l.mu.Unlock()
	if t != nil {
		t.Close()
	}
}

// waitIdle waits until no write is in flight; false after closeWait.
func (l *Log) waitIdle() bool {
	for until := time.Now().Add(closeWait); l.kernelWrites.Load() > 0; time.Sleep(time.Millisecond) {
		if l.o.manual || time.Now().After(until) {
			return false
		}
	}
	return true
}
