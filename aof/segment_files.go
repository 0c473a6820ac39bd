package aof

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/invariant"
)

// segmentFiles opens, reads and removes the files of segments and their sidecars.
type segmentFiles struct {
	fs     FS
	dir    string
	logger *slog.Logger

	// renameMu is held while a segment's file is opened by name, and while another file takes over that name. It is
	// taken before a segment's loading, and after Log.lookupMu.
	renameMu invariant.CriticalLock

	// A cache is locked while it reads, so throttled work has its own: a commit may be waiting for a follower.
	stripes, pacedStripes stripeCache

	readersMu sync.Mutex
	readers   map[*Reader]struct{} // those that have a file open

	sidecarsMax int
	sidecarsMu  sync.Mutex
	sidecars    []*segment // those whose sidecar is open, in the order of opening
}

// open opens a segment's file, unless it is not the segment's any more.
func (sf *segmentFiles) open(s *segment) (File, error) {
	sf.renameMu.RLock()
	defer sf.renameMu.RUnlock()
	if s.removed.Load() {
		return nil, format.ErrGone
	}
	return sf.fs.Open(s.Path(), ReadOnly)
}

// addReader notes that r is about to open a file.
func (sf *segmentFiles) addReader(r *Reader) {
	sf.readersMu.Lock()
	defer sf.readersMu.Unlock()
	sf.readers[r] = struct{}{}
}

func (sf *segmentFiles) removeReader(r *Reader) {
	sf.readersMu.Lock()
	defer sf.readersMu.Unlock()
	delete(sf.readers, r)
}

// closeReaders closes what readers have open of segments that are gone: a file lives as long as somebody has it open,
// and a reader may not be asked again for hours.
func (sf *segmentFiles) closeReaders() {
	sf.readersMu.Lock()
	all := slices.Collect(maps.Keys(sf.readers))
	sf.readersMu.Unlock()
	for _, r := range all {
		r.mu.Lock()
		if r.seg != nil && r.seg.removed.Load() {
			r.closeFile()
		}
		r.mu.Unlock()
	}
}

// readInto makes p[from:] equal to the same part of the segment's file.
func (sf *segmentFiles) readInto(p []byte, s *segment, from int64) error {
	f, err := sf.fs.Open(s.Path(), ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	for at := int(from); at < len(p); at += format.ScanAheadBytes {
		part := p[at:min(at+format.ScanAheadBytes, len(p))]
		if n, err := f.ReadAt(part, int64(at)); n < len(part) {
			return fmt.Errorf("%s: read at %d: %w", s.Path(), at, err)
		}
	}
	disk.DropCache(f)
	return nil
}

// readAt reads from memory where the segment is there, else from its file. The image's first block is not the
// file's: it may never have been read or written.
func (sf *segmentFiles) readAt(job *pacing.Job, s *segment, p []byte, off int64) (int, error) {
	if off < BlockBytes {
		return copy(p, s.Block()[off:]), nil
	}
	if img := s.acquireImage(); img != nil {
		defer img.release()
		return copy(p, img.mem[off:]), nil
	}
	f, err := sf.open(s)
	if errors.Is(err, fs.ErrNotExist) && s.damage.Load() != nil { // checksums show the copy to be damaged, too
		clear(p)
		return len(p), nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return disk.ReadTolerantly(sf.pacedStripes.plain(s, job.Reading(f)), p, off)
}

// remove durably removes a closed segment. A crash may keep any of several unsynced removals, so each is synced.
//
// The sidecar goes first, or a start would take the segment for lost. But one that lies before the marker begin goes
// last: a start removes such a sidecar, whereas it would read a segment without one, and might find it damaged.
func (sf *segmentFiles) remove(s *segment, beforeBegin bool) error {
	paths := []string{format.SidecarPath(sf.dir, s.First), s.Path()}
	if beforeBegin {
		slices.Reverse(paths)
	}
	for _, path := range paths {
		if err := sf.removeIfThere(path); err != nil { // its absence may be the damage
			return err
		}
		if err := sf.fs.SyncDir(sf.dir); err != nil {
			return err
		}
	}
	return nil
}

func (sf *segmentFiles) removeIfThere(path string) error {
	if err := sf.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// keepSidecar makes c the open sidecar of s, and closes the oldest if there are too many. Each takes a mapping, of
// which a process has only so many.
func (sf *segmentFiles) keepSidecar(s *segment, c *format.Sidecar) {
	if c.NoneAhead() {
		s.allBeforeMs.Store(c.MaxTime + 1)
	}
	sf.sidecarsMu.Lock()
	defer sf.sidecarsMu.Unlock()
	sf.sidecars = slices.DeleteFunc(sf.sidecars, func(o *segment) bool { return o.side.Load() == nil })
	if len(sf.sidecars) >= sf.sidecarsMax {
		sf.sidecars[0].closeSidecar()
	}
	s.side.Store(c)
	sf.sidecars = append(sf.sidecars, s)
}

// withSidecar calls use with the sidecar of a sealed segment, and again if that was closed meanwhile. One that has gone
// bad while it was open is opened once more, which verifies it and rebuilds it if need be.
func (sf *segmentFiles) withSidecar(s *segment, use func(*format.Sidecar) error) error {
	for reopened := false; ; {
		c, err := sf.sidecar(s)
		if err != nil {
			return err
		}
		switch err = use(c); {
		case errors.Is(err, format.ErrSidecar) && !reopened:
			reopened = true
			if s.side.CompareAndSwap(c, nil) {
				c.Close()
			}
		case !errors.Is(err, format.ErrGone):
			return err
		}
	}
}

// sidecar returns the sidecar of a sealed segment, loaded on first use; one that turns out to be damaged is made again
// from the segment. Blocks.
func (sf *segmentFiles) sidecar(s *segment) (*format.Sidecar, error) {
	if c := s.side.Load(); c != nil {
		return c, nil
	}
	sf.renameMu.RLock()
	defer sf.renameMu.RUnlock()
	s.loading.Lock()
	defer s.loading.Unlock()
	if c := s.side.Load(); c != nil {
		return c, nil
	}
	if s.removed.Load() {
		return nil, format.ErrGone
	}
	c, err := format.ReadSidecar(sf.fs, format.SidecarPath(sf.dir, s.First))
	if err == nil {
		if err = c.Matches(s.Segment); err != nil {
			c.Close()
		}
	}
	if d := s.damage.Load(); err != nil && d != nil {
		return nil, d // reading it all again would not help
	}
	if err != nil {
		sf.logger.Warn("sidecar rebuilt from its segment", "segment", s.Path(), "err", err)
		if c, err = sf.rebuildSidecar(s); err != nil {
			return nil, err
		}
	}
	sf.keepSidecar(s, c)
	return c, nil
}

// rebuildSidecar reads the segment and makes its sidecar, in memory and, best effort, on disk.
func (sf *segmentFiles) rebuildSidecar(s *segment) (*format.Sidecar, error) {
	file, err := sf.fs.Open(s.Path(), ReadOnly)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	index := format.NewIndexBuilder(s.Segment)
	if err := s.ScanAll(s.Walk(file), index.Add); err != nil {
		return nil, err
	}
	c := format.EncodeSidecar(index.Segment)
	if err := disk.WriteAtomically(sf.fs, format.SidecarPath(sf.dir, s.First), c.Data); err != nil {
		sf.logger.Warn("cannot write sidecar", "segment", s.Path(), "err", err)
	}
	return c, nil
}
