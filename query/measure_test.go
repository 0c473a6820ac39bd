package query

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/internal/codec"
	"ayder/test/testkit"
)

// add is the plain form of aggregation.accumulate. It returns true if v is the best now, which the caller has to keep.
func (a *accumulator) add(m *measure, v Value) (better bool) {
	switch op := m.op; {
	case v.kind <= Null:
	case op == measureCount:
		a.count++
	case op.ranks():
		return a.improves(m, &v)
	case v.summable():
		a.tally.add(&v)
	}
	return false
}

// measured is a measure of values, as JSON.
func measured(op measureOp, values ...Value) string {
	var a accumulator
	for _, v := range values {
		if a.add(&measure{op: op}, v) {
			a.best = v
		}
	}
	b, fits := a.appendJSON(nil, op)
	if !fits {
		return "overflow"
	}
	return string(b)
}

func TestMeasures(t *testing.T) {
	low := IntValue(math.MinInt64)
	high := IntValue(math.MaxInt64)
	top := UintValue(math.MaxUint64)
	none := "overflow"
	text := StringValue([]byte("7"))
	null := NullValue()
	array := JSONValue([]byte("[9]"))
	for _, c := range []struct {
		op     measureOp
		values []Value
		want   string
	}{
		{measureCount, []Value{IntValue(1), null, {}, text, array, BoolValue(false)}, "4"},
		{measureSum, nil, "null"},
		{measureSum, []Value{text, null, array, BoolValue(true), {}}, "null"},
		{measureSum, []Value{high, low}, "-1"},
		{measureSum, []Value{high, high}, "18446744073709551614"},
		{measureSum, []Value{high, high, IntValue(1)}, "18446744073709551615"},
		{measureSum, []Value{high, high, IntValue(2)}, "18446744073709551616"},
		{measureSum, []Value{high, high, IntValue(2), IntValue(-1)}, "18446744073709551615"},
		{measureSum, []Value{low, IntValue(-1)}, "-9223372036854775809"},
		{measureSum, []Value{low, low, high, high}, "-2"},
		{measureSum, []Value{top, top, IntValue(-1), low, low, IntValue(1)}, "18446744073709551614"},
		{measureSum, []Value{IntValue(1 << 53), IntValue(1)}, "9007199254740993"},
		{measureSum, []Value{IntValue(1), FloatValue(0.5)}, "1.5"},
		{measureSum, []Value{FloatValue(2), FloatValue(1)}, "3"},
		{measureSum, []Value{FloatValue(1), FloatValue(1e100), FloatValue(1), FloatValue(-1e100)}, "2"},
		{measureSum, slices.Repeat([]Value{FloatValue(0.1)}, 10), "1"},
		{measureSum, []Value{top, top, FloatValue(0.5)}, "36893488147419103000"},
		{measureSum, []Value{FloatValue(math.MaxFloat64), FloatValue(math.MaxFloat64)}, none},
		{measureAvg, []Value{FloatValue(math.MaxFloat64), FloatValue(math.MaxFloat64)}, none},
		{measureAvg, nil, "null"},
		{measureAvg, []Value{text, null}, "null"},
		{measureAvg, []Value{IntValue(1), text, IntValue(2)}, "1.5"},
		{measureAvg, []Value{high, high, high}, "9223372036854776000"},
		{measureAvg, []Value{top, top, top, low, low}, "7378697629483821000"},
		{measureAvg, []Value{IntValue(1), IntValue(0), IntValue(0)}, "0.3333333333333333"},
		{measureAvg, []Value{IntValue(3), FloatValue(0.5)}, "1.75"},
		{measureSum, numbersOf("0.1 0.2"), "0.3"},
		{measureSum, numbersOf("9e37 9e37 9e37 1"), "2.7e+38"},
		{measureSum, numbersOf("1e-30 2e-30 0.5 -0.5"), "3.0000000000000003e-30"},
		{measureSum, numbersOf("1e400"), none},
		{measureMax, []Value{DurationValue(9, 0), DurationValue(10, 5e8)}, `"10.5s"`},
		{measureSum, []Value{DurationValue(9, 0), DurationValue(-10, -5e8)}, `"-1.5s"`},
		{measureAvg, []Value{DurationValue(9, 0), DurationValue(10, 5e8)}, `"9.75s"`},
		{measureMin, []Value{TimeAt(0, 0), TimeAt(-62135596800, 0)}, `"0001-01-01T00:00:00Z"`},
		{measureMax, []Value{LocalTimeAt(253402214400, 0), LocalTimeAt(0, 0)}, `"9999-12-31T00:00:00"`},
		{measureMin, nil, "null"},
		{measureMin, []Value{null, {}}, "null"},
		{measureMin, []Value{text, IntValue(3), FloatValue(2.5)}, "2.5"},
		{measureMax, []Value{text, IntValue(3), FloatValue(2.5)}, "3"},
		{measureMax, []Value{IntValue(1<<53 + 1), FloatValue(1 << 53), IntValue(1 << 53)}, "9007199254740993"},
		{measureMin, []Value{BoolValue(true), IntValue(0)}, "0"},
		{measureMax, []Value{array, text}, `"7"`},
		{measureMax, []Value{FloatValue(1), IntValue(1)}, "1"},
	} {
		if got := measured(c.op, c.values...); got != c.want {
			t.Errorf("%d of %+v: %s, want %s", c.op, c.values, got, c.want)
		}
	}
}

// Sums and averages of random integers and decimals are those of math/big, however they are merged and stored.
func TestSumsAreExact(t *testing.T) {
	seed := randomSeed(t)
	for n := range 500 {
		rng := rand.New(rand.NewPCG(seed, uint64(n)))
		sum := new(big.Rat)
		parts := make([]accumulator, 3)
		count := 1 + rng.IntN(50)
		for range count {
			v := UintValue(rng.Uint64() >> rng.IntN(64))
			if rng.IntN(2) == 0 {
				v = IntValue(int64(rng.Uint64()) >> rng.IntN(64))
			}
			want := exact(v)
			if n%2 == 0 {
				text := randomNumber(rng)
				v, want = NumberValue([]byte(text)), rational(text)
			}
			sum.Add(sum, want)
			parts[rng.IntN(3)].add(&measure{op: measureSum}, v)
		}
		parts[1].merge(&measure{op: measureSum}, &parts[2])
		parts[0].merge(&measure{op: measureSum}, &parts[1])
		var a accumulator
		a.restore(new(codec.NewReader(parts[0].appendState(nil, measureSum))), nil, measureSum)
		if got, _ := a.appendJSON(nil, measureSum); rational(string(got)).Cmp(sum) != 0 {
			t.Fatalf("seed %d case %d: %s, want %s", seed, n, got, sum.FloatString(sumPlaces))
		}
		average, _ := sum.Quo(sum, big.NewRat(int64(count), 1)).Float64()
		if got, _ := a.appendJSON(nil, measureAvg); NumberValue(got).Float() != average {
			t.Fatalf("seed %d case %d: average %s, want %v", seed, n, got, average)
		}
	}
}

// Fractions of all sizes: the sum is at most a unit in the last place from the true one, where adding them up would
// lose all digits.
func TestSumsOfFractionsAreCompensated(t *testing.T) {
	t.Parallel()
	seed := randomSeed(t)
	for n := range testkit.BriefOrLong(100, 300) {
		rng := rand.New(rand.NewPCG(seed, uint64(n)))
		exactly := new(big.Rat)
		var a accumulator
		for range 1 + rng.IntN(1000) {
			f := math.Ldexp(rng.Float64(), rng.IntN(60))
			exactly.Add(exactly, new(big.Rat).SetFloat64(f))
			a.add(&measure{op: measureSum}, FloatValue(f))
		}
		want, _ := exactly.Float64()
		if got := a.float(); math.Abs(got-want) > math.Nextafter(want, math.Inf(1))-want {
			t.Fatalf("seed %d case %d: %v, want %v", seed, n, got, want)
		}
	}
}

// What is kept of messages does not change with them, also where windows share it.
func TestBestIsKept(t *testing.T) {
	for _, window := range []string{
		`"size_ms":1000`, `"type":"hopping","size_ms":100,"advance_ms":10`, `"type":"session","gap_ms":1000`,
	} {
		q := compiled(t, `"window":{`+window+`},"aggregate":{"measures":[{"op":"min","field":"s"},`+
			`{"op":"max","field":"s"},{"op":"max","field":"s","as":"again"}]}`)
		buffer := make([]byte, 0, 100)
		r, err := q.Run(Limits{}, func(yield func(*Message) bool) {
			for i := range 100 {
				buffer = fmt.Appendf(buffer[:0], `{"s":"%02d"}`, (i*37)%100)
				if !yield(&Message{Offset: uint64(i), TimeMs: 500, Value: buffer}) {
					return
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range aggregatesOf(t, r) {
			if !strings.Contains(a, `"min_s":"00","max_s":"99","again":"99"`) {
				t.Errorf("%s: %s", window, a)
			}
		}
	}
}
