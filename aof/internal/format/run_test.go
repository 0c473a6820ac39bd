package format

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/internal/record"
)

func TestEntryListFindsLikeASlice(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 7, 8, 9, 31, 32, 33, 500, 3000} {
		var l entryList
		var all []Entry
		base := uint64(rng.IntN(10))
		for i := range n {
			e := Entry{base, uint32(i), uint32(i % 7)}
			l.add(e)
			all = append(all, e)
			base += 1 + uint64(rng.IntN(5))
		}
		dst := make([]Entry, 0, 32)
		for offset := uint64(0); offset <= base+1; offset++ {
			i, _ := slices.BinarySearchFunc(all, offset+1, func(e Entry, o uint64) int {
				return cmp.Compare(e.Base, o)
			})
			want := all[max(i-1, 0):]
			want = want[:min(len(want), cap(dst))]
			if got := l.From(offset, dst); !slices.Equal(got, want) {
				t.Fatalf("%d entries, offset %d: got %v, want %v", n, offset, got, want)
			}
		}
	}
}

func TestEntryListNeverMovesWhatItHas(t *testing.T) {
	var l entryList
	l.add(Entry{Base: 1})
	first := &l.chunks[0][0]
	for i := range 10000 {
		l.add(Entry{Base: uint64(i + 2)})
	}
	if first != &l.chunks[0][0] || l.n != 10001 {
		t.Error("the first entry moved")
	}
	for i, c := range l.chunks {
		if cap(c) > entryChunkMax {
			t.Errorf("chunk %d holds %d entries", i, cap(c))
		}
	}
}

func TestCompareStreams(t *testing.T) {
	sorted := []record.Stream{
		{Topic: 0, Partition: 9},
		{Topic: 1, Partition: 0},
		{Topic: 1, Partition: 1},
		{Topic: 2, Partition: 0},
	}
	for i, a := range sorted {
		for j, b := range sorted {
			if compareStreams(a, b) != cmp.Compare(uint64(i), uint64(j)) {
				t.Errorf("%v and %v", a, b)
			}
		}
	}
}
