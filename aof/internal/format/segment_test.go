package format

import (
	"testing"

	"ayder/aof/internal/disk"
)

func TestNumberIn(t *testing.T) {
	for name, want := range map[string]bool{
		"00000000000000000042.aof": true, "0000000000000000042.aof": false, "00000000000000000042.aofx": false,
		"0000000000000000004x.aof": false, "99999999999999999999.aof": false, ".aof": false, "": false,
	} {
		if _, ok := numberIn(name, "", SegmentSuffix); ok != want {
			t.Errorf("%q: %v", name, ok)
		}
	}
	if n, ok := numberIn("spare-00000000000000000007.ready", sparePrefix, ReadySuffix); !ok || n != 7 {
		t.Error(n, ok)
	}
}

func TestSegmentHeaderSurvivesItsBlock(t *testing.T) {
	h := SegmentHeader{Size: 64 << 10, Seed: 1<<63 + 5, Sequence: 9, CreatedMs: 1234, Log: LogID{1, 2, 3}}
	b := make([]byte, disk.BlockBytes)
	for i := range b {
		b[i] = 0xee
	}
	h.Put(b)
	if got, err := DecodeSegmentHeader(b); err != nil || got != h {
		t.Fatalf("%+v %v", got, err)
	}
	for i := range b {
		b[i] ^= 1
		if _, err := DecodeSegmentHeader(b); err == nil {
			t.Fatalf("byte %d changed and nobody noticed", i)
		}
		b[i] ^= 1
	}
	if _, err := DecodeSegmentHeader(b[:100]); err == nil {
		t.Error("half a header was taken")
	}
}
