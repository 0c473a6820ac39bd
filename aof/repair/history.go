package repair

import (
	"cmp"
	"hash/crc32"
	"math"
	"slices"

	"ayder/aof"
	"ayder/aof/internal/format"
)

// A directory that was rolled back to a snapshot keeps its log id, file names and seeds, so checksums cannot
// distinguish its frames from those of the abandoned history; only comparing them can. Two histories that have diverged
// never converge: if they have the same frame at one index, they agree on everything before it.

// fingerprint identifies a frame. Rewriting changes the payload, so there the time must do.
type fingerprint struct {
	timeMs uint64
	crc    uint32
}

// agreement is the result of comparing two sets of files.
type agreement struct {
	upTo    uint64 // the highest index at which both have the same frame
	differs bool   // at a later one they do not
}

// compareSources compares from the back, so that it mostly reads a single segment of each side.
func compareSources(fsys aof.FS, ours, theirs []*source) (a agreement, err error) {
	var pairs [][2]span
	others := spansOf(theirs)
	for _, t := range spansOf(ours) {
		for _, u := range others {
			if u, ok := u.within(t.first, t.last); ok {
				pairs = append(pairs, [2]span{t, u})
			}
		}
	}
	slices.SortFunc(pairs, func(p, q [2]span) int { return cmp.Compare(q[1].last, p[1].last) })
	for i := 0; err == nil && i < len(pairs) && pairs[i][1].last > a.upTo; i++ {
		err = a.compare(fsys, pairs[i][0], pairs[i][1])
	}
	return a, err
}

func spansOf(sources []*source) (all []span) {
	for _, c := range sources {
		all = append(all, c.spans...)
	}
	return all
}

func (a *agreement) compare(fsys aof.FS, t, u span) error {
	of := func(f *format.Frame) fingerprint {
		if t.src.Seed != u.src.Seed {
			return fingerprint{timeMs: f.TimeMs}
		}
		return fingerprint{f.TimeMs, crc32.ChecksumIEEE(f.Payload)}
	}
	known := make(map[uint64]fingerprint)
	if err := u.frames(fsys, func(f *format.Frame) error { known[f.Index] = of(f); return nil }); err != nil {
		return err
	}
	return t.frames(fsys, func(f *format.Frame) error {
		if other, ok := known[f.Index]; ok && other == of(f) {
			a.upTo = max(a.upTo, f.Index)
		} else if ok {
			a.differs = true
		}
		return nil
	})
}

// compare stops using the backup files where they part from the directory's history.
func (s *Salvage) compare() error {
	n := slices.IndexFunc(s.sources, func(c *source) bool { return !c.own })
	if n < 0 {
		return nil
	}
	own, copies := s.sources[:n], s.sources[n:]
	a, err := compareSources(s.o.FS, own, copies)
	for _, t := range spansOf(copies) {
		if t, ok := t.within(a.upTo+1, math.MaxUint64); ok && err == nil && !a.differs && n+len(s.sidecars) > 0 {
			a.differs, err = s.contradicts(t, spansOf(own))
		}
	}
	if s.Diverged = a.differs; !s.Diverged {
		return err
	}
	for _, c := range copies {
		c.acked = 0
		c.spans = slices.DeleteFunc(c.spans, func(t span) bool { return t.first > a.upTo })
		for i := range c.spans {
			c.spans[i].last = min(c.spans[i].last, a.upTo)
		}
	}
	s.checkpoints = slices.DeleteFunc(s.checkpoints, func(c checkpointFile) bool { return !c.own && c.Reach > a.upTo })
	return err
}

// contradicts reports whether frames that the directory lacks contradict its sidecars, or the places of its later
// frames.
func (s *Salvage) contradicts(t span, own []span) (bad bool, err error) {
	other := func(seed uint64) bool { return seed != t.src.Seed || t.src.Rewritten() }
	own = slices.DeleteFunc(own, func(u span) bool { return other(u.src.Seed) })
	sidecars := slices.DeleteFunc(slices.Clone(s.sidecars), func(h sidecarHead) bool { return other(h.Seed) })
	err = t.frames(s.o.FS, func(f *format.Frame) error {
		for _, h := range sidecars {
			bad = bad || f.Index < h.First || f.Index > h.Last || f.End() > h.End ||
				(f.Index == h.First && f.TimeMs != h.MinTime) || (f.Index == h.Last && f.TimeMs != h.MaxTime)
		}
		for _, u := range own {
			bad = bad || (f.Index < u.first && f.End() > u.pos) ||
				(f.Index+1 == u.first && !f.Precedes(u.pos))
		}
		return nil
	})
	return bad, err
}

// Diverge reports whether two copies of the segment that begins at first are of different histories.
func Diverge(fsys aof.FS, first uint64, a, b string) (bool, error) {
	var both []*source
	for _, path := range []string{a, b} {
		c, err := openSource(fsys, path, first, 0)
		if err != nil || c == nil {
			return false, err
		}
		if err := c.scan(fsys); err != nil {
			return false, err
		}
		both = append(both, c)
	}
	found, err := compareSources(fsys, both[:1], both[1:])
	return found.differs, err
}

// MixesSources reports whether the frame at index is a backup's while the checkpoint is the directory's. Only the owner
// of the log can tell whether the two belong together.
func (s *Salvage) MixesSources(index uint64) bool {
	return s.stateFrom.own && slices.ContainsFunc(s.chosen, func(t span) bool {
		return !t.src.own && t.first <= index && index <= t.last
	})
}
