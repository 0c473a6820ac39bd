package query

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"
)

// The index has several pages here, and the keys are on both sides of shortKeyBytesMax.
func TestLargeDistinctSetsSurviveMergesAndRemovals(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 2)), newDistinctSets()
	var want [8]map[string]bool
	for c := range want {
		s.grow()
		want[c] = map[string]bool{}
	}
	for i := range 60_000 {
		c, n := r.Int32N(int32(len(want))), r.IntN(8000)
		v := StringValue(strconv.AppendInt(bytes.Repeat([]byte("x"), n%20), int64(n), 10))
		s.addValue(c, &v)
		want[c][string(v.text)] = true
		if i%2000 == 0 {
			from := (c + 1) % int32(len(want))
			s.merge(c, from, nil)
			maps.Copy(want[c], want[from])
			s.clear(from)
			clear(want[from])
		}
		if got := s.result([]int32{c}, nil).Int(); int(got) != len(want[c]) {
			t.Fatalf("after %d values, a set has %d members and not %d", i, got, len(want[c]))
		}
	}
	for c := range int32(len(want)) {
		s.clear(c)
	}
	if u := s.usage(0); u.counted != 0 || s.keys.used != 0 || len(s.index.pages) < 4 {
		t.Errorf("empty sets take %+v, and the index has %d pages", u, len(s.index.pages))
	}
}
