// Package portablemath has elementary functions whose results are the same on every processor.
//
// Those of package math are not: some are in assembly, and the compiler fuses multiplications with additions on arm64.
// A pipeline that is replayed on another node has to compute the same rows. These functions sum Taylor series with
// extra precision and round once, so they are also nearly always the nearest float64: Log10(1000) is 3.
package portablemath

import "math"

var (
	ln2    = pair{math.Ln2, 2.3190468138462996e-17}
	ln10   = pair{math.Ln10, -2.1707562233822494e-16}
	halfPi = pair{math.Pi / 2, 6.123233995736766e-17}
)

const (
	halfPiRest = -1.4973849048591698e-33 // what halfPi lacks
	// angleMax is the angle beyond which these digits of π do not tell where in its period an angle is.
	angleMax = 1 << 50
)

// The coefficients of Taylor series.
var (
	expSeries = factorials(0, 1, 18)
	cosSeries = factorials(0, 2, 12) // of -x²
	sinSeries = factorials(1, 2, 12) // the same, for sin(x)/x
	oddSeries = func() (c []pair) {  // of x² for atanh(x)/x, and of -x² for atan(x)/x
		for i := range 16 {
			c = append(c, single(1).div(single(float64(2*i+1))))
		}
		return c
	}()
)

// factorials lists 1/n! for count values of n.
func factorials(first, step, count int) (c []pair) {
	for n, term := 0, single(1); len(c) < count; n++ {
		if n%step == first {
			c = append(c, term)
		}
		term = term.div(single(float64(n + 1)))
	}
	return c
}

// Exp is e to the power of x.
func Exp(x float64) float64 { return exp(single(x)) }

func exp(x pair) float64 {
	switch {
	case x.hi < -750:
		return 0
	case !(x.hi < 750):
		return x.hi + math.Inf(1)
	}
	twos := math.Round(x.hi / math.Ln2)
	return math.Ldexp(polynomial(x.add(ln2.mul(single(-twos))), expSeries).hi, int(twos))
}

// Ln is the natural logarithm. Like the others, it is NaN unless x is positive and finite.
func Ln(x float64) float64 {
	if l := quickLn(x); l.isSettled() {
		return l.hi
	}
	return ln(x).hi
}

// Log2 is the binary logarithm.
func Log2(x float64) float64 { return logarithm(x, ln2) }

// Log10 is the decimal logarithm.
func Log10(x float64) float64 { return logarithm(x, ln10) }

func logarithm(x float64, lnOfBase pair) float64 {
	if l := quickLn(x).div(lnOfBase); l.isSettled() {
		return l.hi
	}
	return ln(x).div(lnOfBase).hi
}

// nearOne returns m and twos such that x is m·2^twos, and m is from √½ to √2.
func nearOne(x float64) (m float64, twos int) {
	if m, twos = math.Frexp(x); m < math.Sqrt2/2 {
		return m + m, twos - 1
	}
	return m, twos
}

func ln(x float64) pair {
	if !(x > 0 && x <= math.MaxFloat64) {
		return single(math.NaN())
	}
	m, twos := nearOne(x)
	s := sum(m, -1).div(sum(m, 1))
	half := polynomial(s.mul(s), oddSeries).mul(s)
	return half.add(half).add(ln2.mul(single(float64(twos))))
}

// Pow is x to the power of y. It is NaN unless both are finite.
func Pow(x, y float64) float64 {
	switch {
	case math.IsInf(x, 0) || math.IsInf(y, 0):
		return math.NaN()
	case x == 0 || y == 0:
		return math.Pow(x, y) // 0, 1 or infinite
	case y == 2:
		return x * x
	case x < 0 && math.Mod(y, 2) == 0:
		return Pow(-x, y)
	case x < 0 && y == math.Trunc(y):
		return -Pow(-x, y)
	}
	l := ln(x)
	if rough := l.hi * y; math.Abs(rough) > 1000 {
		return Exp(rough)
	}
	return exp(l.mul(single(y)))
}

// Sin is the sine. Like Cos and Tan, it is NaN beyond 2^50.
func Sin(x float64) float64 { return sin(x, 0).hi }

// Cos is the cosine.
func Cos(x float64) float64 { return sin(x, 1).hi }

// Tan is the tangent.
func Tan(x float64) float64 { return sin(x, 0).div(sin(x, 1)).hi }

// sin is the sine of x plus so many right angles.
func sin(x float64, quarters int64) pair {
	if !(math.Abs(x) <= angleMax) {
		return single(math.NaN())
	}
	n := math.Round(x / halfPi.hi)
	r := single(x).add(product(-n, halfPi.hi)).add(product(-n, halfPi.lo)).add(product(-n, halfPiRest))
	quarters += int64(n)
	var s pair
	square := r.mul(r).neg()
	if quarters&1 == 0 {
		s = polynomial(square, sinSeries).mul(r)
	} else {
		s = polynomial(square, cosSeries)
	}
	if quarters&2 != 0 {
		return s.neg()
	}
	return s
}

// Atan2 is the angle of the point (x, y), from -π to π. It is NaN unless both are finite.
func Atan2(y, x float64) float64 {
	var angle pair
	switch a, b := math.Abs(y), math.Abs(x); {
	case math.IsInf(a, 0) || math.IsInf(b, 0):
		return math.NaN()
	case a > b:
		angle = halfPi.add(atan(b, a).neg())
	case a != 0:
		angle = atan(a, b)
	}
	if math.Signbit(x) {
		angle = halfPi.add(halfPi).add(angle.neg())
	}
	return math.Copysign(angle.hi, y)
}

// atan is the arctangent of a/b, which is from 0 to 1.
func atan(a, b float64) pair {
	if a/b < 1e-100 {
		return single(a / b)
	}
	b, twos := math.Frexp(b)
	t := single(math.Ldexp(a, -twos)).div(single(b))
	for range 2 { // halve the angle, so that the series converges fast
		t = t.div(t.mul(t).add(single(1)).sqrt().add(single(1)))
	}
	return polynomial(t.mul(t).neg(), oddSeries).mul(t).mul(single(4))
}
