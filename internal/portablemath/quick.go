package portablemath

import "math"

const (
	lnSteps = 128 // of the table, from 0 to 1
	// quickError is more than the errors of quickLn and ln together.
	quickError = 0x1p-68
)

var lnTable = func() (table [lnSteps * 3 / 2]pair) {
	for i := lnSteps / 2; i < len(table); i++ {
		table[i] = ln(float64(i) / lnSteps)
	}
	return table
}()

// quickLn is ln with fewer bits. It starts from the nearest number of a table, and so needs only a short series.
func quickLn(x float64) pair {
	if !(x > 0 && x <= math.MaxFloat64) {
		return single(math.NaN())
	}
	m, twos := nearOne(x)
	step := int(float64(m*lnSteps) + 0.5)
	near := float64(step) / lnSteps
	r := (m - near) / near
	rest := math.FMA(-r, near, m-near) / near // what r lacks
	square, tail := product(r, r), 0.0
	for _, c := range [...]float64{1. / 9, -1. / 8, 1. / 7, -1. / 6, 1. / 5, -1. / 4, 1. / 3} {
		tail = math.FMA(tail, r, c)
	}
	series := orderedSum(r, -square.hi/2)
	series.lo += math.FMA(float64(square.hi*r), tail, math.FMA(-r, rest, rest)-float64(square.lo/2))
	return ln2.mul(single(float64(twos))).add(lnTable[step]).add(series)
}

// isSettled reports whether all numbers within quickError of x round to x.hi (Ziv's test). If so, it does not matter
// which of two ways has computed x.
func (x pair) isSettled() bool { return x.hi+(x.lo+quickError) == x.hi+(x.lo-quickError) }
