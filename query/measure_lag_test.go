package query

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// After each row of a session, lag is the value of an earlier one, also across saves.
func TestLagFollowsItsModel(t *testing.T) {
	t.Parallel()
	seeds(t, 40, func(t *testing.T, rng *rand.Rand) {
		var table [][]Value
		q, back := modelQuery(t, `"type":"session","gap_ms":1000`, 0, &table), pick(rng, 1, 1, 2, 7, LagMax)
		q.measures = []measure{newCallMeasure(&AggregateCall{Name: "lag", Back: back}, []int{slotAny})}
		w := newTwins(t, rng, q)
		w.switchRules()
		for i := range 300 {
			pushRow(t, &table, callValues(rng, int64(i), 1), w.ops[:]...)
			w.disturb()
			want := NullValue()
			if i >= back {
				want = table[i-back][slotAny]
			}
			for _, op := range w.ops {
				a := groupsOf(op)
				if got, _ := a.result(a.cellsOfNext(), 0); !bytes.Equal(got.AppendJSON(nil), want.AppendJSON(nil)) {
					t.Fatalf("row %d: lag %d is %s, want %s", i, back, got.AppendJSON(nil), want.AppendJSON(nil))
				}
				if kept := int(a.cells.collectors[0].(*lags).count); kept != min(i, back)+1 {
					t.Fatalf("row %d: lag %d keeps %d values", i, back, kept)
				}
			}
		}
	})
}

func TestLagOfMergedCells(t *testing.T) {
	s, m := newCollector(measureLag), &measure{back: 2}
	for c, numbers := range []string{"1 2 3 4", "5"} {
		s.grow()
		for _, v := range numbersOf(numbers) {
			s.add(int32(c), m, []Value{v}, 0)
		}
	}
	apart := s.result([]int32{0, 1}, m).Int()
	s.merge(0, 1, m)
	s.clear(1)
	if merged := s.result([]int32{0}, m).Int(); apart != 3 || merged != 3 {
		t.Errorf("it is %d of both cells, and %d once they are merged", apart, merged)
	}
}

func TestLagDoesNotAllocate(t *testing.T) {
	a := aggregationOf(AggregateCall{Name: "lag", Back: 1})
	values, cells := numbersOf("19.99 0"), []int32{0}
	rows := func() {
		for range 100_000 {
			a.add(values, 0)
			a.result(cells, 0)
		}
	}
	if n := testing.AllocsPerRun(1, rows); n > 0 || a.footprint().held > 1<<20 {
		t.Errorf("%v allocations, and %d bytes", n, a.footprint().held)
	}
}
