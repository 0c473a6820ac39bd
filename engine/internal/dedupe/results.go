package dedupe

import (
	"bytes"
	"encoding/binary"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// spareBytesMax is the capacity that Results keep for the next call, however little the last one has needed.
const spareBytesMax = 256

// Result is where a call's messages for one partition are. An atomic request has the zero stream, and its frame's
// index as First.
type Result struct {
	Stream record.Stream
	First  uint64
	Index  uint64 // of its frame; 0 if it is from a checkpoint
	Count  uint32
}

// Results are those of one call, at least one. A keyed batch may have a thousand, which only a retry or a checkpoint
// reads. So all but the first are packed as varints, in 3 to 8 bytes each:
//
//	partition × 2 + differs | first | count | if it differs from the first result in these: topic | index
type Results struct {
	first  Result
	packed []byte
}

// reset makes r the only result. It keeps the capacity, unless the last call has left most of that unused.
func (rs *Results) reset(r Result) {
	if cap(rs.packed) > max(spareBytesMax, 4*len(rs.packed)) {
		rs.packed = nil
	}
	rs.first, rs.packed = r, rs.packed[:0]
}

func (rs *Results) add(r Result) {
	fields := []uint64{uint64(r.Stream.Partition) << 1, r.First, uint64(r.Count), uint64(r.Stream.Topic), r.Index}
	if r.Stream.Topic == rs.first.Stream.Topic && r.Index == rs.first.Index {
		fields = fields[:3]
	} else {
		fields[0] |= 1
	}
	for _, field := range fields {
		rs.packed = binary.AppendUvarint(rs.packed, field)
	}
}

// AppendTo unpacks the results.
func (rs *Results) AppendTo(dst []Result) []Result {
	dst = append(dst, rs.first)
	for d := codec.NewReader(rs.packed); d.Len() > 0; {
		r, head := rs.first, d.Uvarint()
		r.Stream.Partition = uint32(head >> 1)
		r.First, r.Count = d.Uvarint(), uint32(d.Uvarint())
		if head&1 != 0 {
			r.Stream.Topic, r.Index = uint32(d.Uvarint()), d.Uvarint()
		}
		dst = append(dst, r)
	}
	return dst
}

// Clone returns a copy that later calls leave alone.
func (rs *Results) Clone() Results { return Results{rs.first, bytes.Clone(rs.packed)} }
