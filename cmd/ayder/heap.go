package main

import (
	"cmp"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"ayder/server/config"
)

// Garbage is bounded in bytes, not as a percentage of the live heap. A broker's heap is usually small, and at 400
// percent the collector rarely runs. But ten million keys take half a gigabyte, almost free of pointers, and four times
// that in garbage would be most of the process. So the percentage falls as the live heap grows.
//
// In a cluster, hashicorp/raft makes garbage for every entry, and a small heap would be collected every few seconds. So
// there the percentage rises until a small heap has room, too.

const (
	heapSpareBytes = 256 << 20 // garbage at most
	heapBaseBytes  = 4 << 20   // what Go applies the percentage to, if less is live
	heapPercentMin = 25        // of the live heap, all the same
)

// heap follows the live heap from one collection to the next.
type heap struct {
	spare   uint64       // bytes of garbage
	room    uint64       // bytes of garbage at least
	percent int          // at most, beyond that room
	held    atomic.Int64 // bytes, as of the last collection; written by watch, read by any goroutine
}

// start sets the collector's limits, and watches the heap for as long as the process lives.
func (h *heap) start(c *config.Config) {
	limit := cmp.Or(c.HeapBytes(), math.MaxInt64)
	h.spare = uint64(c.Budget().Share(heapSpareBytes))
	h.percent = c.GCPercent
	h.room = uint64(c.HeapRoomBytes())
	debug.SetMemoryLimit(min(limit, debug.SetMemoryLimit(-1))) // a lower GOMEMLIMIT hurries the collector, nothing else
	debug.SetGCPercent(h.percentFor(0))
	go h.watch()
}

func (h *heap) watch() {
	for inForce := h.percentFor(0); ; {
		<-nextCollection()
		live, held := measureHeap()
		h.held.Store(int64(held))
		want := h.percentFor(live)
		if d := want - inForce; d > inForce/8 || -d > inForce/8 { // setting it stops the world for a moment
			debug.SetGCPercent(want)
			inForce = want
		}
	}
}

// measureHeap returns the live heap, and that with the stacks, which Go counts against its limit too.
func measureHeap() (live, held uint64) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/os-stacks:bytes"},
	}
	metrics.Read(samples)
	for _, s := range samples {
		held += s.Value.Uint64()
	}
	return samples[0].Value.Uint64(), held
}

// nextCollection returns a channel that is closed after the collector has run.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*int), func(c chan struct{}) { close(c) }, done)
	return done
}

// percentFor is the collector's percentage for a live heap of so many bytes.
func (h *heap) percentFor(live uint64) int {
	n := h.spare * 100 / max(live, 1)
	percent := min(max(int(min(n, 1<<30)), heapPercentMin), h.percent)
	return max(percent, int(h.room*100/max(live, heapBaseBytes)))
}
