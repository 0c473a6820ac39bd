package query

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"testing"
)

// aggregationOf is a batch run's aggregation without groups. Slot 0 is the first argument of each call, and slot 1 the
// second.
func aggregationOf(calls ...AggregateCall) *aggregation {
	q := &Query{window: window{tsField: -1}}
	for i := range calls {
		q.measures = append(q.measures, newCallMeasure(&calls[i], []int{0, 1}))
	}
	return newAggregation(q)
}

func TestResultsKeepTheirTypes(t *testing.T) {
	for _, c := range []struct {
		name, numbers, want string
		kind                Kind
	}{
		{"count", "1 2", "2", Int},
		{"sum", "1 2", "3", Int},
		{"sum", "0.1 0.2", "0.3", Decimal},
		{"sum", "-0.1 -0.9", "-1", Int},
		{"sum", "9223372036854775807 1", "9223372036854775808", Uint},
		{"sum", "18446744073709551615 1.5", "18446744073709551616.5", Decimal},
		{"avg", "3", "3", Float},
		{"avg", "0.1 0.2", "0.15", Float},
		{"min", "19.90 20", "19.9", Decimal},
		{"max", "19.90 20", "20", Int},
	} {
		a := aggregationOf(AggregateCall{Name: c.name})
		for _, v := range numbersOf(c.numbers) {
			a.add([]Value{v}, 0)
		}
		cells := []int32{0}
		v, fits := a.result(cells, 0)
		if got := string(v.AppendJSON(nil)); got != c.want || v.kind != c.kind || !fits {
			t.Errorf("%s(%s) is %s of kind %d, want %s of kind %d", c.name, c.numbers, got, v.kind, c.want, c.kind)
		}
		if n := testing.AllocsPerRun(10, func() { a.result(cells, 0) }); n > 0 && len(c.want) < 20 {
			t.Errorf("%s(%s) allocates %v times", c.name, c.numbers, n)
		}
	}
}

func TestAveragesAreRoundedOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		var sum total
		text := fmt.Sprintf("%de-%d", r.Int64()>>r.IntN(63)*(1-2*r.Int64N(2)), r.IntN(sumPlaces+1))
		v, n := NumberValue([]byte(text)), 1+r.Int64N(1<<r.IntN(56))
		sum.addValue(&v)
		exact, _ := new(big.Rat).SetString(text)
		want, _ := exact.Quo(exact, big.NewRat(n, 1)).Float64()
		if got, _ := sum.quotient(uint64(n)); got.Float() != want {
			t.Fatalf("%s / %d is %v, want %v", text, n, got.Float(), want)
		}
	}
}
