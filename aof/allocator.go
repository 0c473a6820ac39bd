package aof

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/slow"
	"ayder/internal/uring"
)

// allocator is the log's file goroutine. It renames segments that came into use, keeps image memory within its limit,
// and prepares spares in advance, handing them over in Log.ready. An idle log keeps its spares, because making one
// again could cost a segment of zeros for every pause.
type allocator struct {
	worker
	l *Log

	// Under Log.mu, because placing a frame changes some of them.
	unnamed  []*segment // in use under a spare's name
	sequence uint64     // of the last spare
	failing  bool       // the last step could not do its work
	dropped  bool       // DropSpares was called, and no frame has come since

	largeCommitExcess int64 // bytes by which recent commits have exceeded Options.largeCommitBytes
	zerosPending      bool  // some were left out, and are due when largeCommitExcess is 0
}

// step does all that is due, and returns when to retry what could not be done.
func (a *allocator) step() time.Duration {
	l := a.l
	if l.Err() != nil {
		return 0
	}
	if err := a.nameSegments(); err != nil {
		return a.failed("name a segment", err)
	}
	a.releaseImages()
	a.evictImages()
	a.useHugePages()
	alone := l.reserve.crowded()
	if alone {
		l.reserve.writing.Lock()
		defer l.reserve.writing.Unlock()
	}
	l.reserve.mu.Lock()
	defer l.reserve.mu.Unlock()
	freeing := l.budget.Freeing() > 0 // asked first, because a failed attempt removes a file too
	err := l.reserve.fill()
	for a.spareWanted() {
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
	return a.zeroAhead()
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

// spareTaken notes that a spare has become the active segment: it needs a name and a successor. Under Log.mu.
func (a *allocator) spareTaken(s *segment) {
	a.unnamed = append(a.unnamed, s)
	a.kick()
}

// nameSegments renames segments in use to their first index.
func (a *allocator) nameSegments() error {
	a.l.maintenance.Lock()
	defer a.l.maintenance.Unlock()
	return a.nameAll()
}

// nameAll is nameSegments with maintenance held.
func (a *allocator) nameAll() error {
	l := a.l
	for {
		l.mu.Lock()
		if len(a.unnamed) == 0 {
			l.mu.Unlock()
			return nil
		}
		s := a.unnamed[0]
		l.mu.Unlock()
		path := format.SegmentPath(l.dir, s.First)
		if err := l.fs.Rename(s.Path(), path); err != nil {
			return err
		}
		s.SetPath(path) // at once: the next attempt, if the sync fails, goes by it
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
		l.mu.Lock()
		s.Named = true
		a.unnamed = append(a.unnamed[:0], a.unnamed[1:]...)
		l.mu.Unlock()
		l.indexer.kick()
	}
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
	a.evictImages()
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
	job.Quota = max(job.Quota, 3*size/2/max(l.space.headroom(), BlockBytes)+1) // done when a third of that is left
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

// writeSpare allocates the file, writes its header block, and syncs. It goes on with zeros for as long as they pay, or
// to the end if the file system cannot allocate ahead, and returns how far it has written.
func (a *allocator) writeSpare(fsys FS, path string, h *format.SegmentHeader) (written int64, err error) {
	f, err := fsys.Open(path, CreateBlocks)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	chunk, err := uring.Anon(int(min(zeroChunkBytes, h.Size)))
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
		if allocated == h.Size && !a.zerosWorthwhile() {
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
		a.releaseImages()
	}
	defer disk.DropCache(f)
	return written, f.Sync()
}

// evictImages gives up the oldest images while they and those kept for reuse are over the bound, and unmaps what nobody
// needs. Only segments with a sidecar may lose their image: their index entries are on disk.
func (a *allocator) evictImages() {
	l := a.l
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	for _, s := range a.imagesToDrop() {
		l.index.dropHeapEntries(s)
		l.mu.Lock()
		s.Marks = nil // the sidecar has the marks
		l.mu.Unlock()
		s.dropImage()
	}
	if !l.o.LowMemory {
		a.reuseImage()
	}
	l.pool.trim(l.o.imagesKept())
}

// reuseImage gives the next spare memory that has been used before, which saves the writers its page faults. The other
// spares keep their new mappings, which take no memory, so that it does not matter how many there are.
func (a *allocator) reuseImage() {
	l := a.l
	var untouched []byte
	l.mu.Lock()
	if len(l.ready) > 0 {
		untouched = l.ready[0].img.Load().reuse()
	}
	l.mu.Unlock()
	l.pool.unmap(untouched)
}

// useHugePages makes the first use of the active image cheaper while commits are large. A small one should not have to
// wait for megabytes to be cleared.
func (a *allocator) useHugePages() {
	a.l.mu.Lock()
	s, large := a.l.active, a.largeCommitExcess > 0
	a.l.mu.Unlock()
	if s == nil || !large {
		return
	}
	if img := s.acquireImage(); img != nil {
		disk.UseHugePages(img.mem)
		img.release()
	}
}

func (a *allocator) imagesToDrop() (drop []*segment) {
	l := a.l
	l.mu.Lock()
	defer l.mu.Unlock()
	total := l.o.reusedImageBytes()
	for i := len(l.segs) - 1; i >= 0; i-- {
		if l.segs[i].img.Load() == nil {
			continue
		}
		total += l.segs[i].Size
		if total > l.o.TailBytes && l.segs[i].indexed {
			drop = append(drop, l.segs[i])
		}
	}
	return drop
}
