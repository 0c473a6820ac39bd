package format

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// A segment is one file of the log: a header block followed by frames. It goes through the stages below. Renaming
// happens off the commit path, so the content, not the name, is authoritative:
//
//	spare-<seq>.tmp    being filled with zeros; discarded after a crash
//	spare-<seq>.ready  header and size are durable; may hold frames already if the crash was early
//	<first index>.aof  taken into use, renamed by the allocator
//
// The header block, written once with the zeros and never again:
//
//	 0 magic "AYDERSEG" | 8 version u32 | 12 header size u32 | 16 segment size u64 | 24 seed u64
//	32 sequence u64 | 40 created ms u64 | 48 log id [16] | 64 zero … | 4092 crc32c of bytes 0 … 4091
//
// A rewritten segment (aof/rewrite.go) has version 2, and also records the range that it covers:
//
//	64 first index u64 | 72 last index u64 | 80 end u64 | 88 frames u64
//
// A cold segment (cold.go) has version 3, those four fields if it is also rewritten, and:
//
//	96 length of the file u64 | 128 table …
//
// Any other has no first index in its header: that is unknown when the spare is created, and the first frame carries
// it. The seed initializes each frame's checksum. It is random, so neither stale data in the disk's blocks nor anything
// a client sends can pass as a frame of this segment.

const (
	segmentMagic = "AYDERSEG"
	storedAt     = 96
	crcAt        = disk.BlockBytes - 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// LogID tells the files of one log from those of another.
type LogID [16]byte

// SegmentHeader is a decoded header block.
type SegmentHeader struct {
	Size      int64  // bytes, header block included
	Seed      uint64 // start of the frames' checksums
	Sequence  uint64 // number of the spare, growing
	CreatedMs uint64
	Log       LogID
	Extent    Extent // of a rewritten segment
	Stored    int64  // the length of a cold file; 0 for any other
}

// Extent is the range of the log that a rewritten segment covers, and what it holds of that range. It is zero in any
// other segment.
type Extent struct {
	First, Last uint64 // indexes, both inclusive
	End         int64  // bytes: after the last frame
	Frames      uint64
}

// Rewritten reports that dead data may be missing from this part of the log, so its frames are no longer valid entries
// of a replicated log.
func (h *SegmentHeader) Rewritten() bool { return h.Extent.Last != 0 }

// Put writes the header into one block, as that of a plain file.
func (h *SegmentHeader) Put(b []byte) {
	clear(b[:disk.BlockBytes])
	le := binary.LittleEndian
	copy(b, segmentMagic)
	le.PutUint32(b[8:], h.version())
	le.PutUint32(b[12:], disk.BlockBytes)
	le.PutUint64(b[16:], uint64(h.Size))
	le.PutUint64(b[24:], h.Seed)
	le.PutUint64(b[32:], h.Sequence)
	le.PutUint64(b[40:], h.CreatedMs)
	copy(b[48:], h.Log[:])
	for i, v := range [...]uint64{h.Extent.First, h.Extent.Last, uint64(h.Extent.End), h.Extent.Frames} {
		le.PutUint64(b[64+8*i:], v)
	}
	le.PutUint32(b[crcAt:], crc32.Checksum(b[:crcAt], castagnoli))
}

func (h *SegmentHeader) version() uint32 {
	if h.Rewritten() {
		return rewrittenVersion
	}
	return formatVersion
}

// DecodeSegmentHeader decodes a header block. The error wraps ErrVersion, or is one of what is wrong.
func DecodeSegmentHeader(b []byte) (SegmentHeader, error) {
	var h SegmentHeader
	le := binary.LittleEndian
	if len(b) < disk.BlockBytes || !bytes.HasPrefix(b, []byte(segmentMagic)) {
		return h, fmt.Errorf("no segment header")
	}
	if le.Uint32(b[crcAt:]) != crc32.Checksum(b[:crcAt], castagnoli) {
		return h, fmt.Errorf("checksum mismatch in the segment header")
	}
	version := le.Uint32(b[8:])
	if version < formatVersion || version > coldVersion {
		return h, fmt.Errorf("%w: segment format %d, this program reads %d to %d",
			ErrVersion, version, formatVersion, coldVersion)
	}
	h = SegmentHeader{
		Size: int64(le.Uint64(b[16:])), Seed: le.Uint64(b[24:]), Sequence: le.Uint64(b[32:]),
		CreatedMs: le.Uint64(b[40:]), Log: LogID(b[48:64]),
	}
	smallest := int64(SegmentBytesMin)
	if version == coldVersion {
		if h.Stored = int64(le.Uint64(b[storedAt:])); h.Stored <= disk.BlockBytes || h.Stored > 2*SegmentBytesMax {
			return h, fmt.Errorf("file size %d in the header", h.Stored)
		}
	}
	rewritten := version == rewrittenVersion || (h.Cold() && le.Uint64(b[72:]) != 0)
	if rewritten {
		smallest = disk.BlockBytes
		h.Extent = Extent{le.Uint64(b[64:]), le.Uint64(b[72:]), int64(le.Uint64(b[80:])), le.Uint64(b[88:])}
	}
	if h.Size%disk.BlockBytes != 0 || h.Size < smallest || h.Size > SegmentBytesMax {
		return h, fmt.Errorf("segment size %d in the header", h.Size)
	}
	x := h.Extent
	consistent := x.First != 0 && x.First <= x.Last && disk.BlockUp(x.End) == h.Size &&
		(x.End == disk.BlockBytes) == (x.Frames == 0)
	if rewritten && !consistent {
		return h, fmt.Errorf("invalid header: rewritten segment of indexes %d to %d with %d frames up to byte %d",
			x.First, x.Last, x.Frames, x.End)
	}
	return h, nil
}

// RandomSeed makes a segment's seed.
func RandomSeed() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:])
}

// Segment is what is known of one segment file: its header, and the frames that were noted so far.
type Segment struct {
	SegmentHeader
	path atomic.Pointer[string] // changes once, when a spare in use is renamed

	Named            bool   // has its final name
	First, Last      uint64 // indexes; 0 while it holds nothing
	End              int64  // bytes: after the last frame
	MinTime, MaxTime uint64 // ms
	Marks            []Mark

	sums   map[record.Stream]*[]byte // encoded, one per section; they belong to whoever makes the sidecar
	summed bool                      // not all of them are zero

	mu   sync.Mutex
	runs []*StreamRun // one per stream that has records here
}

// NewSegment describes the file at path before any of its frames is noted.
func NewSegment(h SegmentHeader, path string, first uint64) *Segment {
	s := &Segment{SegmentHeader: h, First: first, Last: h.Extent.Last, End: h.Extent.End}
	s.SetPath(path)
	return s
}

// ReserveMarks allocates all marks ahead, so that Note does not allocate.
func (s *Segment) ReserveMarks() { s.Marks = slices.Grow(s.Marks, int(s.Size/markDistance+1)) }

// Mark is one place in the sparse index → position table.
type Mark struct {
	Index uint64
	Pos   int64
}

// Path is the file's path now.
func (s *Segment) Path() string { return *s.path.Load() }

// SetPath records that the file was renamed.
func (s *Segment) SetPath(path string) { s.path.Store(&path) }

// Note records that the frame with this index and time starts at pos and ends at end.
func (s *Segment) Note(index uint64, pos, end int64, timeMs uint64) {
	n := len(s.Marks)
	if n == 0 {
		s.MinTime = timeMs
	}
	if n == 0 || pos-s.Marks[n-1].Pos >= markDistance {
		s.Marks = append(s.Marks, Mark{index, pos})
	}
	s.MaxTime = timeMs
	if !s.Rewritten() { // else the header says where it ends
		s.Last, s.End = index, end
	}
}

// Block is the encoded header.
func (h *SegmentHeader) Block() []byte {
	b := make([]byte, disk.BlockBytes)
	h.Put(b)
	return b
}

// ReadSegmentHeader reads the header block of a segment's copy.
func ReadSegmentHeader(f disk.File, path string) (h SegmentHeader, err error) {
	b := make([]byte, disk.BlockBytes)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return h, fmt.Errorf("%s: %w", path, err)
	}
	if h, err = DecodeSegmentHeader(b); err != nil {
		return h, fmt.Errorf("%w: %s: %w", disk.ErrDamaged, path, err)
	}
	return h, nil
}

// MarkBefore returns the last mark at or before index.
func MarkBefore(marks []Mark, index uint64) Mark {
	i := sort.Search(len(marks), func(i int) bool { return marks[i].Index > index })
	return marks[max(i-1, 0)]
}
