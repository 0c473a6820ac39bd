package result

import "slices"

// Spread is the median of some turns, and the range of their middle half. The whole range would let one stall of the
// disk hide any difference.
type Spread struct{ Low, Median, High float64 }

// SpreadOf needs at least one value.
func SpreadOf(values []float64) Spread {
	sorted := slices.Sorted(slices.Values(values))
	quarter := len(sorted) / 4
	return Spread{sorted[quarter], Median(sorted), sorted[len(sorted)-1-quarter]}
}
