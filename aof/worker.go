package aof

import "time"

// worker is a goroutine that runs a step whenever it is kicked, and again after the delay that the step returns.
type worker struct {
	kicks chan struct{}
	stop  chan struct{}
	done  chan struct{}

	sleeping *time.Timer // reused, because producing must make no garbage
}

func newWorker() worker { return worker{kicks: make(chan struct{}, 1)} }

// kick makes the worker run its step soon. It never blocks; many kicks may become one step.
func (w *worker) kick() {
	select {
	case w.kicks <- struct{}{}:
	default:
	}
}

// start runs the goroutine. step returns the delay until it runs again, or 0 to wait for the next kick.
func (w *worker) start(step func() time.Duration) {
	w.stop, w.done = make(chan struct{}), make(chan struct{})
	go w.loop(step)
}

func (w *worker) loop(step func() time.Duration) {
	defer close(w.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-w.stop:
			return
		case <-w.kicks:
		case <-timer.C:
		}
		if again := step(); again > 0 {
			timer.Reset(again)
		}
	}
}

// sleep is for a long step. A kick ends it early, and so does stopAndWait.
func (w *worker) sleep(d time.Duration) {
	if w.sleeping == nil {
		w.sleeping = time.NewTimer(d)
	}
	w.sleeping.Reset(d)
	defer w.sleeping.Stop()
	select {
	case <-w.stop:
	case <-w.kicks:
	case <-w.sleeping.C:
	}
}

// stopAndWait ends the goroutine after the step it is in. It may be called when none was started.
func (w *worker) stopAndWait() {
	if w.stop == nil {
		return
	}
	close(w.stop)
	<-w.done
	w.stop = nil
}

// stopping tells a long step to give up.
func (w *worker) stopping() bool {
	select {
	case <-w.stop:
		return true
	default:
		return false
	}
}
