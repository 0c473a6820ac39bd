package aof

import (
	"slices"
	"sync"
	"time"

	"ayder/aof/internal/cold"
	"ayder/internal/record"
)

// readBlocks is readSpan for a cold segment. It skips the sections that have no record from sinceMs on.
func (r *Reader) readBlocks(
	sp span, offset, end, sinceMs uint64, fn func(record.Section) bool,
) (next uint64, more bool, err error) {
	first := offset
	for from := first; from < min(end, sp.run.Next); {
		if sinceMs == 0 || (from == offset && offset > first) { // a search by time may skip all blocks
			r.planAhead(sp, from, end)
		}
		run, err := r.findRun(sp, from, sinceMs)
		if err != nil || run.End == 0 {
			return offset, err == nil, err
		}
		for sec := run.Next(); sec != nil && sec.Base < end; sec = run.Next() {
			behind := sec.Base + uint64(sec.Count)
			if behind <= offset || cold.NewestMs(sec) < sinceMs {
				continue
			}
			offset = behind
			if !fn(*sec) {
				return offset, false, nil
			}
		}
		from = run.End
	}
	return offset, true, nil
}

func (r *Reader) findRun(sp span, offset, sinceMs uint64) (cold.Found, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.open(sp.seg); err != nil {
		return cold.Found{}, err
	}
	if s := sp.seg; s.MaxTime < sinceMs && s.allBeforeMs.Load() == 0 {
		s.allBeforeMs.Store(r.blocks.AllBeforeMs())
	}
	run, err := r.blocks.Find(sp.run.Stream, offset, sinceMs)
	r.releaseLater(run.Decoded)
	return run, cold.InFile(sp.seg.Path(), err)
}

// stripeCache serves those who come back for one small part of a cold segment after the other: followers and backups.
// Each part would otherwise cost a whole stripe. It is emptied soon after its last use.
type stripeCache struct {
	mu      sync.Mutex
	recent  []cachedStripe // the last used comes last
	release *time.Timer
}

type cachedStripe struct {
	of *segment
	*cold.Plain
}

// plain is SegmentHeader.Plain through the cache.
func (c *stripeCache) plain(s *segment, f File) File {
	if s.Cold() {
		return cachedFile{f, s, c}
	}
	return f
}

type cachedFile struct {
	File
	s *segment
	c *stripeCache
}

func (f cachedFile) ReadAt(p []byte, off int64) (int, error) {
	c := f.c
	c.mu.Lock()
	defer c.mu.Unlock()
	use := cachedStripe{f.s, cold.NewPlain(f.File, f.s.Size)}
	if i := slices.IndexFunc(c.recent, func(x cachedStripe) bool { return x.of == f.s && x.IsAt(off) }); i >= 0 {
		use = c.recent[i]
		use.Reopen(f.File)
		c.recent = slices.Delete(c.recent, i, i+1)
	} else if len(c.recent) == stripesKept {
		c.recent = slices.Delete(c.recent, 0, 1)
	}
	c.recent = append(c.recent, use)
	if c.release == nil {
		c.release = time.AfterFunc(stripeKept, c.empty)
	}
	c.release.Stop() // a throttled read can take longer than a stripe is kept
	defer c.release.Reset(stripeKept)
	return use.ReadAt(p, off)
}

func (c *stripeCache) empty() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recent = nil
}
