package aof

import (
	"slices"
	"time"

	"ayder/internal/record"
	"ayder/internal/slow"
)

// What the tests, which are in package aof_test because aoftest imports this package, reach of the inside.

// Manual makes Open start no goroutines: Step runs what they would do.
func (o *Options) Manual() { o.manual = true }

// Seeds gives segments these seeds instead of random ones.
func (o *Options) Seeds(next func() uint64) { o.newSeed = next }

// Compressing makes every segment due for compression, however small and new.
func (o *Options) Compressing() {
	o.ColdBefore, o.coldBytesMin = func() uint64 { return 1 << 62 }, BlockBytes+1
}

// LargeCommits makes commits count as large from this size on.
func (o *Options) LargeCommits(bytes int64) { o.largeCommitBytes = bytes }

// Summaries makes them of so many segments, however few streams those have, and keeps as many sidecars open.
func (o *Options) Summaries(segments int) {
	o.summarySegments = segments
	o.summaryRunsMin = 1
	o.sidecarsMax = segments
}

// Held counts the runs in the index and the open sidecars.
func (l *Log) Held() (runs, sidecars int) {
	for _, st := range l.index.streams {
		runs += len(st.spans)
	}
	for _, s := range l.segs {
		if s.side.Load() != nil {
			sidecars++
		}
	}
	return runs, sidecars
}

// Step runs one step of each of the log's goroutines.
func (l *Log) Step() {
	l.StepIndexer()
	l.StepAllocator()
	l.zeroer.step()
}

// StepAllocator runs a step of the allocator alone.
func (l *Log) StepAllocator() {
	l.allocator.step()
}

// WhileZerosWait makes the log seem busy, and calls write until that wakes the zeroer.
func (l *Log) WhileZerosWait(write func(end, zeroed int64)) {
	z := &l.zeroer
	z.untilIdle = func() time.Duration {
		select {
		case <-z.kicks:
		default:
		}
		for len(z.kicks) == 0 {
			write(l.pos, l.ready[0].unwritten)
		}
		return time.Hour
	}
}

// Zeroing reports whether zeros are being written ahead of the log's end.
func (l *Log) Zeroing() bool { return l.queue.zeroing != nil }

// StepIndexer runs a step of the indexer alone.
func (l *Log) StepIndexer() {
	l.indexer.step()
	l.indexer.announce()
}

// Abandon gives memory back after a simulated crash: nothing that was in flight will ever complete.
func (l *Log) Abandon() {
	l.kernelWrites.Store(0)
	_ = l.Close()
}

// ThreadWrite is a write that a manual log's Thread has begun.
type ThreadWrite struct {
	File  File
	Bytes []byte
	Off   int64
	End   func(error)
}

// Take returns the next write that has begun, as one of the Thread's goroutines would get it.
func (t *Thread) Take() (_ ThreadWrite, ok bool) {
	if len(t.begun) == 0 {
		return ThreadWrite{}, false
	}
	g := t.begun[0]
	t.begun = t.begun[1:]
	return ThreadWrite{g.seg.file, g.blocks(), g.from, func(err error) { t.completeWrite(&g, false, err) }}, true
}

// Current is what Take would return, and leaves it there.
func (t *Thread) Current() (f File, p []byte, off int64, ok bool) {
	if len(t.begun) == 0 {
		return nil, nil, 0, false
	}
	return t.begun[0].seg.file, t.begun[0].blocks(), t.begun[0].from, true
}

// Written ends that write.
func (t *Thread) Written(err error) {
	g := t.begun[0]
	t.begun = slices.Delete(t.begun, 0, 1)
	t.completeWrite(&g, false, err)
}

// RewriteAll is Reclaim with a deliberate bug: it also rewrites segments that a restart needs.
func (l *Log) RewriteAll(live Liveness, _ ReclaimOptions) (done Reclaimed, err error) {
	for _, s := range l.reclaimer.sealedSegments() {
		mode := rewriteMode{cold: s.Cold(), forced: true}
		if _, err := l.reclaimer.rewrite([]*segment{s}, mode, live, &done); err != nil {
			return done, err
		}
	}
	return done, nil
}

// Earliest is the first offset of s that the log still has; ok is false if it has none.
func (l *Log) Earliest(s record.Stream) (offset uint64, ok bool) {
	u, ok := l.Stream(s)
	return u.First, ok
}

// ImageBytes is the memory, off the heap, that mirrors the newest segments and the spare.
func (l *Log) ImageBytes() int64 { return l.pool.mapped.Load() }

// ReadFrame returns the frame with this index, which must be durable, verified; its bytes are in buf, or in new memory
// where that is too small. ErrNotFound: not in the log. It may read a file. Any goroutine.
func (l *Log) ReadFrame(index uint64, buf []byte) (record.Frame, error) {
	f, err := l.frames.read(index, buf, false)
	return f.Frame, err
}

func (l *Log) Segments() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(len(l.segs))
}

func (l *Log) SparesReady() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(len(l.ready))
}

// Roll seals the active segment before it is full.
func (l *Log) Roll() bool { return l.rollEarly() }

// SetTime sets the time of the last frame.
func (l *Log) SetTime(ms uint64) { l.timeMs = ms }

// Images counts the segments that are in memory, and tells for each spare whether its image takes memory.
func (l *Log) Images() (inUse int, reused []bool) {
	for _, s := range l.segs {
		if s.img.Load() != nil {
			inUse++
		}
	}
	for _, s := range l.ready {
		reused = append(reused, s.img.Load().reused)
	}
	return inUse, reused
}

// StepPrefaulter runs the prefaulter if it has been woken, and reports that.
func (l *Log) StepPrefaulter() (woken bool) {
	if woken = len(l.prefaulter.kicks) > 0; woken {
		<-l.prefaulter.kicks
		l.prefaulter.step()
	}
	return woken
}

// Prefaulted returns the end of the active segment's frames, and of the pages that its image has been given.
func (l *Log) Prefaulted() (end, ready int64) { return l.pos, l.active.img.Load().prefaulted }

// FreeGently makes a manual log give space back as any other does.
func (l *Log) FreeGently() { l.o.manual = false }

// Erasing reports whether a call that erases has begun.
func (l *Log) Erasing() bool { return l.reclaimer.erasing.Load() > 0 }

// Urgent reports whether the budget is told that a task must not rest.
func (l *Log) Urgent(task slow.Task) bool { return l.urgent(task) }

// DropsAtOnce is how many segments are removed before Reclaim looks again.
const DropsAtOnce = dropsAtOnce

// StripeKept is how long an unused stripe stays in memory.
const StripeKept = stripeKept

// ExpireStripes is what the timer of the throttled work's stripes does.
func (l *Log) ExpireStripes() { l.files.pacedStripes.expire() }

// IndexNext is the part of the indexer's step that makes one sidecar.
func (l *Log) IndexNext() { l.indexer.indexNext() }

// UnderMaintenance runs f under that lock.
func (l *Log) UnderMaintenance(f func()) {
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	f()
}

// Prepared reports whether all spares are there, with their zeros.
func (l *Log) Prepared() bool {
	return !l.allocator.spareWanted() && (!l.zeroer.due() || l.zeroer.room() == 0)
}

// ZerosUnsynced reports whether a segment has zeros that wait for their sync.
func (l *Log) ZerosUnsynced() bool { return l.queue.unsynced != nil }

// ZeroChunkBytes is one write of zeros beside producers.
const ZeroChunkBytes = zeroChunkBytes
