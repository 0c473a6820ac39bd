//go:build sim

package simulation

import (
	"math/rand/v2"
	"time"
)

// pace is how fast the programs work. They are slow most of the time, which is cheap to simulate. But many faults of
// the code show only when requests overlap, so now and then all programs hurry at once.
type pace struct {
	factor     float64       // by which their pauses are multiplied
	rushOneIn  int           // of the faults of machines come in a rush, and as many just before one; 0: none
	rushBegins chan struct{} // is closed then, and replaced
	rushEnds   time.Time
}

// pause sleeps for about that long, and reports whether a writer should go on.
func (w *world) pause(mean time.Duration) bool {
	w.rest(time.Duration(rand.ExpFloat64() * w.pace.factor * float64(mean)))
	return w.writing
}

// rest sleeps for d, or hardly at all in a rush.
func (w *world) rest(d time.Duration) {
	if time.Now().After(w.pace.rushEnds) {
		select {
		case <-time.After(d):
			return
		case <-w.pace.rushBegins:
		}
	}
	time.Sleep(min(d, rand.N(w.writeTime())))
}

// mayRush sometimes begins a rush, and reports whether it has.
func (w *world) mayRush() bool {
	p := &w.pace
	if p.rushOneIn == 0 || !oneIn(p.rushOneIn) {
		return false
	}
	close(p.rushBegins)
	p.rushBegins, p.rushEnds = make(chan struct{}), time.Now().Add(6*w.writeTime())
	return true
}

// writeTime is about what a write takes.
func (w *world) writeTime() time.Duration {
	return 2*w.roundTrip + w.disk.Latency + 100*time.Microsecond
}
