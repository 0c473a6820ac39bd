package aof

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"ayder/aof/internal/format"
	"ayder/internal/slow"
)

// A lost oldest segment looks like one that was dropped. Usually the offsets that are missing give it away, but a
// compacted stream lacks offsets anyway. So from an index that the owner names (Options.KeepFrom), no segment is
// dropped. Dead ones are rewritten instead, to a bare header, and a log that begins later has lost a file.

// Begin is the first index that a segment stands for, or 0 in an empty log.
func (l *Log) Begin() uint64 {
	if s := l.segmentFrom(0); s != nil {
		return s.First
	}
	return 0
}

// logStartLost reports that the indexes before Begin were not all dead.
func (l *Log) logStartLost() (lost bool) {
	if l.o.KeepFrom != nil {
		_, lost = l.o.KeepFrom()
	}
	return lost
}

// preserveLogStart makes the log begin at or before the index of Options.KeepFrom, unless a file is lost. A bare header
// then stands for the segments that were dropped earlier. Reclaim and Erase do this before they remove anything.
func (r *reclaimer) preserveLogStart() error {
	l, lost := r.l, false
	r.keepFrom = math.MaxUint64
	if l.o.KeepFrom != nil {
		r.keepFrom, lost = l.o.KeepFrom()
	}
	if lost || l.Begin() <= r.keepFrom {
		return nil
	}
	if err := l.WithReserve(func() error { return l.prependEmptySegment(r.keepFrom) }); err != nil {
		return fmt.Errorf("write a segment for the indexes that were dropped: %w", err)
	}
	return nil
}

// prependEmptySegment adds a rewritten segment without frames, from first up to where the log begins.
func (l *Log) prependEmptySegment(first uint64) error {
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if err := l.removeSegments(nil); err != nil { // one of them may have the same name
		return err
	}
	w := newRewriter(l, slow.Rewrite, &segment{Segment: format.NewSegment(format.SegmentHeader{}, "", first)})
	side, err := w.writeFiles(func() error {
		w.out.Extent.Last = l.Begin() - 1
		return nil
	})
	if err == nil {
		err = errors.Join(l.fs.Rename(w.filePath(), w.out.Path()),
			l.fs.Rename(w.sidePath(), format.SidecarPath(l.dir, first)), l.fs.SyncDir(l.dir))
	}
	if err != nil {
		w.discard(side)
		return err
	}
	l.files.keepSidecar(w.out, side)
	l.lookupMu.Lock()
	defer l.lookupMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segs = slices.Concat([]*segment{w.out}, l.segs)
	l.frames.forgetHints()
	return nil
}
