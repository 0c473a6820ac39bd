package format

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// sampleSegment is a sealed segment with an index on the heap, as if frames had been appended.
func sampleSegment(streams, sections int) *Segment {
	s := &Segment{SegmentHeader: SegmentHeader{Size: 1 << 20, Seed: 77, Log: LogID{9}}, First: 100}
	runs := map[record.Stream]*StreamRun{}
	rng := rand.New(rand.NewPCG(uint64(streams), uint64(sections)))
	next := map[record.Stream]uint64{}
	pos := int64(disk.BlockBytes)
	for i := range sections {
		st := record.Stream{Topic: uint32(rng.IntN(streams)), Partition: 3}
		sec := record.Section{
			Type: record.SectionRecords, Stream: st, Base: next[st],
			Count: 1 + uint32(rng.IntN(9)), Pos: record.FrameHeaderBytes, Body: make([]byte, 40),
		}
		next[st] += uint64(sec.Count)
		if runs[st] == nil {
			runs[st] = s.NewRun(st)
		}
		runs[st].Add(&sec, pos)
		s.Note(100+uint64(i), pos, pos+1000, uint64(i))
		pos += 1000
	}
	return s
}

func TestSidecarSaysWhatTheHeapSaid(t *testing.T) {
	s := sampleSegment(20, 900)
	c, err := decodeSidecar(EncodeSidecar(s).Data)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Matches(s); err != nil {
		t.Fatal(err)
	}
	if c.Last != s.Last || c.End != s.End || c.MaxTime != s.MaxTime || c.MinTime != s.MinTime {
		t.Errorf("head %+v", c.SidecarHeader)
	}
	_, runs, err := decodeHead(c.Data)
	if err != nil || len(runs) != len(s.runs) {
		t.Fatal(len(runs), err)
	}
	dst, other := make([]Entry, 0, 32), make([]Entry, 0, 32)
	for i, r := range s.Runs() {
		got := runs[i]
		if got.Stream != r.Stream || got.First != r.First || got.Next != r.Next ||
			got.Messages != r.Messages || got.Bytes != r.Bytes || int(got.Count) != r.Heap.n {
			t.Fatalf("run %+v, want %+v", got, r)
		}
		for offset := range r.Next + 2 {
			if list, err := c.From(&got, offset, dst, make([]Sum, cap(dst))); err != nil ||
				!slices.Equal(list, r.Heap.From(offset, other)) {
				t.Fatalf("%v at offset %d differs", r.Stream, offset)
			}
		}
	}
	for index := s.First; index <= s.Last; index++ {
		if got, err := c.MarkBefore(index); err != nil || got != MarkBefore(s.Marks, index) {
			t.Fatalf("mark of index %d: %v, want %v", index, got, MarkBefore(s.Marks, index))
		}
	}
}

func TestSidecarNoticesEveryChangedByte(t *testing.T) {
	data := EncodeSidecar(sampleSegment(3, 40)).Data
	for i := range data {
		data[i] ^= 0x40
		if _, err := decodeSidecar(data); err == nil {
			t.Fatalf("byte %d of %d changed and nobody noticed", i, len(data))
		}
		data[i] ^= 0x40
	}
	for n := range data {
		if _, err := decodeSidecar(data[:n]); err == nil {
			t.Fatalf("%d of %d bytes were taken", n, len(data))
		}
	}
	if _, err := decodeSidecar(append(data, 0)); err == nil {
		t.Error("a byte too many was taken")
	}
}

func TestSidecarOfAnotherSegment(t *testing.T) {
	s := sampleSegment(3, 40)
	c := EncodeSidecar(s)
	for name, change := range map[string]func(*Segment){
		"seed":  func(s *Segment) { s.Seed++ },
		"first": func(s *Segment) { s.First++ },
		"log":   func(s *Segment) { s.Log[0]++ },
		"size":  func(s *Segment) { s.Size = c.End - 1 },
	} {
		o := &Segment{SegmentHeader: s.SegmentHeader, First: s.First}
		change(o)
		if c.Matches(o) == nil {
			t.Errorf("%s differs and nobody noticed", name)
		}
	}
}

func FuzzSidecar(f *testing.F) {
	f.Add(EncodeSidecar(sampleSegment(3, 40)).Data)
	f.Add(EncodeSidecar(sampleSegment(1, 1)).Data)
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decodeSidecar(b)
		if err != nil {
			return
		}
		_, runs, err := decodeHead(b)
		if err != nil {
			t.Fatal("the head of a good sidecar is bad:", err)
		}
		dst := make([]Entry, 0, 32)
		for i := range runs {
			c.From(&runs[i], runs[i].First, dst, make([]Sum, cap(dst)))
		}
		if c.marks > 0 {
			c.MarkBefore(c.First)
		}
	})
}

func FuzzCheckpoint(f *testing.F) {
	payload := []byte("the state")
	f.Add(append(EncodeCheckpointHeader(5, 7, payload, LogID{1}), payload...))
	f.Add(EncodeCheckpointHeader(0, 0, nil, LogID{}))
	f.Fuzz(func(t *testing.T, b []byte) {
		index, payload, err := decodeCheckpoint(b)
		if err != nil {
			return
		}
		again := append(EncodeCheckpointHeader(index, binary.LittleEndian.Uint64(b[56:]), payload, LogID(b[40:56])),
			payload...)
		if string(again[16:56]) != string(b[16:56]) {
			t.Errorf("decoded and encoded again it differs: %x", b[:checkpointHeaderBytes])
		}
	})
}
