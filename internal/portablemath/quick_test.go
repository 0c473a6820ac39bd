package portablemath

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestQuickLogarithmsChangeNoBit(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 30_000 {
		anyFloat := math.Float64frombits(1 + r.Uint64N(0x7fe<<52))
		x := [...]float64{float64(i/3 + 1), anyFloat, 1 + r.NormFloat64()/100}[i%3]
		l := ln(x)
		if off := quickLn(x).add(l.neg()).hi; !(math.Abs(off) <= quickError/8) {
			t.Fatalf("the quick logarithm of %v is off by %v", x, off)
		}
		if Ln(x) != l.hi || Log2(x) != l.div(ln2).hi || Log10(x) != l.div(ln10).hi {
			t.Fatalf("the logarithms of %v are %v, %v and %v", x, Ln(x), Log2(x), Log10(x))
		}
	}
}
