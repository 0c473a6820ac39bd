package budget

import (
	"math/bits"
	"slices"
	"sync"
	"time"

	"ayder/internal/invariant"
)

// buffersIdle is how long buffers are kept while nobody returns one.
const buffersIdle = 2 * time.Second

// Buffers keeps the memory of large bodies for the next ones. Fresh memory costs more than filling it does: the
// kernel maps it, the runtime clears it, and the collector runs. Any goroutine may use it.
type Buffers struct {
	mu          sync.Mutex
	free        [][]byte // the most recently used last
	held, limit int      // the sum of their capacities, and its limit
	idle        *time.Timer
}

// NewBuffers returns a pool that keeps at most so many bytes, and nothing while it is not in use.
func NewBuffers(limit int) *Buffers {
	p := &Buffers{limit: limit}
	p.idle = time.AfterFunc(buffersIdle, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.free, p.held = nil, 0
	})
	return p
}

// Get returns an empty buffer with a capacity of at least n bytes. It is not oversized for them.
func (p *Buffers) Get(n int) []byte {
	if n < SmallBytes {
		return make([]byte, 0, n)
	}
	p.mu.Lock()
	for i, b := range slices.Backward(p.free) {
		if cap(b) >= n && !oversized(b, n) {
			p.free, p.held = slices.Delete(p.free, i, i+1), p.held-cap(b)
			p.mu.Unlock()
			return b
		}
	}
	p.mu.Unlock()
	return make([]byte, 0, n|(1<<bits.Len(uint(n/16))-1)) // rounded up, so that it also serves a slightly larger one
}

// Put takes over a buffer of any origin. Nobody may use it any more.
func (p *Buffers) Put(b []byte) {
	invariant.Spoil(b)
	if cap(b) < SmallBytes || cap(b) > p.limit {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free, p.held = append(p.free, b[:0]), p.held+cap(b)
	for p.held > p.limit {
		p.held -= cap(p.free[0])
		p.free = slices.Delete(p.free, 0, 1)
	}
	p.idle.Reset(buffersIdle)
}

// Fit returns b, or takes it over and returns a copy if b is oversized. A Semaphore counts only the length of what
// waits for a slow client.
func (p *Buffers) Fit(b []byte) []byte {
	const endBytes = 1 << 10 // for what is still appended
	if !oversized(b, len(b)+endBytes) {
		return b
	}
	defer p.Put(b)
	return append(p.Get(len(b)+endBytes), b...)
}

// oversized reports whether b would be more than a quarter empty with n bytes.
func oversized(b []byte, n int) bool { return cap(b) > n+n/3 }
