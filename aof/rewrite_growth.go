package aof

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// What is left of a segment can be larger than all of it was. Each run of live messages needs a section of its own, and
// short runs out of a compressed batch are stored uncompressed, at up to record.ExpansionMax times the size.
//
// Only copying can tell. So a rewrite stops when it would outgrow a segment, and that one is then rewritten by itself:
// into cold files, so that the disk gains, and into several, so that whoever handles a segment uncompressed, such as a
// follower or a restore, needs no more space than for any other. If even those take more of the disk, the segment stays
// as it is, unless its dead data must go.

const (
	sidecarEntryBytes = 16 // the least that a section of a plain segment takes in its sidecar
	retryDivisor      = 8  // a segment that would grow is tried again when 1/n of its live bytes have died
)

var (
	errGrows       = errors.New("the rewritten segment would be larger than the old one")
	errNothingDead = errors.New("no section of the segment is all dead")
)

// growthRule says what a rewrite does about growing.
type growthRule uint8

const (
	stopGrowing  growthRule = iota // it fails with errGrows
	keepSections                   // it keeps all of a section if any of it is live
	splitFiles                     // it begins another file; the input is a single rewritten segment
)

// growth is what a rewriter knows about the sizes of its input and output.
type growth struct {
	rule   growthRule
	forced bool

	endMax    int64     // of the frames in the new file, once the segment that is being read is in it
	diskBytes int64     // of the segments so far, with their sidecars, less those of earlier
	sections  int64     // in the new file
	earlier   []newFile // of a split
}

// rewrite frees the dead data of a group's first segments, and returns how many segments are left for another call.
func (r *reclaimer) rewrite(group []*segment, mode rewriteMode, live Liveness, done *Reclaimed) (left int, err error) {
	w, err := r.rewriteOnce(group, mode, live, done)
	if !errors.Is(err, errGrows) {
		if !w.installed {
			return 0, err
		}
		done.noteRewrite(w)
		return len(group) - len(w.in), err
	}
	i := len(w.in) - 1
	if w.reading != nil {
		i = slices.Index(group, w.reading)
	}
	if i == 0 {
		return len(group) - 1, r.rewriteGrowing(group[0], mode, live, done)
	}
	left, err = r.rewrite(group[:i], mode, live, done)
	return left + len(group) - i, err
}

func (d *Reclaimed) noteRewrite(w *rewriter) {
	d.Rewritten += len(w.in)
	d.Files += len(w.growth.earlier) + 1
}

// rewriteGrowing rewrites a segment that has outgrown a single file of its size.
func (r *reclaimer) rewriteGrowing(s *segment, mode rewriteMode, live Liveness, done *Reclaimed) (err error) {
	l := r.l
	mode.cold, mode.growth = s.Cold() || l.o.CompressedBatches() || l.o.ColdBefore() != 0, splitFiles
	// Only a rewritten segment's header tells a start that the files of an unfinished split are leftovers.
	trimmed := !s.Rewritten()
	if trimmed {
		if s, err = r.dropDeadSections(s, live, done); s == nil {
			return err
		}
	}
	if mode.cold || mode.forced {
		w, err := r.rewriteOnce([]*segment{s}, mode, live, done)
		switch {
		case w.installed && trimmed:
			done.Files += len(w.growth.earlier)
		case w.installed:
			done.noteRewrite(w)
		case err == nil && mode.forced:
			return ErrDamaged // as eraseFrom concludes of a segment that is still there
		}
		if mode.forced || !errors.Is(err, errGrows) {
			return err
		}
	}
	if !trimmed {
		if s, err = r.dropDeadSections(s, live, done); s == nil {
			return err
		}
	}
	return r.leaveAsItIs(s, live)
}

// dropDeadSections frees what can go without splitting a section. It returns what is then the segment, or nil after an
// error or if s cannot be rewritten.
func (r *reclaimer) dropDeadSections(s *segment, live Liveness, done *Reclaimed) (*segment, error) {
	w, err := r.rewriteOnce([]*segment{s}, rewriteMode{cold: s.Cold(), growth: keepSections}, live, done)
	if errors.Is(err, errNothingDead) {
		return s, nil
	}
	if err != nil || !w.installed {
		return nil, err
	}
	done.noteRewrite(w)
	return w.out, nil
}

// leaveAsItIs keeps the planner from a segment until considerably more of it has died.
func (r *reclaimer) leaveAsItIs(s *segment, live Liveness) error {
	runs, err := r.l.table(s)
	if err != nil {
		return err
	}
	s.liveWhenGrown = countLive(runs, live).counted
	r.l.o.Logger.Info("a segment keeps some dead messages, because it would take more space without them",
		"segment", s.Path())
	return nil
}

// wouldGrow reports whether leaveAsItIs still holds.
func (s *segment) wouldGrow(w *liveEstimate) bool {
	return s.liveWhenGrown > 0 && w.counted > s.liveWhenGrown-s.liveWhenGrown/retryDivisor
}

// allowFor precedes the frames of each old segment.
func (w *rewriter) allowFor(s *segment) {
	g := &w.growth
	g.endMax = min(w.out.Extent.End+s.Size-BlockBytes, SegmentBytesMax)
	if g.rule == splitFiles {
		g.endMax = SegmentBytesMax
	}
	g.diskBytes += s.FileBytes()
	if info, err := w.l.fs.Stat(format.SidecarPath(w.l.dir, s.First)); err == nil {
		g.diskBytes += info.Size()
	}
	if s != w.in[0] && s == w.in[1] { // A merge is for having fewer files, and may pay for the tables of a cold one.
		g.diskBytes += coldBytesMin
	}
}

// makeRoom precedes the frame in w.frame, which has this index and so many sections.
func (w *rewriter) makeRoom(index uint64, sections uint32) error {
	g, size := &w.growth, int64(record.AlignedSize(len(w.frame)))
	if w.mustSplitFor(size) {
		if err := w.splitAt(index); err != nil {
			return err
		}
	}
	if w.out.Extent.End+size > g.endMax {
		return errGrows
	}
	g.sections += int64(sections)
	if w.compressed {
		return w.checkSpace(w.cold.Bytes())
	}
	return w.checkSpace(w.out.Extent.End + size + g.sections*sidecarEntryBytes)
}

// checkSpace judges the bytes that the new file and its sidecar take at least. A forced rewrite may use the reserve for
// a little more than the old files, but may not fill the disk.
func (w *rewriter) checkSpace(bytes int64) error {
	g := &w.growth
	switch over := bytes - g.diskBytes; {
	case over <= 0 || g.rule == keepSections:
		return nil
	case g.forced && (over <= fileBytes(w.in)/4+coldBytesMin || !w.l.ShortOfSpace()):
		return nil
	case g.forced && g.rule == splitFiles:
		return fmt.Errorf("the segment is larger without its dead messages: %w", syscall.ENOSPC)
	}
	return errGrows
}

// mustSplitFor reports whether a frame of this size needs another file.
func (w *rewriter) mustSplitFor(size int64) bool {
	l, x := w.l, &w.out.Extent
	if w.growth.rule != splitFiles || x.Frames == 0 || x.End+size <= l.o.SegmentBytes {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.keptBySplice(w.in[0])
}

// splitAt ends the new file before an index, and begins the next.
func (w *rewriter) splitAt(index uint64) error {
	g, old := &w.growth, w.reading
	w.reading = nil // what fails now says nothing of it
	w.out.Extent.Last = index - 1
	side, err := w.finishFiles()
	if err != nil {
		return err
	}
	g.earlier = append(g.earlier, newFile{w.out, side})
	g.diskBytes -= w.out.FileBytes() + int64(len(side.Data))
	g.sections, w.first = 0, index
	if err := w.beginFile(); err != nil {
		return err
	}
	w.out.Extent.Last, w.reading = old.Last, old
	return nil
}

// mayHaveGrown reports whether a segment may hold what a rewrite has left of compressed batches.
func (l *Log) mayHaveGrown(s *segment) bool { return s.Rewritten() && l.o.CompressedBatches() }
