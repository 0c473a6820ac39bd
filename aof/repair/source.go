package repair

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"

	"ayder/aof"
	"ayder/aof/internal/cold"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// source is a segment or spare of the damaged directory, or a copy from a backup.
//
// It may be too short, have unreadable blocks or lack its header. Only its spans, the runs of good frames, are kept in
// memory.
type source struct {
	format.SegmentHeader
	path     string
	own      bool
	length   int64  // bytes that count
	first    uint64 // 0: a spare without frames
	noHeader bool   // the header cannot be read
	guessed  bool   // and no copy has it, so nobody knows whether the segment was rewritten
	faulty   bool   // the file must be replaced even if it has all its frames
	remains  bool   // its frames may lack sections (Salvage.addRemains)

	spans   []span
	acked   uint64 // the highest index that it proves to have been durable
	residue bool   // something that is no frame follows the last one
	hidden  bool   // bytes that cannot be read may hold further frames
	strays  bool   // some frames are out of order, so a position proves nothing
}

// span is indexes of which a source has all that is needed. In a rewritten segment that may be no frame at all.
type span struct {
	src         *source
	first, last uint64
	pos, end    int64 // its frames lie between these bytes
}

// last is the highest index that the source is known to stand for.
func (c *source) last() uint64 {
	if n := len(c.spans); n > 0 {
		return max(c.Extent.Last, c.spans[n-1].last)
	}
	return max(c.Extent.Last, c.first)
}

// openSource reads a file's header. A length of 0 is all of it. A file that is missing gives nil.
func openSource(fsys aof.FS, path string, first uint64, length int64) (*source, error) {
	f, err := (&disk.TolerantFS{FS: fsys}).Open(path, aof.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	c := &source{path: path, first: first}
	if c.length, err = f.Size(); err != nil {
		return nil, err
	}
	if length > 0 {
		c.length = min(c.length, length)
	}
	c.SegmentHeader, err = format.ReadSegmentHeader(f, path)
	if errors.Is(err, aof.ErrDamaged) && !errors.Is(err, aof.ErrVersion) {
		c.SegmentHeader, c.noHeader = format.SegmentHeader{}, true
		if c.Size, c.Seed, err = cold.Recognize(f); c.Size != 0 {
			c.Stored = c.length
		}
	}
	if err == nil && c.Cold() {
		c.length = c.Size
		if err = c.VerifyStored(f, path); errors.Is(err, aof.ErrDamaged) {
			c.faulty, err = true, nil
		}
	}
	return c, err
}

// read calls fn with a walker over the file. A block that cannot be read is zeros to it, and is noted in around.
func (c *source) read(fsys aof.FS, fn func(walker *format.Walker, tolerant *disk.TolerantFS) error) error {
	tolerant := &disk.TolerantFS{FS: fsys}
	f, err := tolerant.Open(c.path, aof.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	walker := format.NewWalker(c.Plain(f), c.length, c.Seed)
	if c.remains {
		walker.File = cold.Remains(f, c.Size)
	}
	if err := fn(walker, tolerant); err != nil {
		return fmt.Errorf("%s: %w", c.path, err)
	}
	return nil
}

// findSeed recovers the seed of a file without a header. It tries the given seeds, then computes one from the first
// frame, then looks in the remains of the header.
//
// A client may know the bytes that overwrote a header, and could use them as a seed to forge a frame inside a message.
// So the header is tried last unless the first frame confirms it, and a wiped header is ignored.
func (c *source) findSeed(fsys aof.FS, seeds []uint64) error {
	return c.read(fsys, func(walker *format.Walker, _ *disk.TolerantFS) error {
		b, err := walker.View(0, aof.BlockBytes+record.FrameHeaderBytes)
		if len(b) < aof.BlockBytes+record.FrameHeaderBytes {
			return err
		}
		h, bad := record.ReadHeader(b[aof.BlockBytes:])
		left := binary.LittleEndian.Uint64(b[24:])
		fits := func(seed uint64, from int64) (ok bool, err error) {
			walker.Reset(from, seed)
			if _, ok, err = walker.Sweep(); ok {
				c.Seed = seed
			}
			return ok, err
		}
		for _, seed := range seeds {
			if ok, err := fits(seed, aof.BlockBytes); ok || err != nil {
				return err
			}
		}
		if bad == nil {
			if b, err = walker.View(aof.BlockBytes, int(h.Size)); err != nil {
				return err
			}
			if _, bad = record.ReadFrame(b, left); bad == nil {
				c.Seed = left
				return nil
			}
			if ok, err := fits(record.SeedOf(b), aof.BlockBytes+int64(record.AlignedSize(len(b)))); ok || err != nil {
				return err
			}
		}
		if left != bits.RotateLeft64(left, 8) { // wiping makes all bytes the same
			_, err = fits(left, aof.BlockBytes)
		}
		return err
	})
}

// scan finds the spans.
func (c *source) scan(fsys aof.FS) error {
	return c.read(fsys, func(walker *format.Walker, tolerant *disk.TolerantFS) error {
		if c.Rewritten() {
			c.spans = []span{{c, c.first, c.first - 1, aof.BlockBytes, aof.BlockBytes}}
		}
		var found []foundFrame
		for {
			f, ok, err := walker.Sweep()
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			if recordbatch.Validate(&f.Frame) == nil {
				c.acked = max(c.acked, f.Durable)
				found = append(found, foundFrame{f.Index, f.Pos, f.End()})
			}
		}
		kept, before := inOrder(found), -1
		for _, i := range kept {
			c.note(found[i], i == before+1)
			before = i
		}
		short := c.length < c.Size
		c.strays = len(kept) < len(found)
		c.faulty = c.faulty || c.noHeader || short || len(tolerant.BadBlocks) > 0 || c.strays
		if c.Rewritten() {
			if t := &c.spans[len(c.spans)-1]; t.end == c.Extent.End {
				t.last = c.Extent.Last
			}
			c.acked = c.Extent.Last
			return nil
		}
		_, to, err := walker.NonZero(walker.Pos)
		next := disk.BlockUp(walker.Pos) + record.FrameHeaderBytes // zeros up to here show that no frame follows
		c.residue = to != 0
		c.hidden = (c.residue && c.guessed) || (short && (c.residue || c.length < next))
		for _, d := range tolerant.BadBlocks {
			c.hidden = c.hidden || (d.Pos+aof.BlockBytes > walker.Pos && (c.residue || d.Pos < next))
		}
		return err
	})
}

// note adds a frame to the spans. It continues the last one only if it is next: no frame was left out in between.
func (c *source) note(f foundFrame, next bool) {
	if c.first == 0 {
		c.first = f.index
	}
	if n := len(c.spans); n > 0 {
		t := &c.spans[n-1]
		if f.index <= t.last {
			return
		}
		if next && (f.index == t.last+1 || (c.Rewritten() && f.pos == t.end)) {
			t.last, t.end = f.index, f.end
			return
		}
	}
	c.spans = append(c.spans, span{c, f.index, f.index, f.pos, f.end})
}

// frames visits the frames of a span.
func (t span) frames(fsys aof.FS, visit func(*format.Frame) error) error {
	return t.src.read(fsys, func(walker *format.Walker, _ *disk.TolerantFS) error {
		walker.Pos = t.pos
		for before := uint64(0); walker.Pos < t.end; {
			f, ok, err := walker.Sweep()
			follows := ok && (f.Pos == walker.From || f.Index == before+1)
			before = f.Index
			switch {
			case err != nil:
				return err
			case !follows:
				return fmt.Errorf("the frame at byte %d has become unreadable", walker.From)
			case f.Index > t.last:
				return nil
			case f.Index >= t.first:
				if err := visit(&f); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// within is the part of t from first to last; ok is false if there is none.
func (t span) within(first, last uint64) (part span, ok bool) {
	t.first, t.last = max(t.first, first), min(t.last, last)
	return t, t.first <= t.last
}
