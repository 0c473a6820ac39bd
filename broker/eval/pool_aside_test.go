package eval

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// waitingReader counts the readers that are open.
type waitingReader struct {
	Reader
	aside func(wait func())
	open  *atomic.Int64
}

func (r *waitingReader) WaitWith(aside func(wait func())) { r.aside = aside }
func (r *waitingReader) Close()                           { r.open.Add(-1) }

func poolWithStandIns(standIns int) (p *Pool, open *atomic.Int64) {
	open = new(atomic.Int64)
	return NewPool(PoolOptions{Parallel: 1, Started: 1, Queued: 8, StandIns: standIns, NewReader: func() Reader {
		open.Add(1)
		return &waitingReader{open: open}
	}}), open
}

func awaitStore(w *Worker, store <-chan struct{}) {
	w.Reader().(*waitingReader).aside(func() { <-store })
}

func TestNoJobQueuesBehindThoseThatWaitForTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, open := poolWithStandIns(3)
		defer p.Close()
		store := make(chan struct{})
		ended := func(jobs ...func(*Worker)) uint64 {
			for _, job := range jobs {
				p.Add(job)
			}
			synctest.Wait()
			return p.Stats().Ended
		}
		remote, local := func(w *Worker) { awaitStore(w, store) }, func(*Worker) {}
		if n := ended(remote, remote, remote, local); n != 1 {
			t.Errorf("%d jobs have ended beside three that wait", n)
		}
		if n := ended(remote, local); n != 1 {
			t.Errorf("%d jobs have ended, with more stand-ins than allowed", n)
		}
		close(store)
		if n := ended(); n != 6 || open.Load() != 2 || p.standIns.Load() != 0 {
			t.Errorf("%d jobs have ended; %d readers and %d stand-ins are left", n, open.Load(), p.standIns.Load())
		}
	})
}

func TestAJobThatHasWaitedGoesOnIfItsStandInWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := poolWithStandIns(1)
		defer p.Close()
		store, began := make(chan struct{}), time.Now()
		var held sync.WaitGroup
		held.Add(1)
		p.Add(func(w *Worker) {
			defer held.Done()
			awaitStore(w, store)
		})
		p.Add(func(*Worker) { held.Wait() })
		synctest.Wait()
		close(store)
		held.Wait()
		synctest.Wait()
		if time.Since(began) != returnWaitMax || p.Stats().Ended != 2 || len(p.turns) != 0 {
			t.Errorf("after %v: %+v, with %d turns taken", time.Since(began), p.Stats(), len(p.turns))
		}
	})
}

func TestJobsThatWaitForTheStoreLeaveTheirOwnerItsPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waits = 20
		p, _ := poolWithStandIns(waits)
		defer p.Close()
		store := make(chan struct{})
		defer close(store)
		for range waits {
			go p.Do(t.Context(), "token", func(w *Worker) error {
				awaitStore(w, store)
				return nil
			})
			synctest.Wait()
		}
		if err := p.Do(t.Context(), "token", func(*Worker) error { return nil }); err != nil {
			t.Errorf("a local read: %v", err)
		}
	})
}
