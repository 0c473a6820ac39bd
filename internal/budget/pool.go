package budget

import (
	"sync"
	"time"
)

const (
	// reserveDivisor divides a Pool into the part that only growth may use.
	reserveDivisor = 4

	// growthFactor is how many times the free bytes an owner may hold after growing.
	growthFactor = 3
)

// Pool is memory for things that run for long and may grow, such as streams. Nothing waits for it, since nothing may be
// given back for days. Any goroutine may use it.
//
// An owner may begin something while it holds at most half of what the others leave, and a quarter of the pool stays
// free. What runs may grow to three quarters of what the others leave. So the owner that holds most is refused first.
type Pool struct {
	limit int

	mu        sync.Mutex
	used      int
	held      map[string]int // by owner
	refusedAt time.Time
}

// NewPool returns a pool in which a lone owner is admitted with that many bytes. The whole has twice as many.
func NewPool(ownerBytes int) *Pool { return &Pool{limit: 2 * ownerBytes, held: map[string]int{}} }

// OwnerBytes is the most that can ever be admitted at once.
func (p *Pool) OwnerBytes() int { return p.limit / 2 }

// Holding is what one stream, or the like, has of a Pool. It is for one goroutine.
type Holding struct {
	pool  *Pool
	owner string
	bytes int
}

// Admit returns nil if there is no room for n more bytes of this owner.
func (p *Pool) Admit(owner string, n int) *Holding {
	p.mu.Lock()
	defer p.mu.Unlock()
	if free := p.limit - p.used - n; p.held[owner]+n > free || free < p.limit/reserveDivisor {
		p.refusedAt = time.Now()
		return nil
	}
	p.add(owner, n)
	return &Holding{p, owner, n}
}

// Bytes is what h holds.
func (h *Holding) Bytes() int { return h.bytes }

// Resize makes h hold n bytes, or reports that there is no room and leaves it as it was. Shrinking always succeeds.
func (h *Holding) Resize(n int) bool {
	p, more := h.pool, n-h.bytes
	p.mu.Lock()
	defer p.mu.Unlock()
	if more > 0 && p.held[h.owner]+more > growthFactor*(p.limit-p.used-more) {
		p.refusedAt = time.Now()
		return false
	}
	p.add(h.owner, more)
	h.bytes = n
	return true
}

// Release gives back what h holds. It may be called again, and for a nil holding.
func (h *Holding) Release() {
	if h != nil {
		h.Resize(0)
	}
}

func (p *Pool) add(owner string, n int) {
	p.used += n
	p.held[owner] += n
	if p.held[owner] == 0 {
		delete(p.held, owner)
	}
}

// PoolStats are the figures of a Pool.
type PoolStats struct {
	Limit, Used int       // bytes
	RefusedAt   time.Time // the last refusal; zero if there was none
}

// Stats returns the figures.
func (p *Pool) Stats() PoolStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return PoolStats{p.limit, p.used, p.refusedAt}
}

// Largest returns the owner that holds most, and its bytes.
func (p *Pool) Largest() (owner string, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for o, n := range p.held {
		if n > bytes || (n == bytes && o < owner) {
			owner, bytes = o, n
		}
	}
	return owner, bytes
}
