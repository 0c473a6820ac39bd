package aof

import (
	"slices"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/slow"
)

// indexer finishes full segments. When a segment's last frame is durable, it writes the sidecar and closes the file.
// A second goroutine then calls OnSealed. That may last for several segments, which keep their images until they have
// their sidecars.
type indexer struct {
	worker
	announcer worker
	l         *Log
	sealed    []*segment // full segments that have no sidecar yet, oldest first; under Log.mu
	done      []uint64   // the last indexes of those that have one, for OnSealed; under Log.mu
}

// add queues a segment that was just sealed. Under Log.mu.
func (x *indexer) add(s *segment) { x.sealed = append(x.sealed, s) }

// kickIfDurable has the oldest segment that waits finished, if it is durable. Under Log.mu.
func (x *indexer) kickIfDurable() {
	if len(x.sealed) > 0 && x.l.durable.Load() >= x.sealed[0].Last {
		x.kick()
		if x.l.o.LowMemory {
			x.l.allocator.kick() // see releaseImages
		}
	}
}

// forgetRemoved takes the segments that were cut off the log out of the queue. Under Log.mu.
func (x *indexer) forgetRemoved() {
	x.sealed = slices.DeleteFunc(x.sealed, func(s *segment) bool { return s.removed.Load() })
}

// step finishes every segment that is ready for it.
func (x *indexer) step() time.Duration {
	for x.finishNext() {
		x.announcer.kick()
	}
	x.announcer.kick() // others finish segments too, and then kick the indexer
	return 0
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
	if x.indexNext() == nil {
		return false
	}
	if x.l.o.LowMemory {
		x.l.allocator.evictImages() // the allocator may be busy with a spare for long
	}
	x.l.allocator.kick()
	return true
}

// indexNext makes the sidecar of the oldest full segment and closes its file; nil if there is none that is ready for
// it.
func (x *indexer) indexNext() *segment {
	l := x.l
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	s := x.nextSealed()
	if s == nil {
		return nil
	}
	defer l.o.Slow.Begin(slow.Index).End()
	if err := x.writeSidecar(s); err != nil {
		// The sidecar is derived: until the next Open makes it again it lives in memory.
		l.o.Logger.Warn("cannot write sidecar", "segment", s.Path(), "err", err)
	}
	if err := x.retire(s); err != nil {
		l.o.Logger.Warn("cannot close sealed segment", "segment", s.Path(), "err", err)
	}
	return s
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
func (x *indexer) writeSidecar(s *segment) error {
	l := x.l
	if img := s.acquireImage(); img != nil {
		s.SumImage(img.mem, l.Pauser(slow.Index))
		img.release()
	}
	c := format.EncodeSidecar(s.Segment)
	path := format.SidecarPath(l.dir, s.First)
	err := disk.WriteAtomically(l.fs, path, c.Data)
	if err == nil {
		var mapped *format.Sidecar
		if mapped, err = format.ReadSidecar(l.fs, path); err == nil {
			c = mapped
		}
	}
	l.files.keepSidecar(s, c)
	return err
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
