package portablemath

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"testing"
)

func TestRoundResultsAreExact(t *testing.T) {
	for n := range 23 {
		x := math.Pow10(n)
		if Log10(x) != float64(n) || Pow(10, float64(n)) != x || Log2(math.Ldexp(1, -n)) != float64(-n) {
			t.Errorf("%d: Log10 %v, Pow %v, Log2 %v", n, Log10(x), Pow(10, float64(n)), Log2(math.Ldexp(1, -n)))
		}
	}
	for i, c := range [][2]float64{
		{Exp(0), 1},
		{Exp(1), math.E},
		{Ln(math.E), 1},
		{Exp(-1e300), 0},
		{Exp(1e300), math.Inf(1)},
		{Pow(-2, 3), -8},
		{Pow(-2, -2), 0.25},
		{Pow(9, 0.5), 3},
		{Pow(0, 0), 1},
		{Pow(1, 1e308), 1},
		{Pow(0.1, 1e308), 0},
		{Sin(math.Pi), 1.2246467991473532e-16},
		{Cos(math.Pi), -1},
		{Tan(math.Pi / 2), 1.633123935319537e16},
		{Atan2(0, 0), 0},
		{Atan2(0, -1), math.Pi},
		{Atan2(-1, 0), -math.Pi / 2},
		{Atan2(1e308, 1e308), math.Pi / 4},
	} {
		if c[0] != c[1] {
			t.Errorf("case %d: got %v, want %v", i, c[0], c[1])
		}
	}
	for i, got := range []float64{Ln(0), Ln(-1), Pow(-1, 0.5), Sin(1e300), Exp(math.NaN()), Atan2(1, math.Inf(1))} {
		if !math.IsNaN(got) {
			t.Errorf("case %d: got %v, want NaN", i, got)
		}
	}
}

// The checksum is what makes a processor or a compiler with other results fail.
func TestResultsAreCloseToPackageMathAndTheSameEverywhere(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var all []byte
	for range 20_000 {
		x := math.Ldexp(float64(1+random.IntN(1<<30)), -22-random.IntN(20))
		y := float64(random.IntN(2001)-1000) / 64
		for i, c := range [][2]float64{
			{Exp(x), math.Exp(x)},
			{Exp(-x), math.Exp(-x)},
			{Ln(x), math.Log(x)},
			{Log2(x), math.Log(x) / math.Ln2},
			{Log10(x), math.Log10(x)},
			{Pow(x, y), math.Pow(x, y)},
			{Sin(-x), math.Sin(-x)},
			{Cos(x), math.Cos(x)},
			{Tan(x), math.Tan(x)},
			{Atan2(y, x), math.Atan2(y, x)},
			{Atan2(x, y), math.Atan2(x, y)},
		} {
			if !(math.Abs(c[0]-c[1]) <= 1e-12*math.Abs(c[1])) {
				t.Fatalf("function %d of %v and %v: got %v, want %v", i, x, y, c[0], c[1])
			}
			all = binary.LittleEndian.AppendUint64(all, math.Float64bits(c[0]))
		}
	}
	if got := crc32.ChecksumIEEE(all); got != 0xb85ef29c {
		t.Errorf("the checksum of the results is %#x", got)
	}
}
