package aof

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// A lost oldest segment would look like one that was dropped. So a marker says where the log must begin (markers.go),
// and moves before any segment is dropped. A log that begins later has lost its front, unless its owner needs nothing
// from there: a restore, an install and an older release all leave the marker behind. A placeholder stands for a lost
// front (placeholder.go), until it is refilled or all that it held has died.
//
// Backups and older releases have no marker, and go by the offsets that are missing. A compacted stream lacks offsets
// anyway. So from an index that the owner names (Options.KeepFrom), no segment is dropped. Dead ones are rewritten
// instead, to a bare header.

// Begin is the first index that a segment stands for, or 0 in an empty log.
func (l *Log) Begin() uint64 {
	if s := l.segmentFrom(0); s != nil {
		return s.First
	}
	return 0
}

// CheckFront finds out whether the oldest segments are lost, and reports it as damage. The owner calls it once, when it
// has applied the log up to ReliesOn, and before any other use. needed is asked only if the log begins later than it
// must. It returns the offsets that the owner's state may need from before Begin.
func (l *Log) CheckFront(needed func() map[record.Stream]Range) error {
	if err := l.noteCommitted(); err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	must, begin := max(l.markers.begin.get(), 1), l.Begin()
	if begin <= must {
		return nil
	}
	if lost := needed(); len(lost) > 0 {
		l.prependLostFront(must, begin-1, lost)
	} else if err := l.markers.begin.raise(begin); err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	return nil
}

func (l *Log) prependLostFront(first, last uint64, lost map[record.Stream]Range) {
	s := l.newAbsent(first, last, lost)
	l.prepend(s)
	_ = l.reportDamage(s, &Damage{
		File: s.Path(), Index: first, Lost: last, Reason: "the oldest segments are missing",
	})
}

// lostFront returns the placeholder of a lost front, or nil.
func (l *Log) lostFront() *segment {
	if s := l.segmentFrom(0); s != nil && s.lost != nil {
		return s
	}
	return nil
}

// DropLostFront forgets a lost front once nothing that it may have held is alive. live must not go by a scan of the
// log, which cannot have seen those messages. It blocks, and may be called from any goroutine.
func (l *Log) DropLostFront(live Liveness) error {
	s := l.lostFront()
	if s == nil {
		return nil
	}
	for stream, r := range s.lost {
		if live.Count(stream, r.First, r.Next) > 0 {
			return nil
		}
	}
	l.reclaimer.mu.Lock()
	defer l.reclaimer.mu.Unlock()
	// An older checkpoint in the lost part cannot be replayed from anyway, and a quiet log would never replace it.
	if err := l.drop(min(s.Last+1, l.checkpoints.newest.Load())); err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	if s.removed.Load() {
		l.o.Logger.Info("the missing segments are no longer needed", "dir", l.dir, "last", s.Last)
	}
	return nil
}

// skipLostFront passes a lost front in a search by time if the first message that is left was stored before sinceMs,
// so that the newer ones can still be found.
func (r *Reader) skipLostFront(s record.Stream, offset, end, sinceMs uint64) uint64 {
	if !r.log.everDamaged.Load() {
		return offset
	}
	front := r.log.lostFront()
	if front == nil || offset >= front.lost[s].Next {
		return offset
	}
	next := front.lost[s].Next
	// If this fails, the search meets the damage.
	_, _ = r.readStored(s, next, math.MaxUint64, true, func(sec record.Section) bool {
		if sec.FrameMs < sinceMs {
			offset = min(next, end)
		}
		return false
	})
	return offset
}

// preserveLogStart makes the log begin at or before the index of Options.KeepFrom, unless a file is lost. A bare header
// then stands for the segments that were dropped earlier. Reclaim and Erase do this before they remove anything.
func (r *reclaimer) preserveLogStart() error {
	l := r.l
	r.keepFrom = math.MaxUint64
	if l.o.KeepFrom != nil {
		r.keepFrom = l.o.KeepFrom()
	}
	if l.Begin() <= r.keepFrom || l.lostFront() != nil {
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
	w.job.Quota = pacing.AtOnce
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
	l.prepend(w.out)
	return nil
}

// prepend puts a segment without messages in front of the log, in memory.
func (l *Log) prepend(s *segment) {
	l.lookupMu.Lock()
	defer l.lookupMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segs = slices.Concat([]*segment{s}, l.segs)
	l.frames.forgetHints()
}
