package aof

import (
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// segment is a segment file in use, or a spare.
type segment struct {
	// First is constant once the segment is in use. What else changes is guarded by Log.mu.
	*format.Segment

	file    File                  // write-through, nil once sealed and durable; used under Log.mu, then by the indexer
	indexed bool                  // has its sidecar; under Log.mu
	img     atomic.Pointer[image] // nil when only the file has the bytes; readers race with its eviction
	side    atomic.Pointer[format.Sidecar]

	damaged bool // could not be rewritten, being damaged; under reclaimer.mu

	loading sync.Mutex  // held to load or rebuild the sidecar, and to set gone
	removed atomic.Bool // no longer part of the log; set once, after it was taken out of the index
}

// freeFrom is what can still be appended from pos on, in whole blocks.
func (s *segment) freeFrom(pos int64) int64 { return s.Size - disk.BlockUp(pos) }

// acquireImage returns the segment's image with a reference, or nil.
func (s *segment) acquireImage() *image {
	m := s.img.Load()
	if m == nil || !m.acquire() {
		return nil
	}
	return m
}

// dropImage gives up the log's reference.
func (s *segment) dropImage() {
	if m := s.img.Swap(nil); m != nil {
		m.release()
	}
}

// markRemoved marks a segment as gone, once the index has forgotten it, and closes its sidecar.
func (l *Log) markRemoved(s *segment) {
	s.loading.Lock()
	defer s.loading.Unlock()
	s.removed.Store(true)
	if side := s.side.Load(); side != nil {
		side.Close()
	}
}

// removeSegment closes and removes a segment, its sidecar first.
func (l *Log) removeSegment(s *segment) error {
	if s.file != nil {
		if err := s.file.Close(); err != nil {
			return err
		}
	}
	if err := l.removeIfThere(format.SidecarPath(l.dir, s.First)); err != nil {
		return err
	}
	return l.fs.Remove(s.Path())
}

func (l *Log) removeIfThere(path string) error {
	if err := l.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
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
		l.o.Logger.Warn("sidecar rebuilt from its segment", "segment", s.Path(), "err", err)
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
		l.o.Logger.Warn("cannot write sidecar", "segment", s.Path(), "err", err)
	}
	return c, nil
}
