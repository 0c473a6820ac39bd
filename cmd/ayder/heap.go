package main

import (
	"cmp"
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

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

	// The heap is full when so many sixteenths of its limit are held, by live objects or by stacks. The rest is for
	// garbage, for the runtime's own tables, and for checkpoints, which copy the state. It stops being full somewhat
	// lower, so that it does not alternate with every collection.
	heapFullFrom  = 9
	heapFullUntil = 8

	// A full heap is collected now and then, because an idle server would not notice that something was deleted.
	heapFullPause       = time.Second
	heapFullPauseFactor = 20 // in addition, this multiple of the time that the last such collection took
)

// heap follows the live heap from one collection to the next.
type heap struct {
	limit   uint64       // bytes
	spare   uint64       // bytes of garbage
	room    uint64       // bytes of garbage at least
	percent int          // at most, beyond that room
	full    atomic.Bool  // written by watch, read by the loops
	held    atomic.Int64 // bytes, as of the last collection; as full
}

// start sets the collector's limits, and watches the heap for as long as the process lives.
func (h *heap) start(c *config.Config, logger *slog.Logger) {
	limit := cmp.Or(c.HeapBytes(), math.MaxInt64)
	h.limit = uint64(limit)
	h.spare = uint64(c.Budget().Share(heapSpareBytes))
	h.percent = c.GCPercent
	h.room = uint64(c.HeapRoomBytes())
	debug.SetMemoryLimit(min(limit, debug.SetMemoryLimit(-1))) // a lower GOMEMLIMIT hurries the collector, nothing else
	debug.SetGCPercent(h.percentFor(0))
	go h.watch(logger)
}

func (h *heap) watch(logger *slog.Logger) {
	inForce, rest := h.percentFor(0), time.Duration(0)
	for {
		var due <-chan time.Time
		if h.full.Load() {
			due = time.After(heapFullPause + rest)
		}
		select {
		case <-nextCollection():
		case <-due:
			began := time.Now()
			runtime.GC()
			rest = heapFullPauseFactor * time.Since(began)
		}
		live, held := measureHeap()
		h.held.Store(int64(held))
		want := h.percentFor(live)
		if d := want - inForce; d > inForce/8 || -d > inForce/8 { // setting it stops the world for a moment
			debug.SetGCPercent(want)
			inForce = want
		}
		switch full := h.fullAt(held); {
		case h.full.Swap(full) == full:
		case full:
			logger.Warn("memory is full: writes that need more are refused", "live_bytes", live,
				"stack_bytes", held-live, "heap_limit", h.limit)
		default:
			logger.Info("memory is available again", "live_bytes", live)
		}
	}
}

// measureHeap returns the live heap, and that with the stacks. Go counts them against its limit too, so with many
// goroutines it would collect without end long before the live heap looked large.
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

// fullAt reports whether the heap is full while so many bytes are held.
func (h *heap) fullAt(held uint64) bool {
	if h.full.Load() {
		return held > h.limit/16*heapFullUntil
	}
	return held > h.limit/16*heapFullFrom
}
