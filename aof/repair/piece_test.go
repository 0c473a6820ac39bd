package repair

import (
	"os"
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

func TestScanPieceStopsAtDamageInARewrittenSegment(t *testing.T) {
	h := format.SegmentHeader{Size: 3 * aof.BlockBytes, Seed: 7, Extent: format.Extent{First: 1, Last: 3, Frames: 3}}
	file := make([]byte, h.Size)
	for i, index := range []uint64{1, 3} { // the second frame, which filled its block, is wiped
		b, pos := record.NewBatch(), (i+1)*aof.BlockBytes
		b.AppendRecord(record.Stream{Topic: 1}, index, &record.Record{Value: []byte("v")})
		n := copy(file[pos:], b.Seal(record.Header{Index: index, Term: 1, Kind: record.KindBatch}, h.Seed))
		h.Extent.End = int64(pos + record.AlignedSize(n))
	}
	h.Put(file)
	path := filepath.Join(t.TempDir(), "copy")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	if i, err := ScanPiece(aof.OS(), path, h.Extent.End, nil); err != nil || i.Last != 1 || i.Reason == nil {
		t.Errorf("%+v, %v", i, err)
	}
}
