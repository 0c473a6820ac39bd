package aof

import (
	"fmt"
	"slices"
	"sort"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// truncation durably removes frames from the end of the log. A follower does this with frames from a deposed leader
// that never reached a majority. Their indexes are reused, so a later recovery must not find any of them. They were
// also durable here, so later frames vouch for earlier ones (the durable mark), and recovery would report damage if it
// found a later frame without an earlier one. Removal therefore runs back to front, and at every moment the disk holds
// a log that ends between the new end and the old one:
//
//  1. The segments after the cut are removed, last first, each after its sidecar; then the sidecar of the segment with
//     the cut. Directory changes reach the disk in that order, and one directory sync ends this step.
//  2. In the segment with the cut, frames are zeroed in groups, last group first, one durable write each. A group goes
//     as far back as its last frame's durable mark allows: no frame in the group vouches for another, because marks
//     grow with the index.
//
// Frames that were written together are zeroed together, so truncating takes no longer than writing did.
//
// In memory, the segment with the cut is replaced by a new segment object that shares the old one's file and image. A
// reader that still holds the old one finds it gone and retries its lookup.
//
// Rejected: a file that says where the log ends (a new kind of file for recovery to trust), and frames that supersede
// others (the scanner would have to read everything before it knew which frames count).
type truncation struct {
	l         *Log
	last      uint64     // index of the last frame kept
	removed   []*segment // whole ones, in log order
	old       *segment   // the one with the cut in it, nil if the cut is between two
	shortened *segment   // what it becomes
	tail      []cutFrame // its frames after the cut, in log order
}

// cutFrame is a frame that goes: where it is, and the mark that it carries.
type cutFrame struct {
	pos, end int64
	durable  uint64
}

// Truncate removes every frame with an index above last, in memory and on disk; the next frame appended has index
// last+1. It first waits until everything appended is durable. If it is interrupted by a crash, the log ends between
// last and its old end. It never removes frames that a checkpoint covers, nor the first frame of a log that does not
// start at index 1, unless a placeholder precedes it. It blocks, and must not run concurrently with Append.
func (l *Log) Truncate(last uint64) error {
	if err := l.quiesce(); err != nil {
		return fmt.Errorf("aof: truncate: %w", err)
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.lookupMu.Lock()
	defer l.lookupMu.Unlock()
	defer l.expanded.Clear() // other records will get the same offsets
	c, err := l.planTruncation(last)
	if disk.Failed(err) {
		l.fail(fmt.Sprintf("truncate after index %d", last), err)
	}
	if err != nil {
		return fmt.Errorf("aof: truncate after index %d: %w", last, err)
	}
	if c == nil {
		return nil
	}
	c.unindex()
	if err := c.writeToDisk(); err != nil {
		l.fail(fmt.Sprintf("truncate after index %d", last), err)
		return l.Err()
	}
	c.finish()
	l.allocator.kick()
	l.indexer.kick()
	l.space.wakeRefused()
	l.o.Logger.Info("log truncated",
		"dir", l.dir, "last", last, "segments_removed", len(c.removed), "frames_zeroed", len(c.tail))
	return nil
}

// quiesce waits until no frame is on its way to the disk.
func (l *Log) quiesce() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.failure.Load() == nil && l.last > l.durable.Load() {
		if l.thread == nil {
			return fmt.Errorf("index %d is not durable", l.last)
		}
		l.thread.awaitWrite()
	}
	return l.Err()
}

// planTruncation works out what has to be done, or returns nil if there is nothing. It changes nothing but file names.
func (l *Log) planTruncation(last uint64) (*truncation, error) {
	if last >= l.LastIndex() {
		return nil, nil
	}
	if first := l.FirstIndex(); last+1 < first || (last+1 == first && first > 1 && last != l.DamagedUpTo()) {
		return nil, fmt.Errorf("the log begins with index %d", first)
	}
	if after := l.checkpoints.newest.Load(); last < after {
		return nil, fmt.Errorf("a checkpoint was made at index %d", after)
	}
	if err := l.indexer.nameAll(); err != nil {
		return nil, err
	}
	c := &truncation{l: l, last: last}
	l.mu.Lock()
	n := sort.Search(len(l.segs), func(i int) bool { return l.segs[i].First > last })
	c.removed = slices.Clone(l.segs[n:])
	if n > 0 && l.segs[n-1].Last > last {
		c.old = l.segs[n-1]
	}
	l.mu.Unlock()
	if c.old == nil {
		return c, nil
	}
	return c, c.shorten()
}

// shorten builds the new object for the segment with the cut: the remaining frames, indexed, and the list of removed
// ones.
func (c *truncation) shorten() error {
	old := c.old
	kept := format.NewIndexBuilder(old.Segment)
	t := &segment{Segment: kept.Segment, unwritten: old.unwritten}
	t.Named = true
	t.ReserveMarks()
	img, err := c.oldImage()
	if err != nil {
		return err
	}
	err = old.ScanAll(format.ImageWalker(img.mem[:old.End], old.Seed), func(f *format.Frame) error {
		if f.Index > c.last {
			c.tail = append(c.tail, cutFrame{f.Pos, f.End(), f.Durable})
			return nil
		}
		return kept.Add(f)
	})
	if t.file = old.file; err == nil && t.file == nil {
		t.file, err = c.l.fs.Open(old.Path(), WriteThrough)
	}
	if err != nil {
		if old.img.Load() != img {
			img.release()
		}
		return err
	}
	t.img.Store(img)
	c.shortened = t
	return nil
}

// oldImage returns the image of the segment with the cut, or a new one read from its file if it has none.
func (c *truncation) oldImage() (*image, error) {
	l, s := c.l, c.old
	if img := s.img.Load(); img != nil {
		return img, nil
	}
	img, err := l.pool.fresh(s.Size)
	if err != nil {
		return nil, err
	}
	if err := l.files.readInto(img.mem[:s.End], s, 0); err != nil {
		img.release()
		return nil, err
	}
	clear(img.mem[s.End:disk.BlockUp(s.End)])
	return img, nil
}

// unindex removes the truncated frames from the index, and marks the old segments as gone for readers that still hold
// them.
func (c *truncation) unindex() {
	c.l.frames.close()
	for _, s := range c.removed {
		c.l.index.drop(s)
		s.markRemoved()
		s.dropImage()
	}
	if s := c.old; s != nil {
		c.l.index.replace([]*segment{s}, c.shortened)
		s.markRemoved()
		if s.img.Load() == c.shortened.img.Load() {
			s.img.Store(nil) // its reference is the shortened segment's now
		}
	}
}

// writeToDisk makes it so on disk.
func (c *truncation) writeToDisk() error {
	if err := c.removeFiles(); err != nil {
		return err
	}
	return c.zeroTail()
}

// removeFiles is step 1.
func (c *truncation) removeFiles() error {
	for _, s := range slices.Backward(c.removed) {
		if err := c.l.removeSegment(s, false); err != nil {
			return err
		}
	}
	if c.old != nil {
		if err := c.l.files.removeIfThere(format.SidecarPath(c.l.dir, c.old.First)); err != nil {
			return err
		}
	}
	return c.l.fs.SyncDir(c.l.dir)
}

// zeroTail is step 2.
func (c *truncation) zeroTail() error {
	if c.old == nil {
		return nil
	}
	mem := c.shortened.img.Load().mem
	for n := len(c.tail); n > 0; {
		g := c.groupStart(n)
		from, to := c.tail[g].pos, c.tail[n-1].end
		clear(mem[from:to])
		from, to = disk.BlockDown(from), disk.BlockUp(to)
		if err := disk.WriteBlocks(c.shortened.file, mem[from:to:to], from); err != nil {
			return fmt.Errorf("zero %s at byte %d: %w", c.shortened.Path(), from, err)
		}
		n = g
	}
	return nil
}

// groupStart returns where the group begins that ends with the n-th frame of the tail: after the index that this
// frame's mark says was durable.
func (c *truncation) groupStart(n int) int {
	index, durable := c.last+uint64(n), c.tail[n-1].durable
	if durable >= index {
		panic(fmt.Sprintf("bug: frame %d says that %d was durable", index, durable))
	}
	return int(max(durable, c.last) - c.last)
}

// finish sets the log's state so that it goes on after the cut.
func (c *truncation) finish() {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := l.segs[:len(l.segs)-len(c.removed)]
	l.active = nil
	l.pos = 0
	l.timeMs = 0
	if n := len(kept); n > 0 {
		if c.old != nil {
			kept[n-1] = c.shortened
			l.active, l.pos = c.shortened, c.shortened.End
		}
		l.timeMs = kept[n-1].MaxTime
	}
	clear(l.segs[len(kept):])
	l.frames.forgetHints()
	l.segs = kept
	l.indexer.forgetRemoved()
	l.last, l.copied = c.last, c.last
	l.truncations++
	l.wakeThread()
	l.durable.Store(c.last)
	l.space.recount()
}
