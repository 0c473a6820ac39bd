package budget

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// SmallBytes is the size below which nothing needs a reservation, so that it never waits and takes no lock. The
	// number of connections bounds the sum, as long as each keeps only one such thing.
	SmallBytes = 16 << 10

	// largeBytes divides an owner's claims into two accounts, so that its ordinary pages and values do not queue behind
	// its messages of many megabytes.
	largeBytes = 256 << 10
)

// Semaphore is a fair, weighted semaphore for the memory that clients share. Bytes are reserved through a Claim before
// anything is read or rendered, and given back when they are gone. Any goroutine may use it.
//
// An owner gets more only if at least as much stays free as it held before. So it takes about half of what the others
// leave, and cannot shut them out. An owner that holds nothing gets any size while anything is free: a lone request
// always fits, and the limit is exceeded by one request at most. Of those who wait, the owner that holds least goes
// first, and each owner's claims go in order.
//
// A claim that waits holds nothing. Nothing deadlocks, then, as long as nobody waits on one claim before giving up
// another, other than to a connection that sends it.
type Semaphore struct {
	limit   int
	used    atomic.Int64  // written under mu
	waiting atomic.Int64  // written under mu
	denied  atomic.Uint64 // written under mu

	mu       sync.Mutex
	accounts map[accountKey]*account // those that hold or wait
	queued   []*account              // those that wait, the longest unserved first
}

type accountKey struct {
	owner any
	large bool
}

type account struct {
	key   accountKey
	held  int
	queue list.List // of *Claim
}

// NewSemaphore returns a semaphore of so many bytes.
func NewSemaphore(bytes int) *Semaphore {
	return &Semaphore{limit: bytes, accounts: map[accountKey]*account{}}
}

// SemaphoreStats are the figures of a Semaphore.
type SemaphoreStats struct {
	Limit, Used int    // bytes
	Waiting     int    // claims
	Denied      uint64 // how often the bytes were not free at once
}

// Stats takes no lock.
func (s *Semaphore) Stats() SemaphoreStats {
	return SemaphoreStats{s.limit, int(s.used.Load()), int(s.waiting.Load()), s.denied.Load()}
}

// Claim is what one request holds of a Semaphore, or waits for. Any goroutine may use it, and it can be used again and
// again. Whatever happens, Release must be the last call.
type Claim struct {
	semaphore *Semaphore
	owner     any
	bytes     atomic.Int64 // held, or negative while it waits for them; written under Semaphore.mu

	// Under Semaphore.mu.
	account    *account
	queueEntry *list.Element
	ready      func()
}

// Claim returns a claim that holds nothing. Claims with equal owners count together.
func (s *Semaphore) Claim(owner any) *Claim { return &Claim{semaphore: s, owner: owner} }

// Bytes is what c holds. A nil claim holds nothing.
func (c *Claim) Bytes() int {
	if c == nil {
		return 0
	}
	return int(max(c.bytes.Load(), 0))
}

// Reserve makes c hold at least n bytes in all, and reports whether it does. It never blocks.
//
// If they do not fit and ready is nil, c stays as it was. Otherwise c gives back what it held, and waits. Once it
// holds n bytes, ready is called on the goroutine that freed them, perhaps before Reserve has returned. It must not
// block: a loop posts to itself. Release ends the wait, but a call of ready may be on its way by then.
func (c *Claim) Reserve(n int, ready func()) bool {
	if n < SmallBytes || n <= c.Bytes() {
		return true
	}
	s := c.semaphore
	s.mu.Lock()
	defer s.unlock()
	a, own := s.account(c.owner, n), c.Bytes()
	held := a.held
	if c.account == a {
		held -= own
	}
	if a.queue.Len() == 0 && fits(n, held, s.free()+own) {
		c.hold(n)
		s.dropIfUnused(a)
		return true
	}
	s.denied.Add(1)
	s.dropIfUnused(a)
	if ready != nil {
		c.hold(0)
		c.enqueue(n, ready)
	}
	return false
}

// Wait is Reserve for a goroutine. It blocks until c holds n bytes, or until ctx ends; then c holds nothing.
func (c *Claim) Wait(ctx context.Context, n int) error {
	if n < SmallBytes {
		return nil
	}
	granted := make(chan struct{})
	if c.Reserve(n, func() { close(granted) }) {
		return nil
	}
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
		c.Release()
		return ctx.Err()
	}
}

// Resize makes c hold exactly n bytes, whether or not they fit, and ends its wait. It is for the real size of something
// that exists by now.
func (c *Claim) Resize(n int) {
	if n < SmallBytes {
		n = 0
	}
	if c.bytes.Load() != int64(n) {
		c.semaphore.mu.Lock()
		defer c.semaphore.unlock()
		c.hold(n)
	}
}

// Release gives back what c holds, and ends its wait. It may be called again, and for a nil claim.
func (c *Claim) Release() {
	if c != nil {
		c.Resize(0)
	}
}

func fits(n, held, free int) bool { return (held == 0 && free > 0) || held+n <= free }

func (s *Semaphore) free() int { return s.limit - int(s.used.Load()) }

// account returns the account for an owner's claim of n bytes.
func (s *Semaphore) account(owner any, n int) *account {
	key := accountKey{owner, n >= largeBytes}
	if s.accounts[key] == nil {
		s.accounts[key] = &account{key: key}
	}
	return s.accounts[key]
}

func (s *Semaphore) dropIfUnused(a *account) {
	if a.held == 0 && a.queue.Len() == 0 {
		delete(s.accounts, a.key)
	}
}

// hold takes c out of its queue, and makes it hold n bytes.
func (c *Claim) hold(n int) {
	s := c.semaphore
	old := c.account
	own := c.Bytes()
	c.account = nil
	if n > 0 {
		c.account = s.account(c.owner, n)
		c.account.held += n
	}
	if c.queueEntry != nil {
		old.queue.Remove(c.queueEntry)
		c.queueEntry, c.ready = nil, nil
		s.waiting.Add(-1)
		s.queued = slices.DeleteFunc(s.queued, func(a *account) bool { return a == old })
		if old.queue.Len() > 0 {
			s.queued = append(s.queued, old)
		}
	}
	if old != nil {
		old.held -= own
		s.dropIfUnused(old)
	}
	s.used.Add(int64(n - own))
	c.bytes.Store(int64(n))
}

func (c *Claim) enqueue(n int, ready func()) {
	s, a := c.semaphore, c.semaphore.account(c.owner, n)
	if a.queue.Len() == 0 {
		s.queued = append(s.queued, a)
	}
	c.account = a
	c.queueEntry = a.queue.PushBack(c)
	c.ready = ready
	c.bytes.Store(int64(-n))
	s.waiting.Add(1)
}

// unlock hands out what is free, and tells those who got it.
func (s *Semaphore) unlock() {
	var granted []func()
	for c := s.next(); c != nil; c = s.next() {
		granted = append(granted, c.ready)
		c.hold(int(-c.bytes.Load()))
	}
	s.mu.Unlock()
	for _, ready := range granted {
		ready()
	}
}

// next returns the waiting claim whose turn it is, if any fits.
func (s *Semaphore) next() (next *Claim) {
	for _, a := range s.queued {
		c := a.queue.Front().Value.(*Claim)
		if fits(int(-c.bytes.Load()), a.held, s.free()) && (next == nil || a.held < next.account.held) {
			next = c
		}
	}
	return next
}
