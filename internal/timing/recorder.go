package timing

import (
	"github.com/HdrHistogram/hdrhistogram-go"
)

// cell holds the data for one stage of one route. The histogram is nil until the first value; sum and longest are exact
// where the histogram rounds.
type cell struct {
	histogram *hdrhistogram.Histogram
	zeros     int64 // values of 0 that the histogram does not have yet; most requests spend no time in the queue
	sumNs     int64
	longestNs int64
}

// Recorder collects the latencies of one loop. It belongs to that loop: no method may be called
// from any other goroutine.
//
// Reset is for readers of percentiles; cumulative counts, as Prometheus needs them, still include what came before.
// Nothing here is shared: other goroutines get copies, which package api makes on the loop.
type Recorder struct {
	cells []cell    // route-major: route*StageCount + stage
	past  *Snapshot // what was forgotten by Reset, nil: nothing
}

// NewRecorder returns a recorder for routes numbered 0 … routes-1.
func NewRecorder(routes int) *Recorder {
	return &Recorder{cells: make([]cell, routes*StageCount)}
}

// Record adds one measurement in nanoseconds. A negative time counts as 0, one above valueNsMax as
// valueNsMax. It allocates only the first time that a route and stage is seen, never blocks and
// never fails; a route that does not exist is a bug of the caller and panics.
func (r *Recorder) Record(route int, stage Stage, ns int64) {
	c := &r.cells[route*StageCount+int(stage)]
	if c.histogram == nil {
		c.histogram = newHistogram()
	}
	if ns <= 0 {
		c.zeros++
		return
	}
	ns = min(ns, valueNsMax)
	if err := c.histogram.RecordValue(ns); err != nil {
		panic("bug: a clamped value is out of the histogram's range: " + err.Error())
	}
	c.sumNs += ns
	c.longestNs = max(c.longestNs, ns)
}

// Reset empties the histograms. What was recorded before is in Past.
func (r *Recorder) Reset() {
	r.past = Merge(r.past, r.Snapshot())
	for i := range r.cells {
		c := &r.cells[i]
		c.sumNs, c.longestNs = 0, 0
		if c.histogram != nil {
			c.histogram.Reset()
		}
	}
}

// Snapshot returns a copy of what was recorded since the last Reset. It shares nothing with the recorder, so that it
// may leave the loop.
func (r *Recorder) Snapshot() *Snapshot {
	s := &Snapshot{cells: make([]cell, len(r.cells))}
	for i := range r.cells {
		c := &r.cells[i]
		if c.zeros > 0 {
			_ = c.histogram.RecordValues(0, c.zeros) // which is in range
			c.zeros = 0
		}
		s.cells[i].add(c)
	}
	return s
}

// Past is what was recorded before the last Reset, nil if there was none. Whoever counts since the start adds it to
// Snapshot.
func (r *Recorder) Past() *Snapshot { return r.past }

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(resolutionNs, valueNsMax, significantDigits)
}

// add merges from into c. The geometry is the same everywhere, so that nothing can be dropped.
func (c *cell) add(from *cell) {
	if from.histogram == nil || from.histogram.TotalCount() == 0 {
		return
	}
	if c.histogram == nil {
		c.histogram = from.histogram.Clone() // a loop waits for this, and merging takes twice as long
	} else if dropped := c.histogram.Merge(from.histogram); dropped != 0 {
		panic("bug: histograms of different shapes were merged")
	}
	c.sumNs += from.sumNs
	c.longestNs = max(c.longestNs, from.longestNs)
}
