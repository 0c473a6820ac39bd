package format

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"testing"

	"ayder/internal/record"
)

func TestLayoutOfASummary(t *testing.T) {
	run := StreamRun{Stream: record.Stream{Topic: 5, Partition: 6}, First: 7, Next: 10, Messages: 3, Bytes: 4}
	y := Summary{[]Total{{9, 2, 3, 4}}, []StreamRun{run}, []uint64{1}}
	const want = "415944455253554d010000007fd165d20100000001000000" +
		"090000000200000003000000000000000400000000000000" +
		"050000000600000007000000000000000a00000000000000" +
		"0300000000000000040000000000000000000000000000000100000000000000"
	if got := hex.EncodeToString(y.encode()); got != want {
		t.Error(got)
	}
}

func FuzzSummary(f *testing.F) {
	f.Add(Summarize([]*Segment{sampleSegment(3, 10), sampleSegment(5, 30)}).encode())
	f.Add([]byte(summaryMagic))
	f.Fuzz(func(t *testing.T, b []byte) {
		if b = bytes.Clone(b); len(b) >= headCRCFrom {
			binary.LittleEndian.PutUint32(b[12:], crc32.Checksum(b[headCRCFrom:], castagnoli))
		}
		y, err := decodeSummary(b)
		if err != nil {
			return
		}
		for _, r := range y.Runs {
			if list := y.Holders(r.Stream); len(list) == 0 || list[len(list)-1] >= len(y.Totals) {
				t.Fatalf("%v is in segments %v of %d", r.Stream, list, len(y.Totals))
			}
		}
		if !bytes.Equal(y.encode(), b) {
			t.Fatal("it encodes to other bytes")
		}
	})
}
