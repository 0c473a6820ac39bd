package aof

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/uring"
)

// allocate is one step of the allocator, the log's goroutine for files: it renames segments that were taken into use,
// keeps the memory of images within its limit, and makes spares ahead of need. It returns when to retry what could not
// be done.
func (l *Log) allocate() time.Duration {
	if l.Err() != nil {
		return 0
	}
	if err := l.nameSegments(); err != nil {
		return l.allocationFailed("name a segment", err)
	}
	l.evictImages()
	l.reserving.Lock()
	defer l.reserving.Unlock()
	err := l.fillReserve()
	for l.spareWanted() {
		if err == nil {
			err = l.addSpare()
		}
		if err != nil {
			return l.allocationFailed("prepare a segment", err)
		}
	}
	l.allocationSucceeded()
	if err != nil {
		return allocatorRetry
	}
	return 0
}

// allocationSucceeded notes that all spares are there.
func (l *Log) allocationSucceeded() {
	l.mu.Lock()
	relieved := l.full && !l.sparesDropped()
	l.allocationFailing = false
	if relieved {
		l.setFull(false)
	}
	l.mu.Unlock()
	if relieved {
		l.o.Logger.Info("the disk has space again", "dir", l.dir)
		l.wakeRefused()
	}
}

// allocationFailed stops the log if the disk has failed: one that cannot write zeros will not keep data. If space,
// descriptors or memory are short it returns the time until the next attempt. On a full disk Admit refuses before the
// room runs out (shortage.go).
func (l *Log) allocationFailed(op string, err error) time.Duration {
	switch {
	case errors.Is(err, ErrClosed):
		return 0
	case disk.Failed(err):
		l.fail(op, err)
		return 0
	}
	l.mu.Lock()
	first, changed := !l.allocationFailing, l.full != NoSpace(err)
	l.allocationFailing = true
	l.setFull(NoSpace(err))
	l.mu.Unlock()
	if changed {
		l.wakeRefused() // those that wait get another answer now
	}
	if first {
		l.o.Logger.Warn("cannot "+op+"; trying again", "dir", l.dir, "every", allocatorRetry, "err", err)
	}
	return allocatorRetry
}

// nameSegments renames segments in use to their first index.
func (l *Log) nameSegments() error {
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	return l.nameAll()
}

// nameAll is nameSegments with maintenance held.
func (l *Log) nameAll() error {
	for {
		l.mu.Lock()
		if len(l.unnamed) == 0 {
			l.mu.Unlock()
			return nil
		}
		s := l.unnamed[0]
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
		l.unnamed = append(l.unnamed[:0], l.unnamed[1:]...)
		l.mu.Unlock()
		l.indexer.kick()
	}
}

// spareWanted tells whether fewer spares are ready than Admit needs besides the active segment, and at least one.
func (l *Log) spareWanted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sparesDropped() || l.sparesShrunk && l.room.Load() >= l.need.Load() {
		return false
	}
	return (len(l.ready) < l.sparesWanted() || l.oversized() > 0) && l.failure.Load() == nil
}

func (l *Log) sparesWanted() int {
	perSegment := (l.o.SegmentBytes - BlockBytes) / l.largest()
	return int(max(1, (l.need.Load()+perSegment-1)/perSegment))
}

// addSpare makes a spare and gives it to the writers.
func (l *Log) addSpare() error {
	size, err := l.nextSpareBytes()
	if err != nil {
		return err
	}
	s, err := l.makeSpare(size)
	if err != nil {
		return err
	}
	l.addReady(s)
	l.wakeRefused()
	return nil
}

func (l *Log) addReady(s *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := len(l.ready)
	if s.Size > l.o.SegmentBytes {
		at = 0 // a frame waits for it
	}
	l.ready = slices.Insert(l.ready, at, s)
	l.countRoom()
	l.wakeThread()
}

// wakeRefused tells the writers that Admit turned away to ask again.
func (l *Log) wakeRefused() {
	l.mu.Lock()
	refused := l.refused
	l.refused = 0
	l.mu.Unlock()
	l.wakeWriters(refused)
}

// makeSpare makes one spare under a temporary name and renames it when it is durable, so a "ready" spare is complete.
// It takes the memory first, so that nothing is written in vain when that is short. What a failed attempt leaves may be
// what fills the disk, so it is removed.
func (l *Log) makeSpare(size int64) (s *segment, err error) {
	img, err := l.newImage(size)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.sequence++
	h := format.SegmentHeader{
		Size: size, Seed: l.o.newSeed(), Sequence: l.sequence, CreatedMs: uint64(time.Now().UnixMilli()), Log: l.id,
	}
	l.mu.Unlock()
	tmp := format.SparePath(l.dir, h.Sequence, disk.TmpSuffix)
	ready := format.SparePath(l.dir, h.Sequence, format.ReadySuffix)
	err = l.writeSpare(tmp, &h)
	if err == nil {
		err = l.fs.Rename(tmp, ready)
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err == nil {
		s, err = l.openSpare(ready, h, img)
	}
	if err != nil {
		img.release()
		_ = l.fs.Remove(tmp)
		_ = l.fs.Remove(ready)
		return nil, fmt.Errorf("%s: %w", ready, err)
	}
	return s, nil
}

// newImage returns the memory of a segment that is to be written to, within the bound if that can be.
func (l *Log) newImage(size int64) (*image, error) {
	l.evictImages()
	return l.pool.get(size)
}

// openSpare makes the segment of a ready spare. The image is the segment's if there is no error.
func (l *Log) openSpare(path string, h format.SegmentHeader, img *image) (*segment, error) {
	file, err := l.fs.Open(path, WriteThrough)
	if err != nil {
		return nil, err
	}
	s := &segment{Segment: format.NewSegment(h, path, 0), file: file}
	s.ReserveMarks()
	s.img.Store(img)
	return s, nil
}

// writeSpare writes the header block and zeros, and syncs.
//
// A synced write into blocks that were written before costs half as much as one into new blocks: it needs no allocation
// and no metadata.
func (l *Log) writeSpare(path string, h *format.SegmentHeader) (err error) {
	f, err := l.fs.Open(path, CreateBlocks)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	chunk, err := uring.Anon(int(min(zeroChunkBytes, h.Size)))
	if err != nil {
		return err
	}
	defer disk.MustFree(chunk)
	if err := disk.Preallocate(f, 0, h.Size); err != nil {
		return err
	}
	h.Put(chunk)
	for at := int64(0); at < h.Size; at += int64(len(chunk)) {
		part := chunk[:min(int64(len(chunk)), h.Size-at)]
		if err := l.paced(func() error { return disk.WriteBlocks(f, part, at) }); err != nil {
			return err
		}
		clear(chunk[:BlockBytes])
	}
	if err := f.Sync(); err != nil {
		return err
	}
	disk.DropCache(f)
	return nil
}

// paced runs a write and then pauses for as long as it took, to leave the disk to commits, unless room is short.
func (l *Log) paced(write func() error) error {
	started := time.Now()
	err := write()
	if l.o.manual || err != nil {
		return err
	}
	if l.allocator.stop != nil && l.allocator.halting() {
		return ErrClosed
	}
	if l.room.Load() >= 2*l.need.Load() {
		time.Sleep(time.Since(started))
	}
	return nil
}

// evictImages gives up the oldest images while all of them, spares included, are over the bound, and unmaps what nobody
// needs. Only segments with a sidecar may lose their image: their index entries are on disk.
func (l *Log) evictImages() {
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	for _, s := range l.imagesToDrop() {
		l.index.dropHeapEntries(s)
		l.mu.Lock()
		s.Marks = nil // the sidecar has the marks
		l.mu.Unlock()
		s.dropImage()
	}
	l.pool.trim(imagesKept)
}

func (l *Log) imagesToDrop() (drop []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	total := l.o.SegmentBytes // the next spare's
	for _, s := range l.ready {
		total += s.Size
	}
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
