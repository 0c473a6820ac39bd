package format

import (
	"slices"
	"testing"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

func TestSweepLosesOnlyTheDamagedFrame(t *testing.T) {
	const seed = 7
	for damaged := uint64(1); damaged <= 6; damaged++ {
		mem, pos := make([]byte, 4*disk.BlockBytes), int64(disk.BlockBytes)
		var want, got []uint64
		for index := uint64(1); index <= 6; index++ {
			if index == 5 { // where a walk looks next when it finds no frame
				pos = disk.BlockUp(pos)
			}
			b := record.NewBatch()
			b.AppendRecord(record.Stream{Topic: 1}, index, &record.Record{Value: []byte("v")})
			n := copy(mem[pos:], b.Seal(record.Header{Index: index, Term: 1, Kind: record.KindBatch}, seed))
			if index == damaged {
				clear(mem[pos:][:record.FrameHeaderBytes])
			} else {
				want = append(want, index)
			}
			pos += int64(record.AlignedSize(n))
		}
		w := ImageWalker(mem, seed)
		for f, ok, _ := w.Sweep(); ok; f, ok, _ = w.Sweep() {
			got = append(got, f.Index)
		}
		if !slices.Equal(got, want) {
			t.Errorf("frame %d is damaged: found %v", damaged, got)
		}
	}
}
