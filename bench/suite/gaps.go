package main

import (
	"sync"
	"time"
)

// ackGaps measures the time between a client's acknowledgements.
type ackGaps struct {
	mu      sync.Mutex
	acks    int64
	last    time.Time     // of the latest one
	longest time.Duration // between two, since reset
}

func (g *ackGaps) record(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.acks++
	g.longest = max(g.longest, now.Sub(g.last))
	g.last = now
}

func (g *ackGaps) count() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.acks
}

// reset begins a new observation with the latest acknowledgement.
func (g *ackGaps) reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = 0
}

func (g *ackGaps) longestGap() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.longest
}
