package cold

import (
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// othersKey takes the place of a streamKey for commands and Raft's own entries.
const othersKey = math.MaxUint64

// sorter collects the frames of a stripe, and notes where each stream's sections are.
type sorter struct {
	mem      []byte // the original bytes
	sum      uint32 // of mem
	frames   columns
	byStream map[uint64]*streamSections // by streamKey
	picks    []int32                    // see layout
}

// streamSections is one stream's share of a stripe.
type streamSections struct {
	sections []sectionRef
	bytes    int
}

// sectionRef is a section, or the payload of a frame that has none.
type sectionRef struct {
	frame, from, to int32 // in mem
	nth             int32 // in log order
}

// add appends a frame after so many zeros.
func (s *sorter) add(f *record.Frame, gap int, seed uint64) error {
	at := len(s.mem) + gap
	// Growing in steps would take five times the memory.
	if size := max(stripeBytes, at+int(f.Size)); at+int(f.Size) > stepBytes && cap(s.mem) < size {
		s.mem = append(stripeBuffer(nil, size), s.mem...)
	}
	s.mem = append(s.mem, make([]byte, gap+record.AlignedSize(int(f.Size)))...)
	copy(s.mem[at+record.FrameHeaderBytes:], f.Payload)
	record.PutHeader(s.mem[at:], &f.Header, seed)
	s.sum = crc32.Update(s.sum, crc32.IEEETable, s.mem[at-gap:])
	s.frames.add(rowOf(&f.Header, gap))
	if f.Kind != record.KindBatch {
		s.note(othersKey, at, record.FrameHeaderBytes, len(f.Payload))
	}
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		key := streamKey(sec.Stream)
		if sec.Type != record.SectionRecords || sec.Count == 0 {
			key = othersKey
		}
		s.note(key, at, sec.Pos, record.AlignedSize(record.SectionHeaderBytes+len(sec.Body)))
	}
	return it.Err()
}

func (s *sorter) note(key uint64, frame, pos, size int) {
	l := s.byStream[key]
	if l == nil {
		l = new(streamSections)
		s.byStream[key] = l
	}
	ref := sectionRef{int32(frame), int32(frame + pos), int32(frame + pos + size), int32(len(s.picks))}
	l.sections = append(l.sections, ref)
	l.bytes, s.picks = l.bytes+size, append(s.picks, 0)
}

// take removes the sections for a block from a stream, as the run with that number. It leaves no small rest.
func (s *sorter) take(dst []record.Section, key uint64, run int32) []record.Section {
	l := s.byStream[key]
	for had, most := l.bytes, blockBytes; len(l.sections) > 0 && (had-l.bytes < most || l.bytes < most/2); {
		p := l.sections[0]
		sec := record.Section{Body: s.mem[p.from:p.to]}
		l.sections = l.sections[1:]
		l.bytes -= len(sec.Body)
		s.picks[p.nth] = run
		if key != othersKey {
			sec, _ = record.ReadSection(sec.Body) // add has read it
			sec.FrameMs = record.FrameTimeMs(s.mem[p.frame:])
			if sec.IsReadSingly() {
				most = smallBlockBytes
			}
		}
		dst = append(dst, sec)
	}
	return dst
}

// packer compresses the blocks of a stripe. They wait in memory, because their sizes are written first.
type packer struct {
	open    []byte // the content of the next block
	runs    uint64 // in it
	packed  []byte // the blocks before it, without their checksums
	blocks  []byte // see layout
	entries []entry
}

// writeStripe writes what the sorter has, and empties it.
func (w *Writer) writeStripe() {
	s, p := &w.sorter, &w.packer
	w.packStreams()
	layout := appendEncoded(nil, encodeLayout(s.sum, p.blocks, s.picks, &s.frames), w.zstd)
	made := stripe{from: w.end - uint32(len(s.mem)), to: w.end, layout: w.writeBlock(layout)}
	for _, e := range p.entries {
		e.block.pos += w.pos
		w.entries = append(w.entries, e)
	}
	for sizes, rest := codec.NewReader(p.blocks), codec.NewReader(p.packed); sizes.Len() > 0; sizes.Uvarint() {
		w.writeBlock(rest.Bytes(sizes.Uvarint()))
	}
	made.end = w.writeBlock(layout).end()
	w.table.stripes = append(w.table.stripes, made)
	*s = sorter{mem: s.mem[:0], byStream: map[uint64]*streamSections{}, picks: s.picks[:0]}
	*p = packer{open: p.open, packed: p.packed[:0]}
}

func (w *Writer) packStreams() {
	s, p := &w.sorter, &w.packer
	var secs []record.Section
	run := int32(0)
	for _, key := range slices.Sorted(maps.Keys(s.byStream)) {
		alone := s.byStream[key].bytes >= ownBlockBytesMin
		if alone {
			w.packBlock()
		}
		for ; len(s.byStream[key].sections) > 0 && w.err == nil; run++ {
			secs = s.take(secs[:0], key, run)
			e := entry{stream: key, nth: p.runs}
			for i := range secs {
				e.next, e.newestMs = secs[i].Base+uint64(secs[i].Count), max(e.newestMs, NewestMs(&secs[i]))
			}
			if key != othersKey {
				p.entries = append(p.entries, e)
			}
			p.open, p.runs = appendRun(p.open, secs), p.runs+1
			if alone || len(p.open) >= sharedBytes {
				w.packBlock()
			}
		}
	}
	w.packBlock()
}

// packBlock ends the open block, if there is one.
func (w *Writer) packBlock() {
	p := &w.packer
	if p.runs == 0 {
		return
	}
	at := len(p.packed)
	p.packed = appendEncoded(p.packed, p.open, w.zstd)
	block := extent{uint32(at), uint32(len(p.packed) - at)}
	for i := len(p.entries) - 1; i >= 0 && p.entries[i].block.size == 0; i-- {
		p.entries[i].block = block
	}
	p.blocks = appendNumbers(p.blocks, uint64(block.size), p.runs)
	p.open = p.open[:0]
	p.runs = 0
	w.rest()
}
