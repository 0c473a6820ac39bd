package aof

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/slow"
	"ayder/internal/uring"
)

// allocator is the goroutine that prepares spares in advance, and hands them over in Log.ready. Writers stop if it is
// late, so it does nothing else on the disk, and is never throttled. An idle log keeps its spares, because making one
// again could cost a segment of zeros for every pause.
type allocator struct {
	worker
	l *Log

	// Under Log.mu, because placing a frame changes some of them.
	sequence    uint64 // of the last spare
	failing     bool   // the last step could not do its work
	dropped     bool   // DropSpares was called, and no frame has come since
	writesWhole bool   // see withdrawSpare
}

// step does all that is due, and returns when to retry what could not be done.
func (a *allocator) step() time.Duration {
	l := a.l
	if l.Err() != nil {
		return 0
	}
	defer l.recycleImages()
	if err := l.indexer.namingErr.Load(); err != nil {
		return a.failed("name a segment", *err)
	}
	l.useHugePages()
	alone := l.reserve.crowded()
	if alone {
		l.reserve.awaited.Store(true)
		l.reserve.writing.Lock()
		l.reserve.awaited.Store(false)
		defer l.reserve.writing.Unlock()
	}
	l.reserve.mu.Lock()
	defer l.reserve.mu.Unlock()
	freeing := l.budget.Freeing() > 0 // asked first, because a failed attempt removes a file too
	err := l.reserve.fill()
	for a.spareWanted() {
		if err == nil && l.indexer.holdsTooManyImages() {
			return 0 // it kicks the allocator after each segment
		}
		if !alone && l.reserve.crowded() { // the last spare was taken at once, or a large write has begun
			return time.Nanosecond
		}
		if err == nil {
			err = a.addSpare()
		}
		if NoSpace(err) && freeing {
			end := l.freeAtOnce()
			end()
			return time.Nanosecond
		}
		if err != nil {
			return a.failed("prepare a segment", err)
		}
	}
	a.succeeded()
	if err != nil {
		return allocatorRetry
	}
	l.zeroer.kick()
	return 0
}

// succeeded notes that all spares are there.
func (a *allocator) succeeded() {
	l := a.l
	l.mu.Lock()
	relieved := l.space.full && !a.sparesDropped()
	a.failing = false
	l.space.noInodes.Store(false)
	if relieved {
		l.space.setFull(false)
	}
	l.mu.Unlock()
	if relieved {
		l.o.Logger.Info("disk space is available again", "dir", l.dir)
		l.space.wakeRefused()
	}
}

// failed stops the log if the disk has failed, since a disk that cannot write zeros will not keep data. If space,
// descriptors or memory are short, it returns the delay until the next attempt. On a full disk Admit refuses before the
// capacity runs out (shortage.go).
func (a *allocator) failed(op string, err error) time.Duration {
	l := a.l
	switch {
	case errors.Is(err, ErrClosed):
		return 0
	case disk.Failed(err):
		l.fail(op, err)
		return 0
	}
	l.mu.Lock()
	first, changed := !a.failing, l.space.full != NoSpace(err)
	a.failing = true
	l.space.setFull(NoSpace(err))
	l.space.noInodes.Store(errors.Is(err, disk.ErrNoInodes))
	l.mu.Unlock()
	if changed {
		l.space.wakeRefused() // those that wait get another answer now
	}
	if first {
		l.o.Logger.Warn("cannot "+op+"; retrying", "dir", l.dir, "every", allocatorRetry, "err", err)
	}
	return allocatorRetry
}

// spareWanted reports whether fewer spares are ready than Admit needs besides the active segment, and at least one.
func (a *allocator) spareWanted() bool {
	l := a.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.sparesDropped() {
		return false
	}
	return (len(l.ready) < a.sparesWanted() || a.oversizedBytes() > 0) && l.failure.Load() == nil
}

func (a *allocator) sparesWanted() int {
	perSegment := (a.l.o.SegmentBytes - BlockBytes) / a.l.space.largestFrameBytes()
	return int(max(1, (a.l.space.framesNeeded.Load()+perSegment-1)/perSegment))
}

// addSpare makes a spare and gives it to the writers.
func (a *allocator) addSpare() error {
	size, err := a.nextSpareBytes()
	if err != nil {
		return err
	}
	s, err := a.makeSpare(size)
	if err != nil {
		return err
	}
	a.addReady(s)
	a.l.reuseImage()
	a.l.space.wakeRefused()
	return nil
}

// addFirstSpare is addSpare for Open, which a full disk must not stop.
func (a *allocator) addFirstSpare() error {
	err := a.addSpare()
	if NoSpace(err) {
		a.failed("prepare a segment", err)
		return nil
	}
	return err
}

// adoptSpare gives the writers a spare that recovery found.
func (a *allocator) adoptSpare(path string, h format.SegmentHeader) error {
	img, err := a.l.pool.fresh(h.Size)
	if err != nil {
		return err
	}
	spare, err := a.openSpare(path, h, img)
	if err != nil {
		img.release()
		return err
	}
	spare.unwritten = disk.Unwritten(spare.file, BlockBytes)
	a.addReady(spare)
	return nil
}

func (a *allocator) addReady(s *segment) {
	l := a.l
	l.mu.Lock()
	defer l.mu.Unlock()
	at := len(l.ready)
	if s.Size > l.o.SegmentBytes {
		at = 0 // a frame waits for it
	}
	l.ready = slices.Insert(l.ready, at, s)
	l.space.recount()
	l.wakeThread()
}

// makeSpare creates one spare under a temporary name and renames it once it is durable, so a "ready" spare is complete.
// It allocates the memory first, so nothing is written if that fails. It removes the remains of a failed attempt, which
// may be what is filling the disk.
func (a *allocator) makeSpare(size int64) (s *segment, err error) {
	l := a.l
	job := l.budget.Begin(slow.NewSegment)
	defer job.End()
	job.Quota = pacing.AtOnce
	img, err := l.pool.fresh(size)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	a.sequence++
	h := format.SegmentHeader{
		Size: size, Seed: l.o.newSeed(), Sequence: a.sequence, CreatedMs: uint64(time.Now().UnixMilli()), Log: l.id,
	}
	l.mu.Unlock()
	tmp := format.SparePath(l.dir, h.Sequence, disk.TmpSuffix)
	ready := format.SparePath(l.dir, h.Sequence, format.ReadySuffix)
	written, err := a.writeSpare(job, tmp, &h)
	if err == nil {
		err = l.fs.Rename(tmp, ready)
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err == nil {
		s, err = a.openSpare(ready, h, img)
	}
	if err != nil {
		img.release()
		_ = l.fs.Remove(tmp)
		_ = l.fs.Remove(ready)
		return nil, fmt.Errorf("%s: %w", ready, err)
	}
	s.unwritten = written
	return s, nil
}

// openSpare makes the segment of a ready spare. The image is the segment's if there is no error.
func (a *allocator) openSpare(path string, h format.SegmentHeader, img *image) (*segment, error) {
	file, err := a.l.fs.Open(path, WriteThrough)
	if err != nil {
		return nil, err
	}
	s := &segment{Segment: format.NewSegment(h, path, 0), file: file}
	s.ReserveMarks()
	s.img.Store(img)
	return s, nil
}

// writeSpare allocates the file, writes its header block, and syncs. It goes on with zeros until the first write
// since Open comes, or to the end if the file system cannot allocate ahead, and returns how far it has written.
func (a *allocator) writeSpare(fsys FS, path string, h *format.SegmentHeader) (written int64, err error) {
	f, err := fsys.Open(path, CreateBlocks)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	chunk, err := uring.Anon(int(min(spareChunkBytes, h.Size)))
	if err != nil {
		return 0, err
	}
	defer disk.MustFree(chunk)
	if err := disk.Preallocate(f, 0, h.Size); err != nil {
		return 0, err
	}
	allocated, err := f.Size()
	if err != nil {
		return 0, err
	}
	h.Put(chunk)
	for written < h.Size {
		part := chunk[:min(int64(len(chunk)), h.Size-written)]
		if allocated == h.Size && a.leavesZerosForLater() {
			if written > 0 {
				break
			}
			part = part[:BlockBytes]
		}
		if err := disk.WriteBlocks(f, part, written); err != nil {
			return 0, err
		}
		if a.stopping() {
			return 0, ErrClosed
		}
		written += int64(len(part))
		clear(chunk[:BlockBytes])
	}
	defer disk.DropCache(f)
	return written, f.Sync()
}

// leavesZerosForLater is true once anybody has appended since Open, or has tried to.
func (a *allocator) leavesZerosForLater() bool {
	l := a.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return !a.writesWhole && (l.growth() > 0 || l.stats.Refused.Load() > 0 || l.space.awaitedBytes > 0)
}
