package cold

import (
	"encoding/binary"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// A layout has what the runs of a stripe lack to become its frames again:
//
//	crc32 of the original bytes u32 | blocks | picks | a column for each field of a row
//
// Each part after the first is prefixed with its size. blocks has each block's stored size and number of runs, as
// uvarints. picks says from which of the stripe's runs each section comes, in log order. Picks and columns are varints,
// each the difference from the one before.

// row is a frame's header, and the number of zeros before it.
type row [9]uint64

func rowOf(h *record.Header, gap int) row {
	return row{
		uint64(gap), uint64(h.Size), uint64(h.Sections), h.Index, h.Term, h.TimeMs, h.Staged, h.Durable,
		uint64(h.Kind) | uint64(h.Flags)<<8 | uint64(h.Group)<<16,
	}
}

func (r *row) header() (h record.Header, gap uint64) {
	return record.Header{
		Size: uint32(r[1]), Sections: uint32(r[2]), Index: r[3], Term: r[4], TimeMs: r[5], Staged: r[6], Durable: r[7],
		Kind: record.Kind(r[8]), Flags: uint8(r[8] >> 8), Group: uint16(r[8] >> 16),
	}, r[0]
}

// columns collects rows.
type columns struct {
	last row
	of   [len(row{})][]byte
}

func (c *columns) add(r row) {
	for i := range r {
		c.of[i] = binary.AppendVarint(c.of[i], int64(r[i]-c.last[i]))
	}
	c.last = r
}

func encodeLayout(sum uint32, blocks []byte, picks []int32, frames *columns) []byte {
	var steps []byte
	last := int32(0)
	for _, pick := range picks {
		steps, last = binary.AppendVarint(steps, int64(pick-last)), pick
	}
	b := le.AppendUint32(nil, sum)
	for _, part := range append([][]byte{blocks, steps}, frames.of[:]...) {
		b = append(appendNumbers(b, uint64(len(part))), part...)
	}
	return b
}

// layout is one that is being read. Only its sum decides whether it was valid.
type layout struct {
	sum           uint32
	blocks, picks codec.Reader
	columns       [len(row{})]codec.Reader
	row           row
	pick          uint64
}

func decodeLayout(b []byte) *layout {
	r := codec.NewReader(b)
	l := &layout{sum: r.Uint32(), blocks: codec.NewReader(r.Prefixed()), picks: codec.NewReader(r.Prefixed())}
	for i := range l.columns {
		l.columns[i] = codec.NewReader(r.Prefixed())
	}
	return l
}

func (l *layout) nextRow() bool {
	for i := range l.row {
		l.row[i] += uint64(l.columns[i].Varint())
	}
	return !l.columns[0].Failed()
}

// nextSection returns nil if it is lost.
func (l *layout) nextSection(runs []RunIter) *record.Section {
	l.pick += uint64(l.picks.Varint())
	if l.pick >= uint64(len(runs)) {
		return nil
	}
	return runs[l.pick].Next()
}
