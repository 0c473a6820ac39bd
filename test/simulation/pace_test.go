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
	rushOneIn  int           // of the faults of machines come during a rush; 0: none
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

// mayRush sometimes begins a rush, and then returns in the middle of it.
func (w *world) mayRush() {
	if p := &w.pace; p.rushOneIn > 0 && oneIn(p.rushOneIn) {
		close(p.rushBegins)
		p.rushBegins, p.rushEnds = make(chan struct{}), time.Now().Add(6*w.writeTime())
		time.Sleep(w.writeTime() + rand.N(3*w.writeTime()))
	}
}

// writeTime is about what a write takes.
func (w *world) writeTime() time.Duration {
	return 2*w.roundTrip + w.disk.Latency + 100*time.Microsecond
}
