package proxy

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/internal/budget"
	"ayder/test/testkit"
)

// Claim.Reserve fails while anybody queues. With a queue at both semaphores, requests must not circle between them.
func TestRequestsGetThroughTwoContendedSemaphores(t *testing.T) {
	const (
		size     = 1 << 20
		clients  = 400
		each     = 3
		triesMax = 10
	)
	memory, transit := budget.NewSemaphore(32*size), budget.NewSemaphore(8*size)
	var tries atomic.Int64
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			r := &Request{Memory: memory.Claim(nil), Transit: transit.Claim(nil), TransitMax: 1 << 30}
			r.AwaitMemory = func(size int) error { tries.Add(1); return r.Memory.Wait(t.Context(), size) }
			for range each {
				testkit.Must(t, r.reserve(t.Context(), size))
				time.Sleep(time.Millisecond) // the answer arrives
				r.Transit.Release()
				time.Sleep(4 * time.Millisecond) // the client reads it
				r.Memory.Release()
			}
		})
	}
	running.Wait()
	if used := memory.Stats().Used + transit.Stats().Used; used != 0 {
		t.Errorf("%d bytes are still held", used)
	}
	if n := tries.Load() / (clients * each); n > triesMax {
		t.Errorf("a request goes to the end of the queue %d times on average", n)
	}
}
