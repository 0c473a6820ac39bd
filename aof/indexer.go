package aof

import (
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// indexSealed is one step of the indexer. When the last frame of a full segment is durable, it writes the sidecar,
// closes the file and calls OnSealed. The indexer has a goroutine of its own because OnSealed may take long, and spares
// must not wait for it.
func (l *Log) indexSealed() time.Duration {
	for {
		s := l.indexNext()
		if s == nil {
			return 0
		}
		l.allocator.kick()
		if l.o.OnSealed != nil {
			l.o.OnSealed(s.Last)
		}
	}
}

// indexNext makes the sidecar of the oldest full segment and closes its file; nil if there is none that is ready for
// it.
func (l *Log) indexNext() *segment {
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	s := l.nextSealed()
	if s == nil {
		return nil
	}
	if err := l.writeSidecar(s); err != nil {
		// The sidecar is derived: until the next Open makes it again it lives in memory.
		l.o.Logger.Warn("sidecar not written", "segment", s.Path(), "err", err)
	}
	if err := l.retire(s); err != nil {
		l.o.Logger.Warn("sealed segment not closed well", "segment", s.Path(), "err", err)
	}
	return s
}

// nextSealed returns the oldest full segment if it is durable and named, else nil. Named, because with its sidecar it
// may lose its image, and then readers open it by a name that must not change under them.
func (l *Log) nextSealed() *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.sealed) == 0 || l.failure.Load() != nil {
		return nil
	}
	if s := l.sealed[0]; s.Named && s.Last <= l.durable.Load() {
		return s
	}
	return nil
}

// writeSidecar makes the segment's sidecar and leaves it in s.side: mapped, or in memory if it could not be written.
func (l *Log) writeSidecar(s *segment) error {
	c := format.EncodeSidecar(s.Segment)
	path := format.SidecarPath(l.dir, s.First)
	err := disk.WriteAtomically(l.fs, l.dir, path, c.Data)
	if err == nil {
		var mapped *format.Sidecar
		if mapped, err = format.ReadSidecar(l.fs, path); err == nil {
			c = mapped
		}
	}
	s.side.Store(c)
	return err
}

// retire takes a segment that has its sidecar off the list of those that need one.
func (l *Log) retire(s *segment) error {
	l.mu.Lock()
	l.sealed = append(l.sealed[:0], l.sealed[1:]...)
	s.indexed = true
	f := s.file
	s.file = nil
	l.mu.Unlock()
	return f.Close()
}

// sidecar returns the sidecar of a sealed segment, loaded on first use; one that turns out to be damaged is made again
// from the segment. Blocks.
func (l *Log) sidecar(s *segment) (*format.Sidecar, error) {
	if c := s.side.Load(); c != nil {
		return c, nil
	}
	l.swaps.RLock()
	defer l.swaps.RUnlock()
	s.loading.Lock()
	defer s.loading.Unlock()
	if c := s.side.Load(); c != nil {
		return c, nil
	}
	if s.removed.Load() {
		return nil, format.ErrGone
	}
	c, err := format.ReadSidecar(l.fs, format.SidecarPath(l.dir, s.First))
	if err == nil {
		err = c.Matches(s.Segment)
	}
	if err != nil {
		l.o.Logger.Warn("sidecar made again from its segment", "segment", s.Path(), "err", err)
		if c, err = l.rebuildSidecar(s); err != nil {
			return nil, err
		}
	}
	s.side.Store(c)
	return c, nil
}

// rebuildSidecar reads the segment and makes its sidecar, in memory and, best effort, on disk.
func (l *Log) rebuildSidecar(s *segment) (*format.Sidecar, error) {
	file, err := l.fs.Open(s.Path(), ReadOnly)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	index := format.NewIndexBuilder(s.Segment)
	if err := s.ScanAll(s.Walk(file), index.Add); err != nil {
		return nil, err
	}
	c := format.EncodeSidecar(index.Segment)
	if err := disk.WriteAtomically(l.fs, l.dir, format.SidecarPath(l.dir, s.First), c.Data); err != nil {
		l.o.Logger.Warn("sidecar not written", "segment", s.Path(), "err", err)
	}
	return c, nil
}
