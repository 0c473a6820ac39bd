package format

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"ayder/aof/internal/cold"
	"ayder/aof/internal/disk"
)

// Cold reports that the file is compressed. Size and all positions are then those of what Plain reads.
func (h *SegmentHeader) Cold() bool { return h.Stored != 0 }

// FileBytes is the length of the file.
func (h *SegmentHeader) FileBytes() int64 {
	if h.Cold() {
		return h.Stored
	}
	return h.Size
}

// Plain returns a view of the segment's file in which the frames are at their positions.
func (h *SegmentHeader) Plain(f disk.File) disk.File {
	if h.Cold() {
		return cold.NewPlain(f, h.Size)
	}
	return f
}

// WalkPaced is Walk for background work. Its reads are short, and it calls pause while it decodes a cold file.
func (h *SegmentHeader) WalkPaced(f disk.File, pause func() error) *Walker {
	if h.Cold() {
		f = cold.Paced(f, h.Size, pause)
	}
	w := NewWalker(f, h.Size, h.Seed)
	w.Ahead = pacedAheadBytes
	return w
}

// PutCold writes the header of a cold file of that length, around the table that b holds.
func (h *SegmentHeader) PutCold(b []byte, length int64) {
	le := binary.LittleEndian
	h.Stored = length
	copy(b[:cold.TableFrom], h.Block())
	le.PutUint32(b[8:], coldVersion)
	le.PutUint64(b[storedAt:], uint64(length))
	le.PutUint32(b[crcAt:], crc32.Checksum(b[:crcAt], castagnoli))
}

// VerifyStored finds the damage in a cold file that reading its frames would not show.
func (h *SegmentHeader) VerifyStored(f disk.File, path string) error {
	if !h.Cold() {
		return nil
	}
	return cold.InFile(path, cold.Verify(f, h.Stored))
}

// Compress writes a cold copy of a sealed segment's file to path, durably, verifies it, and returns its index. After an
// error the caller removes the copy.
func (s *Segment) Compress(fsys disk.FS, in disk.File, path string, pause func() error) (_ *Segment, err error) {
	w, err := cold.NewWriter(fsys, path, s.Seed, pause)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	defer disk.DropCache(in)
	index, walker := NewIndexBuilder(s), s.WalkPaced(in, pause)
	index.Stored = StoredUnknown
	walker.OnRead = func(int) { _ = pause() } // the writer meets its error again
	err = s.ScanAll(walker, func(f *Frame) error { return errors.Join(index.Add(f), w.Add(&f.Frame, f.Pos)) })
	if err != nil {
		return nil, err
	}
	return index.Segment, w.Finish(s.Size, index.PutCold)
}
