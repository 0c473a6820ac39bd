package cold

import (
	"encoding/binary"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// RunIter iterates over neighbouring sections of one stream. A block holds one or more runs:
//
//	run   topic | partition | size of the heads | heads | size of the bodies | bodies
//	head  count | flags | base - the end of the section before | frame's time - the one before | size of the body
//
// All numbers are uvarints. Heads compress better apart from the bodies. Whatever is no section of records has the
// count 0, and all its bytes as the body.
type RunIter struct {
	heads, bodies codec.Reader
	last          record.Section
}

// nextRun takes a run from the content of a block.
func nextRun(block *codec.Reader) (r RunIter) {
	r.last.Type = record.SectionRecords
	r.last.Stream = record.Stream{Topic: uint32(block.Uvarint()), Partition: uint32(block.Uvarint())}
	r.heads, r.bodies = codec.NewReader(block.Prefixed()), codec.NewReader(block.Prefixed())
	return r
}

// Next returns the next section, with its frame's time, or nil. It is valid until the next call.
func (r *RunIter) Next() *record.Section {
	s, h := &r.last, &r.heads
	end := s.Base + uint64(s.Count)
	s.Count = uint32(h.Uvarint())
	s.Flags = uint8(h.Uvarint())
	s.Base = end + h.Uvarint()
	s.FrameMs += h.Uvarint()
	s.Body = r.bodies.Bytes(h.Uvarint())
	if h.Failed() || r.bodies.Failed() {
		return nil
	}
	return s
}

// appendRun encodes sections of one stream.
func appendRun(b []byte, secs []record.Section) []byte {
	heads := make([]byte, 0, 8*len(secs))
	size := 0
	last := &record.Section{}
	for i := range secs {
		s := &secs[i]
		heads = appendNumbers(heads, uint64(s.Count), uint64(s.Flags), s.Base-last.Base-uint64(last.Count),
			s.FrameMs-last.FrameMs, uint64(len(s.Body)))
		size, last = size+len(s.Body), s
	}
	b = appendNumbers(b, uint64(last.Stream.Topic), uint64(last.Stream.Partition), uint64(len(heads)))
	b = appendNumbers(append(b, heads...), uint64(size))
	for i := range secs {
		b = append(b, secs[i].Body...)
	}
	return b
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}
