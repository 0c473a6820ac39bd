package aof

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"ayder/aof/internal/expand"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/record"
)

// Open recovers or creates the log in o.Dir, and calls apply for every frame after o.ReplayAfter, in order. The frame
// is valid only during the call, and an error from apply aborts Open. recover.go follows the numbered recovery steps in
// docs/FORMAT.md. An error that wraps ErrDamaged means that acknowledged data is unreadable; in that case nothing was
// removed.
func Open(o Options, apply func(record.Frame) error) (*Log, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	lock, err := o.FS.Lock(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	l := &Log{o: o, dir: o.Dir, lock: lock, index: newIndex(), writers: make([]*Writer, o.WritersMax)}
	l.queue.window = o.newWindow(writerInFlightMin)
	l.expanded = expand.NewCache(o.ExpandedBytes)
	l.budget = l.newBudget()
	l.fs = l.budget.FS()
	l.fetcher = pacing.NewFetcher(o.FS)
	if o.Unpaced {
		l.budget.Lift()
	}
	l.files = segmentFiles{fs: l.fs, dir: o.Dir, logger: o.Logger, readers: make(map[*Reader]struct{})}
	l.files.sidecarsMax = o.sidecarsMax
	l.files.stripes.limit, l.files.pacedStripes.limit = o.stripeCacheBytes()
	l.allocator = allocator{worker: newWorker(), l: l}
	l.zeroer = zeroer{
		worker: newWorker(), l: l, unsynced: unsyncedZeros{worker: newWorker(), l: l}, untilIdle: l.budget.UntilIdle,
	}
	if o.manual {
		l.zeroer.untilIdle = func() time.Duration { return 0 }
	}
	l.prefaulter = prefaulter{worker: newWorker(), l: l}
	l.indexer = indexer{worker: newWorker(), announcer: newWorker(), l: l}
	l.checkpoints = checkpoints{l: l, valid: map[uint64]bool{o.ReplayAfter: true}} // the caller has loaded it
	l.space.l = l
	l.frames.l = l
	l.reserve.l = l
	l.reclaimer.l = l
	l.dirChecker.init(l)
	r := &recovery{l: l, apply: apply}
	if err := r.run(); err != nil {
		split, closed := errors.Is(err, ErrDamaged) && r.splitAtCheckpoint(), l.Close()
		if split && closed == nil {
			return Open(o, apply)
		}
		return nil, errors.Join(fmt.Errorf("aof: open %s: %w", o.Dir, err), closed)
	}
	if !o.manual {
		l.dirChecker.start()
		l.allocator.start(l.allocator.step)
		l.zeroer.start(l.zeroer.step)
		l.zeroer.unsynced.start(l.zeroer.unsynced.step)
		l.prefaulter.start(l.prefaulter.step)
		l.indexer.start(l.indexer.step)
		l.indexer.announcer.start(l.indexer.announce)
	}
	return l, nil
}

// OpenOffline is Open for a read-only tool: it starts no goroutines to prepare for writing. It ignores o's segment size
// and uses that of the newest segment in the directory.
func OpenOffline(o Options, apply func(record.Frame) error) (*Log, error) {
	o = o.withDefaults()
	names, err := o.FS.List(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	newest := uint64(0)
	for _, name := range names {
		first, ok := format.ParseSegmentName(name)
		if !ok || first < newest {
			continue
		}
		f, err := o.FS.Open(filepath.Join(o.Dir, name), ReadOnly)
		if err != nil {
			return nil, fmt.Errorf("aof: %w", err)
		}
		h, err := format.ReadSegmentHeader(f, name)
		if closed := f.Close(); err == nil && closed == nil && !h.Rewritten() {
			newest, o.SegmentBytes = first, h.Size
		}
	}
	o.FrameBytesMax = min(o.FrameBytesMax, int(o.SegmentBytes-BlockBytes))
	o.manual = true
	return Open(o, apply)
}
