package eval

import (
	"encoding/binary"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
	"ayder/query"
)

// A step and a save say what the executor knows besides the operator's state: who stamps the sources' messages, and in
// the rare case that there is more, notes. docs/FORMAT.md specifies both.

// stampsShift turns record.Stamps into the two lowest bits.
const stampsShift = 4

// appendNotes appends that to a record, and marks its first byte if there are notes. A save always has: only it has the
// watch and the first skipped messages, since a replay brings them up to date. Only a step has the refused schemas.
func (r *Executor) appendNotes(b []byte, save bool) []byte {
	noted := save || (r.windows != nil && max(r.wholeFromMs, r.writtenMs) != noTime) || r.refused != nil
	for i := range r.sources {
		s := &r.sources[i]
		b = append(b, byte(s.stamps>>stampsShift), 0, 0)
		noted = noted || s.reachedMs > r.latest(i) || len(s.ahead) > 0 || s.leadMs > pipeLeadMsMin
	}
	if !noted || !r.env.Upgraded() {
		return b
	}
	b[0] |= recordNoted
	b = binary.AppendVarint(binary.AppendVarint(b, r.wholeFromMs), r.writtenMs)
	if save {
		b = r.watch.AppendState(b)
	} else {
		b = binary.AppendUvarint(b, uint64(len(r.refused)))
		for _, id := range r.refused {
			b = binary.AppendUvarint(b, uint64(id))
		}
	}
	for i := range r.sources {
		s := &r.sources[i]
		b = binary.AppendVarint(binary.AppendVarint(b, s.reachedMs), s.leadMs)
		b = binary.AppendUvarint(b, uint64(len(s.ahead)))
		for _, ms := range s.ahead {
			b = binary.AppendVarint(b, ms)
		}
		if save {
			b = appendSkip(b, &r.firstSkipped[i])
		}
	}
	return b
}

func appendSkip(b []byte, s *query.Skip) []byte {
	for _, text := range [...]string{s.Reason, s.Topic} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.Partition)), s.Offset)
}

// readNotes reads what appendNotes has added to a record of that kind.
func (r *Executor) readNotes(d *codec.Reader, kind byte) {
	r.wholeFromMs, r.writtenMs = noTime, noTime
	r.refused = nil
	for i := range r.sources {
		r.sources[i].readStamps(d)
	}
	if kind&recordNoted == 0 {
		return
	}
	r.wholeFromMs, r.writtenMs = d.Varint(), d.Varint()
	save := kind&^recordNoted == recordSave
	if save {
		r.watch.ReadState(d)
	} else {
		for range min(d.Uvarint(), uint64(d.Len())) {
			r.refused = append(r.refused, uint32(d.Uvarint()))
		}
	}
	for i := range r.sources {
		s := &r.sources[i]
		s.reachedMs, s.leadMs = d.Varint(), d.Varint()
		for range min(d.Uvarint(), pipeAheadTimesMax) {
			s.ahead = append(s.ahead, d.Varint())
		}
		d.Require(slices.IsSorted(s.ahead))
		if save {
			r.firstSkipped[i] = query.Skip{
				Reason: string(d.Prefixed()), Topic: string(d.Prefixed()),
				Partition: uint32(d.Uvarint()), Offset: d.Uvarint(),
			}
		}
	}
}

// readStamps also passes over the counts of punctual messages that 0.8.0 kept, and takes its times ahead.
func (s *sourceTime) readStamps(d *codec.Reader) {
	s.stamps = 0
	s.reachedMs, s.ahead = noTime, nil
	s.noteStamps(record.Stamps(d.Uint8() & 3 << stampsShift))
	if d.Uvarint() > 0 {
		d.Varint()
		d.Varint()
	}
	if d.Uvarint() > 0 {
		first, highest := d.Varint(), d.Varint()
		if first != noTime {
			s.ahead = []int64{first, highest}
		}
	}
}
