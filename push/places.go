package push

import (
	"sync"
	"sync/atomic"
	"time"

	"ayder/internal/budget"
)

// lateAfter is how long a request may be open before it counts among those of slow receivers.
const lateAfter = 2 * time.Second

// pace is how a receiver has responded of late. Fair turns are not enough to share a node's requests, because one
// that hangs keeps its place a thousand times as long as one that is answered.
type pace int

const (
	prompt pace = iota
	slow
	hanging
	paces
)

// places is the memory for a node's open requests. A request needs it from the semaphore of its endpoint's pace, and
// from those of all better paces. So receivers that hang cannot crowd out slow ones, nor both together the prompt ones.
type places [paces]*budget.Semaphore

func newPlaces(requests int) places {
	bytes := requests * requestBytes
	return places{
		prompt:  budget.NewSemaphore(bytes),
		slow:    budget.NewSemaphore(bytes / 2),
		hanging: budget.NewSemaphore(bytes / 4),
	}
}

// waitReasons say why an endpoint waits for each semaphore.
var waitReasons = [paces]string{
	prompt:  "it waits, because the node's memory for open requests is used up",
	slow:    "it waits, because slow receivers like this have used up their half of the node's open requests",
	hanging: "it waits, because hanging receivers like this have used up their quarter of the node's open requests",
}

// clogged reports whether late requests have more than their half, while an endpoint waits and nothing is free.
func (p *places) clogged() bool {
	all, half := p[prompt].Stats(), p[slow].Stats()
	return half.Used > half.Limit && all.Used >= all.Limit && all.Waiting > 0
}

// place is what one request holds of each semaphore. A claim is nil until it is needed.
type place [paces]*budget.Claim

func (p *place) release() { p.releaseBelow(paces) }

func (p *place) releaseBelow(end pace) {
	for _, claim := range p[:end] {
		claim.Release()
	}
}

// usher finds places for the jobs of one endpoint. The group's loop calls reserve and assign during a take, which may
// outlast the sender if the server stops.
type usher struct {
	places *places
	wake   func()      // is called when a wait ends, and must not block
	waits  atomic.Bool // cleared by whoever frees a place

	mu       sync.Mutex
	pace     pace
	awaited  pace    // whose semaphore the last wait was for
	next     place   // for the next job
	assigned []place // to the jobs of the current take
}

// setPace ends a wait that was begun at another pace.
func (u *usher) setPace(p pace) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pace != p {
		u.pace = p
		u.next.release()
		u.waits.Store(false)
	}
}

// reserve claims a place for a message, or queues for it. A huge one counts as less than half of the limit, or its
// receiver could stop all other endpoints by hanging.
func (u *usher) reserve(size int) bool {
	size = max(min(size, u.places[prompt].Stats().Limit*2/5), requestBytes)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.waits.Store(true)
	for p := u.pace; p >= prompt; p-- {
		if u.next[p] == nil {
			u.next[p] = u.places[p].Claim(u)
		}
		if !u.next[p].Reserve(size, u.endWait) {
			u.awaited = p
			u.next.releaseBelow(p) // it must not keep what faster endpoints need, while it waits behind slow ones
			return false
		}
	}
	u.waits.Store(false)
	return true
}

func (u *usher) endWait() {
	u.waits.Store(false)
	u.wake()
}

// assign gives the reserved place to a job, and returns its memory.
func (u *usher) assign() *budget.Claim {
	u.mu.Lock()
	defer u.mu.Unlock()
	memory := u.next[prompt]
	u.assigned = append(u.assigned, u.next)
	u.next = place{}
	return memory
}

// endTake returns the places of the jobs that a take has returned, which are all that it has begun with, or none.
func (u *usher) endTake(jobs int) []place {
	u.mu.Lock()
	defer u.mu.Unlock()
	assigned := u.assigned
	u.assigned = nil
	for _, unused := range assigned[jobs:] {
		unused.release()
	}
	return assigned[:jobs]
}

// release gives up the place that no job has got, or the wait for it.
func (u *usher) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.next.release()
}

// countAsSlow has a late request count towards the half of the slow receivers, even if that is used up.
func (u *usher) countAsSlow(p *place) {
	if p[slow] == nil {
		p[slow] = u.places[slow].Claim(u)
	}
	p[slow].Resize(p[prompt].Bytes())
}

// waitReason is empty unless the endpoint waits for a place.
func (u *usher) waitReason() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.waits.Load() {
		return ""
	}
	return waitReasons[u.awaited]
}
