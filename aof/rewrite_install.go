package aof

import (
	"errors"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// newFile is a segment and its sidecar, which are durable under their temporary names.
type newFile struct {
	*segment
	side *format.Sidecar
}

// install puts the new files in the place of the old ones. side is the sidecar of the last.
func (w *rewriter) install(side *format.Sidecar) error {
	l := w.l
	if err := l.noteCommitted(); err != nil {
		return err
	}
	defer l.closeReaders()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if err := l.expandSharedSummaries(w.in); err != nil {
		return err
	}
	files := append(slices.Clone(w.growth.earlier), newFile{w.out, side})
	if err := w.nameLaterFiles(files[1:]); err != nil {
		return err
	}
	release := disk.KeepLinked(l.fs, files[0].Path())
	if err := w.swapIn(files); err != nil {
		return errors.Join(err, release(), w.removeLaterFiles(files[1:]))
	}
	l.unreleased = append(l.unreleased, release)
	return l.removeSegments(w.in[1:])
}

// nameLaterFiles durably gives their names to all but the first file of a split. Until that has replaced the old
// segment, they lie within its range, so a start takes them for leftovers. Under maintenance.
func (w *rewriter) nameLaterFiles(later []newFile) error {
	l := w.l
	if len(later) == 0 {
		return nil
	}
	if !w.inputIsCurrent() {
		return format.ErrGone
	}
	if err := l.removeSegments(nil); err != nil { // one of them may have the same name
		return err
	}
	var err error
	for i := 0; i < len(later) && err == nil; i++ {
		err = l.fs.Rename(newSegmentPath(w.dir, later[i].First), later[i].Path())
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		return errors.Join(err, w.removeLaterFiles(later))
	}
	return nil
}

// removeLaterFiles undoes nameLaterFiles.
func (w *rewriter) removeLaterFiles(later []newFile) error {
	if len(later) == 0 {
		return nil
	}
	return w.l.removeSegments(segmentsOf(later))
}

func segmentsOf(files []newFile) (segs []*segment) {
	for _, f := range files {
		segs = append(segs, f.segment)
	}
	return segs
}

// swapIn makes the new files part of the log, on disk and in memory.
func (w *rewriter) swapIn(files []newFile) error {
	l := w.l
	l.lookupMu.Lock()
	defer l.lookupMu.Unlock()
	l.files.renameMu.Lock()
	defer l.files.renameMu.Unlock()
	if !w.inputIsCurrent() {
		return format.ErrGone
	}
	if err := l.fs.Rename(newSegmentPath(w.dir, files[0].First), files[0].Path()); err != nil {
		return err
	}
	for _, f := range files {
		if err := l.fs.Rename(newSidecarPath(w.dir, f.First), format.SidecarPath(l.dir, f.First)); err != nil {
			l.o.Logger.Warn(
				"cannot rename sidecar; it will be rebuilt at the next start", "segment", f.Path(), "err", err)
		}
		l.files.keepSidecar(f.segment, f.side)
	}
	w.installed = true
	now := segmentsOf(files)
	w.replaceInList(now)
	l.unindex(w.in, now...)
	for _, s := range w.in {
		s.markRemoved()
		s.dropImage()
	}
	l.frames.close()
	return nil
}

// inputIsCurrent reports whether the old segments are still the log's, and may still be merged or split.
func (w *rewriter) inputIsCurrent() bool {
	l, segs := w.l, w.in
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segs, segs[0])
	return i >= 0 && len(l.segs)-i >= len(segs) && slices.Equal(l.segs[i:i+len(segs)], segs) &&
		!slices.ContainsFunc(segs[1:], l.atSpliceBoundary) &&
		(len(w.growth.earlier) == 0 || !l.keptBySplice(segs[0]))
}

// replaceInList puts the new segments in the place of the old ones.
func (w *rewriter) replaceInList(now []*segment) {
	l := w.l
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segs, w.in[0])
	l.segs = slices.Concat(l.segs[:i], now, w.rest, l.segs[i+len(w.in):])
	l.frames.forgetHints()
	if !w.whole {
		l.wholeFrom = l.durable.Load()
	}
}

// discard removes the files of a failed rewrite. It is best effort, since the next start does it too.
func (w *rewriter) discard(side *format.Sidecar) {
	remove := func(first uint64, side *format.Sidecar) {
		if side != nil {
			side.Close()
		}
		_ = w.l.files.removeIfThere(newSegmentPath(w.dir, first))
		_ = w.l.files.removeIfThere(newSidecarPath(w.dir, first))
	}
	for _, f := range w.growth.earlier {
		remove(f.First, f.side)
	}
	remove(w.first, side)
}
