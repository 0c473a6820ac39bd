package metrics

import (
	"slices"
	"sync/atomic"
)

// Histogram counts values into fixed buckets without a lock. It is meant for events per batch, not per message,
// because finding the bucket scans up to two dozen bounds. One goroutine observes at a time, and any number may read. A
// reader during an Observe may see the bucket updated but not yet the sum, which is acceptable for a scrape.
type Histogram struct {
	bounds []uint64 // ascending, inclusive upper bounds; never changes
	// counts[i]: values in (bounds[i-1], bounds[i]]; the one after the last bound: above it
	counts [boundsMax + 1]atomic.Uint64
	sum    atomic.Uint64
}

// histogramSnapshot is a copy of a Histogram, or the sum of several with the same bounds.
type histogramSnapshot struct {
	Bounds []uint64
	Counts []uint64 // per bucket, not cumulative; one more than Bounds
	Sum    uint64
}

// newHistogram returns a histogram with these inclusive upper bounds, ascending, at most 24.
func newHistogram(bounds ...uint64) *Histogram {
	if len(bounds) > boundsMax || !slices.IsSorted(bounds) {
		panic("bug: histogram bounds must ascend and be few")
	}
	return &Histogram{bounds: bounds}
}

// observe counts one value. It does not block or allocate.
func (h *Histogram) observe(v uint64) {
	i := 0
	for i < len(h.bounds) && v > h.bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(v)
}

// snapshot copies the histogram; any goroutine may call it.
func (h *Histogram) snapshot() histogramSnapshot {
	s := histogramSnapshot{Bounds: h.bounds, Counts: make([]uint64, len(h.bounds)+1), Sum: h.sum.Load()}
	for i := range s.Counts {
		s.Counts[i] = h.counts[i].Load()
	}
	return s
}

// add merges other, which has the same bounds, into s; an empty s becomes a copy of it.
func (s *histogramSnapshot) add(other histogramSnapshot) {
	if s.Bounds == nil {
		s.Bounds, s.Counts = other.Bounds, make([]uint64, len(other.Counts))
	}
	if !slices.Equal(s.Bounds, other.Bounds) {
		panic("bug: histograms with different bounds were added")
	}
	for i, n := range other.Counts {
		s.Counts[i] += n
	}
	s.Sum += other.Sum
}

// cumulative returns the total count, and for every bound how many values are at or below it. The
// count is the sum of the buckets, so that the two agree even when a value arrived during the
// snapshot. Bounds are divided by perUnit rather than multiplied with a fraction, so that one
// prints as 0.0003 and not as 0.00030000000000000003.
func (s *histogramSnapshot) cumulative(perUnit float64) (count uint64, buckets map[float64]uint64) {
	buckets = make(map[float64]uint64, len(s.Bounds))
	for i, n := range s.Counts {
		count += n
		if i < len(s.Bounds) {
			buckets[float64(s.Bounds[i])/perUnit] = count
		}
	}
	return count, buckets
}
