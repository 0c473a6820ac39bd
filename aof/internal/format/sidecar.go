package format

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sort"
	"sync"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// A sidecar, <first index>.idx, is the index of one sealed segment. It is derived data, rebuilt from the segment if it
// is missing or damaged. It has two checksums because Open reads only the head (1,600 segments in well under a second);
// the body is checked when the segment is read.
//
//	head   0 magic "AYDERIDX" | 8 version u32 | 12 crc32c of the head from 16 on, stream table included
//	      16 seed u64 | 24 first index u64 | 32 last index u64 | 40 end u64 | 48 min time u64 | 56 max time u64
//	      64 streams u32 | 68 entries u32 | 72 marks u32 | 76 crc32c of the body | 80 log id [16]
//	stream 0 topic u32 | 4 partition u32 | 8 first u64 | 16 next u64 | 24 messages u64 | 32 bytes u64
//	      40 start u32 | 44 count u32                      its entries; streams are sorted
//	body: mark  0 index u64 | 8 position u64               sorted, about one per 64 KiB
//	      entry 0 base u64 | 8 frame u32 | 12 section u32  sorted by offset within a stream
//	      sum   0 size u32 | 4 crc32c u32 | 8 time u32     in version 2, one per entry

const (
	sidecarMagic       = "AYDERIDX"
	sidecarHeaderBytes = 96
	streamBytes        = 48
	markBytes          = 16
	entryBytes         = 16
	sumBytes           = 12
	headCRCFrom        = 16
)

// SidecarHeader is the fixed part.
type SidecarHeader struct {
	Seed, First, Last       uint64
	End                     int64
	MinTime, MaxTime        uint64
	streams, entries, marks uint32
	bodyCRC                 uint32
	Log                     LogID
	Summed                  bool
	Cold                    bool // it has no entries, because the segment has a directory
}

func (h *SidecarHeader) headBytes() int64 { return sidecarHeaderBytes + int64(h.streams)*streamBytes }

func (h *SidecarHeader) fileBytes() int64 {
	size := h.headBytes() + int64(h.marks)*markBytes + int64(h.entries)*entryBytes
	if h.Summed {
		size += int64(h.entries) * sumBytes
	}
	return size
}

// Sidecar is a whole one, in memory or mapped; immutable until it is closed.
type Sidecar struct {
	SidecarHeader
	unmap func([]byte) error // nil when data is ordinary memory

	mu   sync.RWMutex // readers against close
	Data []byte       // nil when closed; once it is mapped, only read may touch it
}

func (c *Sidecar) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unmap != nil && c.Data != nil {
		_ = c.unmap(c.Data)
	}
	c.Data = nil
}

// read calls fn, which may read Data. The error is ErrGone if the sidecar is closed, and wraps ErrSidecar if the disk
// does not return a block of it.
func (c *Sidecar) read(fn func()) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.Data == nil {
		return ErrGone
	}
	if err := disk.ReadMapped(c.Data, fn); err != nil {
		return fmt.Errorf("%w: %w", ErrSidecar, err)
	}
	return nil
}

// EncodeSidecar writes the index of a sealed segment whose entries are on the heap. It sets where each run's entries
// are, and takes the segment's sums.
func EncodeSidecar(s *Segment) *Sidecar {
	runs := s.Runs()
	h := SidecarHeader{
		Seed: s.Seed, First: s.First, Last: s.Last, End: s.End, MinTime: s.MinTime, MaxTime: s.MaxTime,
		streams: uint32(len(runs)), marks: uint32(len(s.Marks)), Log: s.Log, Summed: s.needsSums(runs), Cold: s.Cold(),
	}
	for _, r := range runs {
		r.start, r.Count = h.entries, uint32(r.Heap.n)
		if !h.Cold {
			h.entries += r.Count
		}
	}
	b := make([]byte, sidecarHeaderBytes, h.fileBytes())
	for _, r := range runs {
		b = appendStream(b, r)
	}
	if h.Cold {
		runs = nil
	}
	b = appendBody(b, s.Marks, runs)
	if h.Summed {
		for _, r := range runs {
			b = append(b, *s.sums[r.Stream]...)
		}
	}
	s.DropSums()
	h.bodyCRC = crc32.Checksum(b[h.headBytes():], castagnoli)
	h.put(b)
	return &Sidecar{SidecarHeader: h, Data: b}
}

func appendStream(b []byte, r *StreamRun) []byte {
	le := binary.LittleEndian
	b = le.AppendUint32(b, r.Stream.Topic)
	b = le.AppendUint32(b, r.Stream.Partition)
	for _, v := range [...]uint64{r.First, r.Next, r.Messages, r.Bytes} {
		b = le.AppendUint64(b, v)
	}
	b = le.AppendUint32(b, r.start)
	return le.AppendUint32(b, r.Count)
}

func appendBody(b []byte, marks []Mark, runs []*StreamRun) []byte {
	le := binary.LittleEndian
	for _, m := range marks {
		b = le.AppendUint64(b, m.Index)
		b = le.AppendUint64(b, uint64(m.Pos))
	}
	for _, r := range runs {
		for _, chunk := range r.Heap.chunks {
			for _, e := range chunk {
				b = le.AppendUint64(b, e.Base)
				b = le.AppendUint32(b, e.Frame)
				b = le.AppendUint32(b, e.Section)
			}
		}
	}
	return b
}

// put writes the fixed part over the start of b, which holds the rest of the head.
func (h *SidecarHeader) put(b []byte) {
	le := binary.LittleEndian
	copy(b, sidecarMagic)
	le.PutUint32(b[8:], formatVersion)
	if h.Summed {
		le.PutUint32(b[8:], summedVersion)
	} else if h.Cold {
		le.PutUint32(b[8:], coldVersion)
	}
	for i, v := range [...]uint64{h.Seed, h.First, h.Last, uint64(h.End), h.MinTime, h.MaxTime} {
		le.PutUint64(b[16+8*i:], v)
	}
	for i, v := range [...]uint32{h.streams, h.entries, h.marks, h.bodyCRC} {
		le.PutUint32(b[64+4*i:], v)
	}
	copy(b[80:], h.Log[:])
	le.PutUint32(b[12:], crc32.Checksum(b[headCRCFrom:h.headBytes()], castagnoli))
}

// decodeSidecarHeader decodes the fixed part; nothing is verified but that it is one, and of a known version.
func decodeSidecarHeader(b []byte) (h SidecarHeader, err error) {
	le := binary.LittleEndian
	if len(b) < sidecarHeaderBytes || !bytes.HasPrefix(b, []byte(sidecarMagic)) {
		return h, fmt.Errorf("%w: no header", ErrSidecar)
	}
	v := le.Uint32(b[8:])
	if v < formatVersion || v > coldVersion {
		return h, fmt.Errorf("%w: version %d", ErrSidecar, v)
	}
	return SidecarHeader{
		Seed: le.Uint64(b[16:]), First: le.Uint64(b[24:]), Last: le.Uint64(b[32:]), End: int64(le.Uint64(b[40:])),
		MinTime: le.Uint64(b[48:]), MaxTime: le.Uint64(b[56:]),
		streams: le.Uint32(b[64:]), entries: le.Uint32(b[68:]), marks: le.Uint32(b[72:]), bodyCRC: le.Uint32(b[76:]),
		Log: LogID(b[80:96]), Summed: v == summedVersion, Cold: v == coldVersion,
	}, nil
}

// decodeHead verifies a head, which b must hold whole, and returns its runs.
func decodeHead(b []byte) (h SidecarHeader, runs []StreamRun, err error) {
	h, err = decodeSidecarHeader(b)
	if err != nil {
		return h, nil, err
	}
	if h.headBytes() > int64(len(b)) {
		return h, nil, fmt.Errorf("%w: cut short", ErrSidecar)
	}
	if binary.LittleEndian.Uint32(b[12:]) != crc32.Checksum(b[headCRCFrom:h.headBytes()], castagnoli) {
		return h, nil, fmt.Errorf("%w: checksum mismatch in the head", ErrSidecar)
	}
	runs = make([]StreamRun, h.streams)
	for i := range runs {
		runs[i] = readStream(b[sidecarHeaderBytes+i*streamBytes:])
		r := &runs[i]
		if r.Next < r.First || (!h.Cold && uint64(r.start)+uint64(r.Count) > uint64(h.entries)) ||
			(i > 0 && compareStreams(runs[i-1].Stream, r.Stream) >= 0) {
			return h, nil, fmt.Errorf("%w: invalid entry for stream %d", ErrSidecar, i)
		}
	}
	return h, runs, nil
}

func readStream(b []byte) StreamRun {
	le := binary.LittleEndian
	return StreamRun{
		Stream: record.Stream{Topic: le.Uint32(b), Partition: le.Uint32(b[4:])},
		First:  le.Uint64(b[8:]), Next: le.Uint64(b[16:]), Messages: le.Uint64(b[24:]), Bytes: le.Uint64(b[32:]),
		start: le.Uint32(b[40:]), Count: le.Uint32(b[44:]),
	}
}

// decodeSidecar verifies a whole sidecar.
func decodeSidecar(b []byte) (*Sidecar, error) {
	h, _, err := decodeHead(b)
	if err != nil {
		return nil, err
	}
	if h.fileBytes() != int64(len(b)) {
		return nil, fmt.Errorf("%w: %d bytes, want %d", ErrSidecar, len(b), h.fileBytes())
	}
	if crc32.Checksum(b[h.headBytes():], castagnoli) != h.bodyCRC {
		return nil, fmt.Errorf("%w: checksum mismatch in the body", ErrSidecar)
	}
	return &Sidecar{SidecarHeader: h, Data: b}, nil
}

// Matches reports whether the sidecar is the one of this segment.
func (h *SidecarHeader) Matches(s *Segment) error {
	if h.Seed != s.Seed || h.First != s.First || h.Log != s.Log || h.Cold != s.Cold() {
		return fmt.Errorf("%w: belongs to another segment", ErrSidecar)
	}
	if h.Last < h.First || (h.marks == 0 && !s.Rewritten()) || h.End < disk.BlockBytes || h.End > s.Size {
		return fmt.Errorf("%w: does not fit its segment", ErrSidecar)
	}
	if x := s.Extent; s.Rewritten() && (h.Last != x.Last || h.End != x.End || (h.marks == 0) != (x.Frames == 0)) {
		return fmt.Errorf("%w: does not fit its segment", ErrSidecar)
	}
	return nil
}

func (c *Sidecar) entry(i int) Entry {
	le := binary.LittleEndian
	b := c.Data[c.headBytes()+int64(c.marks)*markBytes+int64(i)*entryBytes:]
	return Entry{le.Uint64(b), le.Uint32(b[8:]), le.Uint32(b[12:])}
}

// From copies the entries of r from the one that may hold offset on, as many as fit dst, and their sums to the same
// places of sums. The errors are those of read.
func (c *Sidecar) From(r *StreamRun, offset uint64, dst []Entry, sums []Sum) ([]Entry, error) {
	start, count := int(r.start), int(r.Count)
	if uint64(r.start)+uint64(r.Count) > uint64(c.entries) { // Run may have met a block that has changed on the disk.
		return nil, fmt.Errorf("%w: it lacks entries of %v", ErrSidecar, r.Stream)
	}
	dst = dst[:0]
	err := c.read(func() {
		i := sort.Search(count, func(i int) bool { return c.entry(start+i).Base > offset })
		for i = max(i-1, 0); i < count && len(dst) < cap(dst); i++ {
			sums[len(dst)] = c.sum(start + i)
			dst = append(dst, c.entry(start+i))
		}
	})
	return dst, err
}

// NoneAhead reports that there are entries, and that they show no record to be newer than its frame.
func (c *Sidecar) NoneAhead() bool {
	ahead := false
	err := c.read(func() {
		for i := 0; i < int(c.entries) && !ahead; i++ {
			ahead = c.entry(i).Ahead()
		}
	})
	return err == nil && c.entries > 0 && !ahead
}

// Runs decodes the stream table. The errors are those of read.
func (c *Sidecar) Runs() (runs []StreamRun, err error) {
	unread := c.read(func() { _, runs, err = decodeHead(c.Data) })
	return runs, cmp.Or(unread, err)
}

// Run returns the run of s, or nil if there is none or the sidecar cannot be read.
func (c *Sidecar) Run(s record.Stream) (run *StreamRun) {
	_ = c.read(func() { // The caller then asks for the whole table.
		row := func(i int) StreamRun { return readStream(c.Data[sidecarHeaderBytes+i*streamBytes:]) }
		if i, ok := sort.Find(int(c.streams), func(i int) int { return compareStreams(s, row(i).Stream) }); ok {
			run = new(row(i))
		}
	})
	return run
}

// MarkBefore returns the last mark at or before index. The errors are those of read.
func (c *Sidecar) MarkBefore(index uint64) (m Mark, err error) {
	err = c.read(func() {
		le := binary.LittleEndian
		b := c.Data[c.headBytes():]
		i := sort.Search(int(c.marks), func(i int) bool { return le.Uint64(b[i*markBytes:]) > index })
		i = max(i-1, 0)
		m = Mark{le.Uint64(b[i*markBytes:]), int64(le.Uint64(b[i*markBytes+8:]))}
	})
	return m, err
}

// ReadSidecarHead reads and verifies the head of a sidecar file.
func ReadSidecarHead(fsys disk.FS, path string) (h SidecarHeader, runs []StreamRun, err error) {
	f, err := fsys.Open(path, disk.ReadOnly)
	if err != nil {
		return h, nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return h, nil, err
	}
	b := make([]byte, min(size, sidecarHeadBytes))
	if _, err = f.ReadAt(b, 0); err != nil {
		return h, nil, err
	}
	if h, err = decodeSidecarHeader(b); err != nil {
		return h, nil, err
	}
	if h.fileBytes() != size {
		return h, nil, fmt.Errorf("%w: %d bytes, want %d", ErrSidecar, size, h.fileBytes())
	}
	if n := int64(len(b)); h.headBytes() > n {
		b = append(b, make([]byte, h.headBytes()-n)...)
		if _, err = f.ReadAt(b[n:], n); err != nil {
			return h, nil, err
		}
	}
	return decodeHead(b)
}

// ReadSidecar opens a whole sidecar, mapped where files can be.
func ReadSidecar(fsys disk.FS, path string) (*Sidecar, error) {
	f, err := fsys.Open(path, disk.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	m, ok := f.(disk.Mapper)
	if !ok {
		b, err := disk.ReadFile(fsys, path)
		if err != nil {
			return nil, err
		}
		return decodeSidecar(b)
	}
	b, err := m.Map()
	if err != nil {
		return nil, err
	}
	var c *Sidecar
	if unread := disk.ReadMapped(b, func() { c, err = decodeSidecar(b) }); unread != nil {
		err = fmt.Errorf("%w: %w", ErrSidecar, unread)
	}
	if err != nil {
		return nil, errors.Join(err, m.Unmap(b))
	}
	c.unmap = m.Unmap
	return c, nil
}
