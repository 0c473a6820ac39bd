package broker

import (
	"cmp"

	"ayder/netpoll"
)

const (
	paceSteps       = 16      // between two looks at the clock
	paceNs          = 250_000 // of work between two offers of the core
	paceYieldFactor = 3       // a call yields for at most this many times as long as it works
)

// Pacer makes a long computation offer its core to other threads.
//
// The kernel often queues a thread that wakes behind the one that is running, even if another core is idle, and leaves
// it there until the next timer tick. A loop or a client would wait milliseconds for somebody's list.
type Pacer struct {
	EveryNs int64 // 0: a quarter of a millisecond
	steps   int
	next    int64 // when to offer the core
}

// Step is called between small pieces of work, by one goroutine at a time.
func (p *Pacer) Step() {
	p.steps++
	if p.steps%paceSteps != 0 {
		return
	}
	now := netpoll.Now()
	every := cmp.Or(p.EveryNs, paceNs)
	if p.next == 0 {
		p.next = now + every
	} else if now >= p.next {
		netpoll.Yield()
		back := netpoll.Now()
		p.next = back + max(every, (back-now)/paceYieldFactor) // or a busy machine would starve the call
	}
}
