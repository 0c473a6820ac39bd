package slow

import "math/bits"

// bucketCount is six for each power of ten from 10 µs to 70 s, and one for all that is longer.
const bucketCount = 6*7 + 1

// boundsNs are the longest times of the buckets. They are round, so that "up to 5ms" can be said of a percentile.
var boundsNs = func() (bounds [bucketCount]int64) {
	unit := int64(1000)
	for i := 0; i < bucketCount-1; unit *= 10 {
		for _, tenths := range [...]int64{10, 15, 20, 30, 50, 70} {
			bounds[i] = tenths * unit
			i++
		}
	}
	bounds[bucketCount-1] = 1<<63 - 1
	return bounds
}()

// firstBucket is the lowest bucket for the times with a number of bits. The right one is at most two further.
var firstBucket = func() (first [65]uint8) {
	for n := 1; n < 64; n++ {
		for boundsNs[first[n]] < 1<<(n-1) {
			first[n]++
		}
	}
	return first
}()

// histogram counts times coarsely. Unlike percentiles, histograms can be added.
type histogram struct {
	counts [bucketCount]int64
	maxNs  int64
}

// record counts a negative time in the first bucket.
func (h *histogram) record(ns int64) {
	i := firstBucket[bits.Len64(uint64(ns))]
	for ns > boundsNs[i] {
		i++
	}
	h.counts[i]++
	h.maxNs = max(h.maxNs, ns)
}

func (h *histogram) add(other *histogram) {
	for i, n := range other.counts {
		h.counts[i] += n
	}
	h.maxNs = max(h.maxNs, other.maxNs)
}

func (h *histogram) count() (n int64) {
	for _, c := range h.counts {
		n += c
	}
	return n
}

// Times sums up how long something took. A percentile is the end of its bucket, or the longest time if that is less.
type Times struct {
	Count  int64 `json:"count"`
	P50Us  int64 `json:"p50_us"`
	P90Us  int64 `json:"p90_us"`
	P99Us  int64 `json:"p99_us"`
	P999Us int64 `json:"p99_9_us"`
	MaxUs  int64 `json:"max_us"`
}

func (h *histogram) times() Times {
	count := h.count()
	us := func(perMille int64) int64 {
		i, below := 0, h.counts[0]
		for 1000*below < perMille*count {
			i++
			below += h.counts[i]
		}
		return (min(boundsNs[i], h.maxNs) + 999) / 1000
	}
	return Times{count, us(500), us(900), us(990), us(999), us(1000)}
}
