package format

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"ayder/internal/record"
)

// Sum lets a reader verify a section without the rest of its frame. It is taken from a frame that was verified, and is
// kept in the sidecar, so it holds for no other bytes than those. It is zero for a section that has none.
type Sum struct {
	Size, CRC uint32 // of the section with its header, without padding
	FrameMs   uint64
}

// Matches reports whether b is the section.
func (s Sum) Matches(b []byte) bool {
	return len(b) == int(s.Size) && crc32.Checksum(b, castagnoli) == s.CRC
}

// AddSums notes the sums of the next frame's sections for EncodeSidecar. The frame must have been noted, and verified
// if it has several sections. A section gets no sum if reading the whole frame costs little more.
func (s *Segment) AddSums(f *record.Frame) {
	if s.Cold() {
		return
	}
	if s.sums == nil {
		s.sums = make(map[record.Stream]*[]byte)
	}
	le, afterMs := binary.LittleEndian, f.TimeMs-s.MinTime
	_ = IndexSections(f, func(sec record.Section) bool {
		var sum [sumBytes]byte
		size := record.SectionHeaderBytes + len(sec.Body)
		if int(f.Size)-size > max(size, othersBytesMin) && afterMs <= math.MaxUint32 {
			le.PutUint32(sum[0:], uint32(size))
			le.PutUint32(sum[4:], crc32.Checksum(f.Payload[sec.Pos-record.FrameHeaderBytes:][:size], castagnoli))
			le.PutUint32(sum[8:], uint32(afterMs))
			s.summed = true
		}
		list := s.sums[sec.Stream]
		if list == nil {
			list = new([]byte)
			s.sums[sec.Stream] = list
		}
		*list = append(*list, sum[:]...)
		return true
	})
}

// SumImage takes the sums of a sealed segment from its image, so that appending need not. It leaves none if the image
// is not what was written. pause is called between short stretches of the work, with their bytes, and ends it by
// returning false.
func (s *Segment) SumImage(mem []byte, pause func(bytes int64) bool) {
	s.DropSums()
	w, pausedAt := ImageWalker(mem, s.Seed), int64(0)
	for index := s.First; index <= s.Last; index++ {
		f, ok, _ := w.Skip(index)
		var bad error
		if ok && f.Sections > 1 {
			f.Frame, bad = record.ReadFrame(mem[f.Pos:], s.Seed)
		} else if ok {
			f.Payload = mem[f.Pos+record.FrameHeaderBytes : f.Pos+int64(f.Size)]
		}
		if !ok || bad != nil {
			s.DropSums()
			return
		}
		s.AddSums(&f.Frame)
		if w.Pos-pausedAt >= ScanAheadBytes {
			if !pause(w.Pos - pausedAt) {
				s.DropSums()
				return
			}
			pausedAt = w.Pos
		}
	}
}

// DropSums forgets what AddSums has noted.
func (s *Segment) DropSums() { s.sums, s.summed = nil, false }

// needsSums reports whether the sidecar is to have sums.
func (s *Segment) needsSums(runs []*StreamRun) bool {
	for _, r := range runs {
		if list := s.sums[r.Stream]; list == nil || len(*list) != r.Heap.n*sumBytes {
			return false
		}
	}
	return s.summed
}

// sum is that of the entry with this number.
func (c *Sidecar) sum(i int) Sum {
	if !c.Summed {
		return Sum{}
	}
	le, b := binary.LittleEndian, c.Data[len(c.Data)-(int(c.entries)-i)*sumBytes:]
	return Sum{le.Uint32(b), le.Uint32(b[4:]), c.MinTime + uint64(le.Uint32(b[8:]))}
}
