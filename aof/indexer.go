package aof

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/slow"
)

// indexer does what follows a roll. It renames the new segment. When the full one is durable, it writes the sidecar,
// closes the file, and gives up old images. A second goroutine then calls OnSealed. That may last for several segments,
// which keep their images until they have their sidecars.
type indexer struct {
	worker
	announcer worker
	l         *Log
	indexing  sync.Mutex // one sidecar at a time; taken before Log.maintenance
	unnamed   []*segment // in use under a spare's name; under Log.mu
	sealed    []*segment // full segments that have no sidecar yet, oldest first; under Log.mu
	done      []uint64   // the last indexes of those that have one, for OnSealed; under Log.mu

	// namingErr is why the last rename has failed. The allocator reports it, since it decides whether the disk is full.
	namingErr atomic.Pointer[error]
}

// add queues a segment that was just sealed. Under Log.mu.
func (x *indexer) add(s *segment) { x.sealed = append(x.sealed, s) }

// kickIfDurable has the oldest segment that waits finished, if it is durable. Under Log.mu.
func (x *indexer) kickIfDurable() {
	if len(x.sealed) > 0 && x.l.durable.Load() >= x.sealed[0].Last {
		x.kick()
	}
}

// forgetRemoved takes the segments that were cut off the log out of the queue. Under Log.mu.
func (x *indexer) forgetRemoved() {
	x.sealed = slices.DeleteFunc(x.sealed, func(s *segment) bool { return s.removed.Load() })
}

// nameLater queues a spare that has become the active segment. Under Log.mu.
func (x *indexer) nameLater(s *segment) {
	x.unnamed = append(x.unnamed, s)
	x.kick()
}

// late reports whether indexing must stop resting, long before holdsTooManyImages.
func (x *indexer) late() bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(x.sealed) > 1 || l.pos > l.o.SegmentBytes/indexLateDivisor
}

// holdsTooManyImages reports whether the segments that wait for their sidecars fill the memory for images. No spare is
// made then, so that writers slow down to what the indexer manages at full speed.
func (x *indexer) holdsTooManyImages() bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	most := int(max(unindexedMin, l.o.TailBytes/l.o.SegmentBytes))
	return len(x.sealed) >= most && x.sealed[0].Last <= l.durable.Load()
}

// step names and finishes every segment that is ready for it.
func (x *indexer) step() (again time.Duration) {
	x.l.evictImages()
	for x.l.Err() == nil {
		again = x.tryNaming()
		if !x.finishNext() {
			break
		}
		x.announcer.kick()
	}
	return again
}

// tryNaming returns the delay until the next attempt, or 0 if all segments have their names.
func (x *indexer) tryNaming() time.Duration {
	err := x.nameSegments()
	if err == nil {
		if x.namingErr.Swap(nil) != nil {
			x.l.allocator.kick()
		}
		return 0
	}
	if disk.Failed(err) { // at once, because a failed sync is never retried
		x.l.fail("name a segment", err)
	}
	x.namingErr.Store(&err)
	x.l.allocator.kick()
	return allocatorRetry
}

// nameSegments renames segments in use to their first index.
func (x *indexer) nameSegments() error {
	x.l.maintenance.Lock()
	defer x.l.maintenance.Unlock()
	return x.nameAll()
}

// nameAll is nameSegments with maintenance held.
func (x *indexer) nameAll() error {
	l := x.l
	for {
		l.mu.Lock()
		if len(x.unnamed) == 0 {
			l.mu.Unlock()
			return nil
		}
		s := x.unnamed[0]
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
		x.unnamed = append(x.unnamed[:0], x.unnamed[1:]...)
		l.mu.Unlock()
	}
}

// announce calls OnSealed for the segments that have been finished.
func (x *indexer) announce() time.Duration {
	x.l.mu.Lock()
	done := x.done
	x.done = nil
	x.l.mu.Unlock()
	for _, last := range done {
		if x.l.o.OnSealed != nil {
			x.l.o.OnSealed(last)
		}
	}
	if len(done) > 0 {
		x.l.summarize()
	}
	return 0
}

// finishNext does all but call OnSealed for the oldest full segment, and reports whether one was ready for it.
func (x *indexer) finishNext() bool {
	if !x.indexNext() {
		return false
	}
	x.l.evictImages()
	x.l.allocator.kick()
	return true
}

// indexNext makes the sidecar of the oldest full segment and closes its file, and reports whether one was ready for it.
func (x *indexer) indexNext() bool {
	l := x.l
	x.indexing.Lock()
	defer x.indexing.Unlock()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	s := x.nextSealed()
	if s == nil {
		return false
	}
	defer l.o.Slow.Begin(slow.Index).End()
	err := x.writeSidecar(s)
	if s.removed.Load() {
		return true
	}
	if err != nil { // The sidecar is derived: until the next Open makes it again it lives in memory.
		l.o.Logger.Warn("cannot write sidecar", "segment", s.Path(), "err", err)
	}
	if err := x.retire(s); err != nil {
		l.o.Logger.Warn("cannot close sealed segment", "segment", s.Path(), "err", err)
	}
	return true
}

// nextSealed returns the oldest full segment if it is durable and renamed, or else nil. It must be renamed because with
// a sidecar it may lose its image, and readers then open it by name.
func (x *indexer) nextSealed() *segment {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(x.sealed) == 0 || l.failure.Load() != nil {
		return nil
	}
	if s := x.sealed[0]; s.Named && s.Last <= l.durable.Load() {
		return s
	}
	return nil
}

// writeSidecar makes the segment's sidecar and leaves it in s.side: mapped, or in memory if it could not be written.
// The caller holds Log.maintenance, which is released for all that is throttled. If a truncation removes the segment
// meanwhile, it gets no sidecar.
func (x *indexer) writeSidecar(s *segment) (err error) {
	l := x.l
	job := l.budget.Job(slow.Index)
	if img := s.acquireImage(); img != nil {
		s.SumImage(img.mem, func(bytes int64) bool { return x.unlocked(s, func() { job.Pause(bytes) }) })
		img.release()
	}
	if s.removed.Load() {
		return format.ErrGone
	}
	c := format.EncodeSidecar(s.Segment)
	path := format.SidecarPath(l.dir, s.First)
	tmp := path + disk.TmpSuffix
	if !x.unlocked(s, func() { err = disk.WriteSynced(job, tmp, c.Data) }) {
		_ = l.fs.Remove(tmp) // or else the next start does
		return format.ErrGone
	}
	var mapped *format.Sidecar
	if err == nil {
		mapped, err = x.installSidecar(tmp, path)
	}
	if err != nil {
		_ = l.fs.Remove(tmp) // it may be what fills the disk
		mapped = c
	}
	l.files.keepSidecar(s, mapped)
	return err
}

// unlocked runs work without Log.maintenance, and reports whether s is still part of the log.
func (x *indexer) unlocked(s *segment, work func()) bool {
	x.l.maintenance.Unlock()
	work()
	x.l.maintenance.Lock()
	return !s.removed.Load()
}

func (x *indexer) installSidecar(tmp, path string) (*format.Sidecar, error) {
	l := x.l
	if err := l.fs.Rename(tmp, path); err != nil {
		return nil, err
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return nil, err
	}
	return format.ReadSidecar(l.fs, path)
}

// retire takes a segment that has its sidecar off the list of those that need one.
func (x *indexer) retire(s *segment) error {
	x.l.mu.Lock()
	x.sealed = append(x.sealed[:0], x.sealed[1:]...)
	x.done = append(x.done, s.Last)
	s.indexed = true
	f := s.file
	s.file = nil
	x.l.mu.Unlock()
	return f.Close()
}
