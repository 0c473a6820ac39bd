package main

import (
	"hash/crc32"

	"github.com/klauspost/compress/zstd"

	"ayder/internal/codec"
	"ayder/internal/record"
)

const tableBytes = 3963

var decoder, _ = zstd.NewReader(nil)

// coldSegment surveys a compressed file, and returns false for any other. A value is readable if its block is, and one
// of its stripe's layouts. The blocks take the place of frames as targets.
func (s *survey) coldSegment(f *file, b []byte, headed bool) bool {
	table := b[128:][:tableBytes]
	if !sound(table[4:], table) {
		table = b[len(b)-tableBytes:]
	}
	if !sound(table[4:], table) {
		return false
	}
	block := func(at, size int) []byte {
		if at+size > len(b) || crc32.Update(u32(table[4:])^uint32(at), castagnoli, b[at+4:at+size]) != u32(b[at:]) {
			return nil
		}
		f.frames = append(f.frames, extent{at, size})
		if int(u32(b[at+4:])) == size-8 {
			return b[at+8 : at+size]
		}
		data, err := decoder.DecodeAll(b[at+8:at+size], nil)
		must(err)
		return data
	}
	at := blockBytes
	for i := range u32(table[32:]) {
		size, end := int(u32(table[40+12*i:])), int(u32(table[44+12*i:]))
		layout := block(at, size)
		if layout == nil {
			layout = block(end-size, size)
		}
		next := func(n int) []byte { at += n; return block(at+size-n, n) }
		s.stripe(codec.NewReader(layout), next, headed, u64(b[72:]) != 0)
		at = end
	}
	s.cold = true
	return true
}

func (s *survey) stripe(layout codec.Reader, nextBlock func(size int) []byte, headed, rewritten bool) {
	layout.Uint32()
	frame, whole := record.Frame{Header: record.Header{Kind: record.KindBatch}}, headed
	var block []byte
	for sizes := codec.NewReader(layout.Prefixed()); sizes.Len() > 0; sizes.Uvarint() {
		block = nextBlock(int(sizes.Uvarint()))
		frame.Payload, whole = appendSections(frame.Payload, codec.NewReader(block)), whole && block != nil
	}
	if headed && block != nil { // the last has the commands, and a backup takes no frame without its own
		addValues(s.values, &frame)
	} else {
		addValues(s.unsure, &frame)
	}
	for range 4 { // the picks, and the columns before the indexes
		layout.Prefixed()
	}
	for steps, index := codec.NewReader(layout.Prefixed()), uint64(0); whole && !rewritten && steps.Len() > 0; {
		index += uint64(steps.Varint())
		s.frames[index] = true
	}
}

// appendSections appends the sections of records in a block, with nothing but their counts, flags and bodies.
func appendSections(b []byte, runs codec.Reader) []byte {
	for runs.Len() > 0 {
		_, _ = runs.Uvarint(), runs.Uvarint()
		for heads, bodies := codec.NewReader(runs.Prefixed()), codec.NewReader(runs.Prefixed()); heads.Len() > 0; {
			count, flags := heads.Uvarint(), heads.Uvarint()
			_ = heads.Uvarint()
			_ = heads.Uvarint()
			sec := record.Section{Type: record.SectionRecords, Flags: uint8(flags), Count: uint32(count)}
			sec.Body = bodies.Bytes(heads.Uvarint())
			if count > 0 {
				b = sec.AppendTo(b)
			}
		}
	}
	return b
}
