package aof

import (
	"slices"
	"sync"
	"sync/atomic"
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
	limit int          // in bytes; the last stripe is kept even if it is larger
	bytes atomic.Int64 // written under mu, which a read holds for long

	mu      sync.Mutex
	recent  []cachedStripe // the last used comes last
	usedAt  time.Time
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
	} else {
		c.shrinkTo(c.limit - cold.StripeMemoryBytes)
	}
	if c.release == nil {
		c.release = time.AfterFunc(stripeKept, c.expire)
	}
	c.release.Stop() // a throttled read can take longer than a stripe is kept
	defer c.keep(use)
	return use.ReadAt(p, off)
}

// keep adds a stripe that has just been read. Under mu.
func (c *stripeCache) keep(s cachedStripe) {
	s.Trim()
	c.shrinkTo(c.limit - s.Bytes())
	c.recent = append(c.recent, s)
	c.bytes.Add(int64(s.Bytes()))
	c.usedAt = time.Now()
	c.release.Reset(stripeKept)
}

// shrinkTo drops the least recently used stripes until so many bytes are left at most. Under mu.
func (c *stripeCache) shrinkTo(most int) {
	from, bytes := len(c.recent), 0
	for from > 0 && bytes+c.recent[from-1].Bytes() <= most {
		from--
		bytes += c.recent[from].Bytes()
	}
	c.recent = slices.Delete(c.recent, 0, from)
	c.bytes.Store(int64(bytes))
}

func (c *stripeCache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.usedAt) >= stripeKept { // or else the timer has fired just before a read, which has set it again
		c.shrinkTo(0)
	}
}

// StripeBytes is the memory of the decoded parts of cold segments that are kept for followers and backups. It does not
// block.
func (l *Log) StripeBytes() int64 {
	return l.files.stripes.bytes.Load() + l.files.pacedStripes.bytes.Load()
}
