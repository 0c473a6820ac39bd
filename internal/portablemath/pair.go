package portablemath

import "math"

// pair is the number hi + lo, with about 106 bits; hi is the nearest float64. The operations are those of Dekker ("A
// floating-point technique for extending the available precision", 1971).
//
// Every product is either an explicit FMA or converted to float64, which forbids the compiler to fuse it.
type pair struct{ hi, lo float64 }

func single(x float64) pair { return pair{x, 0} }

// sum is exact.
func sum(a, b float64) pair {
	s := a + b
	part := s - a
	return pair{s, (a - (s - part)) + (b - part)}
}

// orderedSum is sum in half the time, if a is 0 or at least as large as b.
func orderedSum(a, b float64) pair {
	s := a + b
	return pair{s, (a - s) + b}
}

// product is exact.
func product(a, b float64) pair {
	p := float64(a * b)
	return pair{p, math.FMA(a, b, -p)}
}

func (x pair) neg() pair { return pair{-x.hi, -x.lo} }

func (x pair) add(y pair) pair {
	s := sum(x.hi, y.hi)
	return sum(s.hi, s.lo+(x.lo+y.lo))
}

func (x pair) mul(y pair) pair {
	p := product(x.hi, y.hi)
	return orderedSum(p.hi, math.FMA(x.hi, y.lo, math.FMA(x.lo, y.hi, p.lo)))
}

func (x pair) div(y pair) pair {
	q := x.hi / y.hi
	return sum(q, x.add(y.mul(single(-q))).hi/y.hi)
}

func (x pair) sqrt() pair {
	root := math.Sqrt(x.hi)
	return sum(root, x.add(product(root, -root)).hi/(2*root))
}

// polynomial is the sum of c[i]·x^i. Each term must exceed the sum of the later ones. The last half of them must be
// small, since they are added with 53 bits only.
func polynomial(x pair, c []pair) pair {
	precise := len(c) / 2
	var s pair
	for i := len(c) - 1; i >= precise; i-- {
		s.hi = math.FMA(s.hi, x.hi, c[i].hi)
	}
	for i := precise - 1; i >= 0; i-- {
		rest := s.mul(x)
		s = orderedSum(c[i].hi, rest.hi)
		s = orderedSum(s.hi, s.lo+(rest.lo+c[i].lo))
	}
	return s
}
