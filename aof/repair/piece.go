package repair

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"strconv"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// SweepPiece visits the good frames in the first size bytes of a segment's copy, also those after damage. The error
// wraps ErrDamaged if the header cannot be read.
func SweepPiece(fsys aof.FS, path string, size int64, visit func(f *record.Frame, pos, end int64)) error {
	c, err := openSource(fsys, path, 0, size)
	if err != nil || c == nil || c.noHeader {
		return cmp.Or[error](err, &aof.Damage{File: path, Reason: "no segment header"})
	}
	return c.read(fsys, func(walker *format.Walker, _ *disk.TolerantFS) error {
		for {
			f, ok, err := walker.Sweep()
			if !ok {
				return err
			}
			visit(&f.Frame, f.Pos, f.End())
		}
	})
}

// Reseal copies the good frames of a segment's copy to the same places of a new file, which has another id. The error
// wraps ErrDamaged if the header cannot be read.
func Reseal(fsys aof.FS, from, to string) (id string, err error) {
	c, err := openSource(fsys, from, 0, 0)
	if err != nil || c == nil || c.noHeader {
		return "", cmp.Or[error](err, &aof.Damage{File: from, Reason: "no segment header"})
	}
	h := c.SegmentHeader
	h.Seed = format.RandomSeed()
	return format.SeedID(h.Seed), writeSegment(fsys, to, &h, func(out *zeroFiller) error {
		var failed error
		err := SweepPiece(fsys, from, 0, func(f *record.Frame, pos, _ int64) {
			if failed == nil {
				failed = out.frame(*f, pos, h.Seed, nil)
			}
		})
		return cmp.Or(err, failed, out.zeros(c.length))
	})
}

// PieceReader fills b with the bytes of a piece from off on.
type PieceReader func(p *aof.Piece, b []byte, off int64) error

// FindFrame looks for the frame with an index in a log's pieces, and reads up to a segment for it. in is nil if the
// frame is damaged, or has been reclaimed.
func FindFrame(c *aof.Contents, index uint64, read PieceReader) (frame record.Frame, in *aof.Piece, err error) {
	for i := range c.Pieces {
		p := &c.Pieces[i]
		if p.IsCheckpoint() || index < p.First || p.Last < index {
			continue
		}
		for w := format.NewWalker(pieceFile{piece: p, read: read}, p.Size, seedOf(p.ID)); ; {
			f, ok, err := w.Sweep()
			if !ok || f.Index > index {
				return frame, nil, err
			}
			if f.Index == index {
				return f.Frame, p, nil
			}
		}
	}
	return frame, nil, nil
}

// pieceFile is a piece as a file that can only be read.
type pieceFile struct {
	aof.File
	piece *aof.Piece
	read  PieceReader
}

func (f pieceFile) ReadAt(b []byte, off int64) (int, error) {
	if err := f.read(f.piece, b, off); err != nil {
		return 0, err
	}
	return len(b), nil
}

// seedOf is the seed of the segment with an id.
func seedOf(id string) uint64 {
	seed, _ := strconv.ParseUint(id, 16, 64) // no frame fits a wrong one
	return seed
}

// PieceInfo describes the contents of a segment's copy.
type PieceInfo struct {
	Log, ID     string
	Rewritten   bool
	SizeMax     int64  // bytes: the header allows no frame after them
	First, Last uint64 // indexes; Last 0: no frame
	End         int64  // bytes: after the last good frame
	Frames      uint64
	Reason      error // why nothing follows End, nil at the end of the copy
}

// ScanPiece verifies a copy of a segment's first size bytes, and visits its frames, if visit is not nil, until that is
// false. A copy may end anywhere: End is up to where it is good. An error is one of reading, or that of a header that
// cannot be read.
func ScanPiece(
	fsys aof.FS, path string, size int64, visit func(f *record.Frame, pos int64) bool,
) (i PieceInfo, err error) {
	f, err := fsys.Open(path, aof.ReadOnly)
	if err != nil {
		return i, err
	}
	defer f.Close()
	h, err := format.ReadSegmentHeader(f, path)
	if err != nil {
		return i, err
	}
	i = PieceInfo{
		Log: fmt.Sprintf("%x", h.Log), ID: format.SeedID(h.Seed),
		Rewritten: h.Rewritten(), SizeMax: h.Size, First: h.Extent.First, End: aof.BlockBytes,
	}
	size = min(size, h.Size)
	w := format.NewWalker(f, size, h.Seed)
	for i.End < size {
		first, last := i.Last+1, uint64(math.MaxUint64)
		if i.Frames > 0 && !i.Rewritten {
			last = first
		}
		f, ok, err := w.Next(first, last)
		if err != nil {
			return i, fmt.Errorf("%s: %w", path, err)
		}
		if !ok || (i.Rewritten && w.Reason != nil) { // rewriting leaves no gap before a block boundary
			i.Reason = w.Reason
			break
		}
		i.note(&f)
		if visit != nil && !visit(&f.Frame, f.Pos) {
			break
		}
	}
	if h.Rewritten() && i.End == h.Extent.End && i.Frames == h.Extent.Frames {
		i.Last = h.Extent.Last
	}
	return i, nil
}

func (i *PieceInfo) note(f *format.Frame) {
	if i.Frames == 0 && !i.Rewritten {
		i.First = f.Index
	}
	i.Frames++
	i.Last, i.End = f.Index, f.End()
}

// VerifyCheckpoint verifies a copy of the checkpoint at index.
func VerifyCheckpoint(fsys aof.FS, path string, index uint64) error {
	if _, err := format.VerifyCheckpoint(fsys, path, index); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// FramesOf is how many frames a piece must have, given its first bytes. sound is false if its header is damaged.
func FramesOf(p *aof.Piece, b []byte) (frames uint64, sound bool) {
	h, err := format.DecodeSegmentHeader(b[:min(len(b), aof.BlockBytes)])
	if h.Rewritten() {
		return h.Extent.Frames, err == nil
	}
	return p.Last + 1 - p.First, err == nil
}

// WholeFrames visits the good frames in b, which a copy of the segment with this id has at pos, and returns the number
// of bytes up to the end of the last. pos is 0, or the end of a frame.
func WholeFrames(b []byte, pos int64, id string, visit func(f *record.Frame)) (n int) {
	w := format.ImageWalker(b, seedOf(id))
	w.Off = pos
	w.Size = pos + int64(len(b))
	w.Pos = max(pos, aof.BlockBytes)
	for index := uint64(0); ; {
		f, ok, _ := w.Next(index+1, math.MaxUint64)
		if !ok || f.End() > w.Size || (w.Reason != nil && !allZero(b[w.From-pos:f.Pos-pos])) {
			return n
		}
		visit(&f.Frame)
		index, n = f.Index, int(f.End()-pos)
	}
}

// FirstFrameBytes is how long b, as for WholeFrames, must be for its first frame. It believes the frame's header, and
// is 0 if there is none.
func FirstFrameBytes(b []byte, pos int64) int64 {
	from := max(pos, aof.BlockBytes)
	for _, at := range []int64{from - pos, disk.BlockUp(from) - pos} {
		if h, err := record.ReadHeader(b[min(at, int64(len(b))):]); err == nil {
			return at + int64(record.AlignedSize(int(h.Size)))
		}
	}
	return 0
}

func allZero(b []byte) bool { return bytes.Equal(b, disk.ZeroBlock[:len(b)]) }
