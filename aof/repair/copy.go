package repair

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// Copier makes a new log from the pieces of a backup. The new log gets its own id and seeds: it will diverge from the
// original, and their files must never be confused. So every frame is verified and sealed again at the same position,
// with the same index and time.
//
// Each such frame marks all earlier ones as durable and committed, which makes any later damage provable. Only
// SameSegment leaves a file's seed and frames as they are.
type Copier struct {
	fs     aof.FS
	dir    string
	id     format.LogID
	change func(f *record.Frame)

	adopted bool // id is that of an earlier copier
}

// NewCopier begins a log in dir, which has none. change, if not nil, may change the header and bytes of every frame but
// neither its size, index nor time.
func NewCopier(fsys aof.FS, dir string, change func(f *record.Frame)) *Copier {
	c := &Copier{fs: fsys, dir: dir, change: change}
	rand.Read(c.id[:])
	return c
}

// Segment copies the first size bytes of a segment's copy at from, up to the frame with index upTo, and syncs. last is
// the index of the last frame; what is missing or damaged before upTo is an error.
func (c *Copier) Segment(from string, size int64, upTo uint64) (last uint64, err error) {
	return c.segment(from, size, upTo, false)
}

// SameSegment is Segment for a copy that differs from the original only in its header's log id, so that a backup which
// has the one need not store the other. The two then have the same id as pieces. So if a frame has to be changed, the
// copy gets a new seed after all.
func (c *Copier) SameSegment(from string, size int64, upTo uint64) (last uint64, err error) {
	return c.segment(from, size, upTo, true)
}

var errFrameChanges = errors.New("a frame has to be changed")

func (c *Copier) segment(from string, size int64, upTo uint64, same bool) (last uint64, err error) {
	in, err := c.fs.Open(from, aof.ReadOnly)
	if err != nil {
		return 0, err
	}
	h, err := format.ReadSegmentHeader(in, from)
	if err = errors.Join(err, in.Close()); err != nil {
		return 0, err
	}
	first := h.Extent.First
	if !h.Rewritten() {
		if first, err = firstIndexOf(c.fs, from, size); err != nil {
			return 0, err
		}
	}
	h.Log = c.id
	out := &zeroFiller{at: aof.BlockBytes}
	if out.file, err = c.fs.Open(format.SegmentPath(c.dir, first), aof.Create); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, out.file.Close()) }()
	var info PieceInfo
	if same {
		info, err = c.frames(out, &h, from, size, upTo, true)
	}
	if !same || errors.Is(err, errFrameChanges) {
		h.Seed, out.at = format.RandomSeed(), aof.BlockBytes
		info, err = c.frames(out, &h, from, size, upTo, false)
	}
	if err != nil {
		return 0, err
	}
	if err := out.zeros(h.Size); err != nil {
		return 0, err
	}
	if err := out.writeAt(h.Block(), 0); err != nil {
		return 0, err
	}
	return info.Last, out.file.Sync()
}

// frames copies the frames. With same, it returns errFrameChanges instead of changing one.
func (c *Copier) frames(
	out *zeroFiller, h *format.SegmentHeader, from string, size int64, upTo uint64, same bool,
) (PieceInfo, error) {
	var failed error
	info, err := ScanPiece(c.fs, from, size, func(f *record.Frame, pos int64) bool {
		if f.Index > upTo {
			return false
		}
		if failed = f.Validate(); failed != nil {
			return false
		}
		if !same {
			f.Staged, f.Durable = f.Index-1, f.Index-1
		}
		if failed = out.frame(*f, pos, h.Seed, c.change); failed == nil && same && !out.wrote(f) {
			failed = errFrameChanges
		}
		return failed == nil && f.Index < upTo
	})
	switch {
	case errors.Join(err, failed) != nil:
		return info, errors.Join(err, failed)
	case info.Last < upTo && (info.End != size || (info.Frames == 0 && !h.Rewritten())):
		return info, &aof.Damage{File: from, Pos: info.End, Index: info.Last + 1, Reason: fmt.Sprint(info.Reason)}
	case h.Rewritten() && info.Last > upTo:
		return info, fmt.Errorf("aof: %s was rewritten and cannot be cut at index %d", from, upTo)
	}
	return info, nil
}

// Checkpoint verifies and copies the checkpoint at index.
func (c *Copier) Checkpoint(from string, index uint64) error {
	payload, err := format.ReadCheckpoint(c.fs, from, index)
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	header := format.EncodeCheckpointHeader(index, index, payload, c.id)
	return disk.WriteAtomically(c.fs, format.CheckpointPath(c.dir, index), header, payload)
}

// firstIndexOf is the index of the first frame in a copy.
func firstIndexOf(fsys aof.FS, path string, size int64) (index uint64, err error) {
	i, err := ScanPiece(fsys, path, size, func(*record.Frame, int64) bool { return false })
	if err == nil && i.Frames == 0 {
		err = &aof.Damage{File: path, Pos: aof.BlockBytes, Reason: fmt.Sprintf("no frame: %v", i.Reason)}
	}
	return i.First, err
}

// writeSegment makes a durable file of what body writes, and of h as body leaves it.
func writeSegment(fsys aof.FS, path string, h *format.SegmentHeader, body func(*zeroFiller) error) error {
	f, err := fsys.Open(path, aof.Create)
	if err != nil {
		return err
	}
	out := &zeroFiller{file: f, at: aof.BlockBytes}
	if err = body(out); err == nil {
		err = errors.Join(out.writeAt(h.Block(), 0), f.Sync())
	}
	return errors.Join(err, f.Close())
}

// zeroFiller writes a file from front to back, with zeros where nothing else is written.
type zeroFiller struct {
	file aof.File
	at   int64
	buf  []byte
}

// frame writes a frame at pos, sealed with seed. change may be nil.
func (z *zeroFiller) frame(f record.Frame, pos int64, seed uint64, change func(*record.Frame)) error {
	z.buf = append(append(z.buf[:0], disk.ZeroBlock[:record.FrameHeaderBytes]...), f.Payload...)
	f.Payload = z.buf[record.FrameHeaderBytes:]
	if change != nil {
		change(&f)
	}
	record.PutHeader(z.buf, &f.Header, seed)
	if err := z.zeros(pos); err != nil {
		return err
	}
	return z.write(z.buf)
}

// wrote reports whether the last frame was written as f is.
func (z *zeroFiller) wrote(f *record.Frame) bool {
	h, err := record.ReadHeader(z.buf)
	return err == nil && h == f.Header && bytes.Equal(z.buf[record.FrameHeaderBytes:], f.Payload)
}

func (z *zeroFiller) zeros(to int64) error {
	for z.at < to {
		if err := z.write(disk.ZeroBlock[:min(to-z.at, aof.BlockBytes)]); err != nil {
			return err
		}
	}
	return nil
}

func (z *zeroFiller) write(p []byte) error {
	err := z.writeAt(p, z.at)
	z.at += int64(len(p))
	return err
}

func (z *zeroFiller) writeAt(p []byte, at int64) error {
	switch n, err := z.file.WriteAt(p, at); {
	case err != nil:
		return err
	case n < len(p):
		return io.ErrShortWrite
	}
	return nil
}
