package tier

import (
	"encoding/binary"
	"hash/maphash"

	"ayder/broker"
	"ayder/internal/record"
)

var digestSeed = maphash.MakeSeed()

// digest sums up every field of some messages, so that two copies can be compared without holding either.
type digest struct {
	sum  uint64
	row  []byte
	pace broker.Pacer
}

// add is a rowVisitor.
func (d *digest) add(partition uint32, offset, frameMs uint64, m *record.Record) error {
	d.row = d.row[:0]
	for _, n := range [...]uint64{d.sum, uint64(partition), offset, frameMs} {
		d.row = binary.LittleEndian.AppendUint64(d.row, n)
	}
	d.row = m.AppendTo(d.row)
	d.sum = maphash.Bytes(digestSeed, d.row)
	for range 1 + len(d.row)/stepBytes {
		d.pace.Step()
	}
	return nil
}
