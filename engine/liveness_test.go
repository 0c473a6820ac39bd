package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// Alive are the present values and whatever is newer than the snapshot, however it is asked.
func TestLiveRecords(t *testing.T) {
	w := newWorld(t, Config{Shards: 3})
	rng := rand.New(rand.NewPCG(3, 3))
	change := func() {
		key := fmt.Sprint("k", rng.IntN(40))
		if rng.IntN(4) == 0 {
			w.kvDelete("ns", key, KVOptions{})
		} else {
			w.kvPut("ns", key, "v", KVOptions{})
		}
	}
	for range 300 {
		change()
	}
	w.commit()
	var all []LiveSnapshot
	for i := range 3 {
		all = append(all, w.e.Shard(i).LiveSnapshots()...)
	}
	s, bucket := w.kvShard("ns")
	stream, next := KVStream(bucket), s.engine.KVEnd(bucket)
	alive := map[uint64]bool{}
	s.KV().List([]byte("ns"), nil, nil, 0, func(_ []byte, e KVEntry, live bool) bool {
		alive[e.Offset] = live
		return true
	})
	for range 50 { // the trees go on
		change()
	}
	w.commit()
	a := NewLiveRecords(all, nil)
	for range 500 {
		first := rng.Uint64N(next + 10)
		end := first + rng.Uint64N(next)
		want := uint64(0)
		got := uint64(0)
		last := uint64(0)
		for o := first; o < end; o++ {
			if alive[o] || o >= next {
				want++
			}
		}
		a.Each(stream, first, end, func(from, to uint64) {
			if from < first || to > end || from >= to || (got > 0 && from <= last) {
				t.Fatalf("[%d, %d) of [%d, %d) behind %d", from, to, first, end, last)
			}
			for o := from; o < to; o++ {
				if !alive[o] && o < next {
					t.Fatal(o, "is dead")
				}
			}
			got, last = got+to-from, to
		})
		if got != want || a.Count(stream, first, end) != want {
			t.Fatalf("[%d, %d): %d in ranges, %d counted, want %d", first, end, got, a.Count(stream, first, end), want)
		}
	}
	if other := KVStream((bucket + 1) % KVBuckets); a.Count(other, 5, 9) != 4 {
		t.Fatal("of what is not known everything is alive")
	}
}

func TestOffsetSetAcrossBlocks(t *testing.T) {
	const block = 1 << offsetBlockBits
	want := []uint64{block - 1, block, block + 63, block + 64, 3*block + 5, 4*block - 1, 1 << 50}
	b := offsetSetBuilder{}
	for _, offset := range slices.Backward(want) {
		b.add(offset)
	}
	set, edges := b.finish(new(longWork)), []uint64{0, 2*block + 7, 1 << 60}
	for _, offset := range want {
		edges = append(edges, offset-1, offset, offset+1)
	}
	for _, first := range edges {
		from, _ := slices.BinarySearch(want, first)
		for _, next := range edges {
			to, _ := slices.BinarySearch(want, max(first, next))
			got := slices.Collect(set.between(first, next))
			if set.below(first) != uint64(from) || !slices.Equal(got, want[from:to]) {
				t.Fatalf("[%d, %d) has %v, after %d", first, next, got, set.below(first))
			}
		}
	}
}
