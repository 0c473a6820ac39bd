package result

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// waitMax is longer than any turn.
const waitMax = time.Hour

// Waits is a histogram of times.
type Waits struct{ *hdrhistogram.Histogram }

// NewWaits keeps two digits, as many as the pages show.
func NewWaits() Waits { return Waits{hdrhistogram.New(1, int64(waitMax), 2)} }

// Add records a time. That would fail only outside the histogram's range.
func (w Waits) Add(wait time.Duration) { _ = w.RecordValue(int64(min(max(wait, 0), waitMax))) }

// OfWaits summarises single times.
func OfWaits(waits []time.Duration) Percentiles {
	w := NewWaits()
	for _, wait := range waits {
		w.Add(wait)
	}
	return Of(w.Histogram)
}
