package aof

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// CompressMarker is an empty file. It says that the directory was made by a version that can read cold segments, and
// that nobody has asked for the way back. The log itself does not look at it.
const CompressMarker = "compress.on"

// MarkForCompression creates CompressMarker.
func MarkForCompression(fsys FS, dir string) error {
	return errors.Join(WriteSynced(fsys, filepath.Join(dir, CompressMarker), nil), fsys.SyncDir(dir))
}

// RetainedFunc returns how many of a stream's offsets will stay long enough to be worth compressing. timeMs is that of
// the last frame in their segment.
type RetainedFunc func(s record.Stream, offsets Range, timeMs uint64) uint64

// Compress takes the oldest segment that is due by Options.ColdBefore, and replaces its file with a cold one. It
// returns false if none was due, and during an erasure. A segment that fails, or most of which will not last, is left
// for an hour. Like Reclaim, it rests beside commits, touches only what both checkpoints cover, and is ended by
// EndReclaim.
func (l *Log) Compress(lasting RetainedFunc) (bool, error) {
	r := &l.reclaimer
	if r.erasing.Load() > 0 { // or else each segment that is erased would wait for one to be compressed
		return false, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s, err := r.nextToCompress()
	if s == nil {
		return false, err
	}
	s.plainUntil = l.o.ColdBefore() + compressRetryMs
	if !r.mostlyRetained(s, lasting) || !s.replacing.CompareAndSwap(false, true) {
		return true, nil
	}
	defer s.replacing.Store(false)
	defer l.o.Slow.Begin(slow.Compression).End()
	defer l.allocator.kick() // it may be waiting for the space
	err = l.reserve.withSurplus(func() error { return newRewriter(l, slow.Compression, s).compress() })
	if disk.Failed(err) {
		l.fail("compress a segment", err)
		err = l.Err()
	}
	if err == nil || errors.Is(err, format.ErrGone) || errors.Is(err, ErrDamaged) {
		return true, nil
	}
	return false, fmt.Errorf("aof: compress %s: %w", s.Path(), err)
}

// worthCompressing reports whether a plain segment is large enough, and ends before a time.
func (l *Log) worthCompressing(s *format.Segment, beforeMs uint64) bool {
	return !s.Cold() && s.End >= l.o.coldBytesMin && s.MaxTime < beforeMs
}

func (r *reclaimer) nextToCompress() (*segment, error) {
	l, beforeMs := r.l, r.l.o.ColdBefore()
	if err := r.stopErr(); err != nil {
		return nil, err
	}
	newest := l.checkpoints.newest.Load()
	segs, n := r.sealedSegments(newest, 0)
	i := slices.IndexFunc(segs[:n], func(s *segment) bool {
		return l.worthCompressing(s.Segment, beforeMs) && s.plainUntil <= beforeMs && s.damage.Load() == nil
	})
	if i < 0 || segs[i].uncoveredAt == newest { // an idle log must not look at the disk
		return nil, nil
	}
	if err := l.dirChecker.check(); err != nil {
		return nil, err
	}
	if limit, err := l.checkpoints.covered(format.CheckpointsKept); err != nil || segs[i].Last >= limit {
		segs[i].uncoveredAt = newest
		return nil, err
	}
	return segs[i], nil
}

// mostlyRetained reports whether at least half of the segment's messages will, by their size.
func (r *reclaimer) mostlyRetained(s *segment, lasting RetainedFunc) bool {
	runs, _ := r.l.table(s) // without it nothing lasts, and the segment is tried again later
	var all, lasts float64
	for _, run := range runs {
		n := min(lasting(run.Stream, Range{run.First, run.Next}, s.MaxTime), run.Messages)
		all, lasts = all+float64(run.Bytes), lasts+float64(run.Bytes)*float64(n)/float64(run.Messages)
	}
	return lasts > 0 && 2*lasts >= all
}

// compress replaces the rewriter's one segment with the same in a cold file.
func (w *rewriter) compress() error {
	l, s := w.l, w.in[0]
	in, err := l.openFor(w.job, s)
	if err != nil {
		return l.reportDamage(s, err)
	}
	if free, size := l.fs.Space(l.dir); free < size/compressFreeDivisor {
		w.job.Quota = compressQuota
	}
	made, err := s.Compress(w.job, in, w.filePath(), w.pause)
	_ = in.Close() // it was only read
	err = l.reportDamage(s, err)
	var side *format.Sidecar
	if err == nil && (made.Stored < s.Size || !l.Full()) { // a full disk cannot spare even the tables
		w.out = &segment{Segment: made, indexed: true, sample: s.sample}
		w.whole = true
		made.Named = true
		if side, err = w.writeSidecar(); err == nil {
			err = w.install(side)
		}
	}
	if !w.installed {
		w.discard(side)
	}
	return err
}

// Compressed is the size of the cold segments on the disk, and the size that they would have without compression.
func (l *Log) Compressed() (stored, plain int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if s.Cold() {
			stored, plain = stored+s.Stored, plain+s.Size
		}
	}
	return stored, plain
}
