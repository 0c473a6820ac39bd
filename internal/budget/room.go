package budget

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// SmallBytes is the size below which nothing needs room, so that it never waits and takes no lock. The number of
	// connections bounds the sum, as long as each keeps only one such thing.
	SmallBytes = 16 << 10

	// largeBytes divides an owner's claims into two accounts, so that its ordinary pages and values do not queue behind
	// its messages of many megabytes.
	largeBytes = 256 << 10
)

// Room is memory that clients share. It is reserved through a Claim before anything is read or rendered, and given back
// when the bytes are gone. Any goroutine may use it.
//
// An owner gets more only if at least as much stays free as it held before. So it takes about half of what the others
// leave, and cannot shut them out. An owner that holds nothing gets any size while anything is free: a lone request
// always fits, and the limit is exceeded by one request at most. Of those who wait, the owner that holds least goes
// first, and each owner's claims go in order.
//
// A claim that waits holds nothing. Nothing deadlocks, then, as long as nobody waits on one claim before giving up
// another, other than to a connection that sends it.
type Room struct {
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

// NewRoom returns a room of so many bytes.
func NewRoom(bytes int) *Room { return &Room{limit: bytes, accounts: map[accountKey]*account{}} }

// RoomStats are the figures of a Room.
type RoomStats struct {
	Limit, Used int    // bytes
	Waiting     int    // claims
	Denied      uint64 // how often room was not there at once
}

// Stats takes no lock.
func (r *Room) Stats() RoomStats {
	return RoomStats{r.limit, int(r.used.Load()), int(r.waiting.Load()), r.denied.Load()}
}

// Claim is what one request holds of a Room, or waits for. Any goroutine may use it, and it can be used again and
// again. Whatever happens, Release must be the last call.
type Claim struct {
	room  *Room
	owner any
	bytes atomic.Int64 // held, or negative while it waits for them; written under Room.mu

	// Under Room.mu.
	account *account
	place   *list.Element
	ready   func()
}

// Claim returns a claim that holds nothing. Claims with equal owners count together.
func (r *Room) Claim(owner any) *Claim { return &Claim{room: r, owner: owner} }

// Bytes is what c holds. A nil claim holds nothing.
func (c *Claim) Bytes() int {
	if c == nil {
		return 0
	}
	return int(max(c.bytes.Load(), 0))
}

// Reserve makes c hold at least n bytes in all, and reports whether it does. It never blocks.
//
// If there is no room and ready is nil, c stays as it was. Otherwise c gives back what it held, and waits. Once it
// holds n bytes, ready is called on the goroutine that made room, perhaps before Reserve has returned. It must not
// block: a loop posts to itself. Release ends the wait, but a call of ready may be on its way by then.
func (c *Claim) Reserve(n int, ready func()) bool {
	if n < SmallBytes || n <= c.Bytes() {
		return true
	}
	r := c.room
	r.mu.Lock()
	defer r.unlock()
	a, own := r.account(c.owner, n), c.Bytes()
	held := a.held
	if c.account == a {
		held -= own
	}
	if a.queue.Len() == 0 && fits(n, held, r.free()+own) {
		c.hold(n)
		r.forget(a)
		return true
	}
	r.denied.Add(1)
	r.forget(a)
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
		c.room.mu.Lock()
		defer c.room.unlock()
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

func (r *Room) free() int { return r.limit - int(r.used.Load()) }

// account returns the account for an owner's claim of n bytes.
func (r *Room) account(owner any, n int) *account {
	key := accountKey{owner, n >= largeBytes}
	if r.accounts[key] == nil {
		r.accounts[key] = &account{key: key}
	}
	return r.accounts[key]
}

// forget drops an account that is not in use.
func (r *Room) forget(a *account) {
	if a.held == 0 && a.queue.Len() == 0 {
		delete(r.accounts, a.key)
	}
}

// hold takes c out of its queue, and makes it hold n bytes.
func (c *Claim) hold(n int) {
	r, old, own := c.room, c.account, c.Bytes()
	c.account = nil
	if n > 0 {
		c.account = r.account(c.owner, n)
		c.account.held += n
	}
	if c.place != nil {
		old.queue.Remove(c.place)
		c.place, c.ready = nil, nil
		r.waiting.Add(-1)
		r.queued = slices.DeleteFunc(r.queued, func(a *account) bool { return a == old })
		if old.queue.Len() > 0 {
			r.queued = append(r.queued, old)
		}
	}
	if old != nil {
		old.held -= own
		r.forget(old)
	}
	r.used.Add(int64(n - own))
	c.bytes.Store(int64(n))
}

func (c *Claim) enqueue(n int, ready func()) {
	r, a := c.room, c.room.account(c.owner, n)
	if a.queue.Len() == 0 {
		r.queued = append(r.queued, a)
	}
	c.account, c.place, c.ready = a, a.queue.PushBack(c), ready
	c.bytes.Store(int64(-n))
	r.waiting.Add(1)
}

// unlock hands out what is free, and tells those who got it.
func (r *Room) unlock() {
	var granted []func()
	for c := r.next(); c != nil; c = r.next() {
		granted = append(granted, c.ready)
		c.hold(int(-c.bytes.Load()))
	}
	r.mu.Unlock()
	for _, ready := range granted {
		ready()
	}
}

// next returns the waiting claim whose turn it is, if any fits.
func (r *Room) next() (next *Claim) {
	for _, a := range r.queued {
		c := a.queue.Front().Value.(*Claim)
		if fits(int(-c.bytes.Load()), a.held, r.free()) && (next == nil || a.held < next.account.held) {
			next = c
		}
	}
	return next
}
