package broker

import (
	"container/heap"
	"slices"
	"time"
)

// Timer calls a function on a loop at a given time. It is embedded in the waiter, because ten thousand consumers each
// have one. The zero value is unset.
type Timer struct {
	at   int64
	slot int // its place in the heap, from 1; 0: not set
	fire func(now int64)
}

// nextTurn is the delay for a timer that goes on with a long task. Without any it would fire again in the same turn.
const nextTurn = 1

// SetTimer schedules fire for the time at, by netpoll.Now, whether or not t was already set. fire may set and stop any
// timer.
func (l *Loop) SetTimer(t *Timer, at int64, fire func(now int64)) {
	t.at = at
	t.fire = fire
	if t.slot == 0 {
		heap.Push(&l.timers, t)
	} else {
		heap.Fix(&l.timers, t.slot-1)
	}
	l.net.WakeAt(at)
}

// StopTimer does nothing if t is not set.
func (l *Loop) StopTimer(t *Timer) {
	if t.slot != 0 {
		heap.Remove(&l.timers, t.slot-1)
	}
}

// AdvanceTimers brings the timers of all loops forward by d, and waits until those that are then due have fired. It is
// for a test that has set Options.Clock forward. Timeouts of connections, sessions and commits are not affected.
func (b *Broker) AdvanceTimers(d time.Duration) {
	if !b.awaitStart() {
		return
	}
	b.onLoops(b.loops, func(l *Loop) {
		now := l.net.Now()
		for _, t := range l.timers {
			t.at = max(t.at-int64(d), min(t.at, now))
		}
		heap.Init(&l.timers)
		l.keys.checkBy(now)
		for l.fireTimers(now) {
			l.shard.Work.EndTurn()
		}
	})
}

// fireTimers fires one turn's share of the timers that are due, and reports whether more are.
func (l *Loop) fireTimers(now int64) (more bool) {
	l.batches.upkeep = true
	defer func() { l.batches.upkeep = false }()
	for n := 0; n < timersPerTurn && len(l.timers) > 0 && l.timers[0].at <= now; n++ {
		l.shard.Work.Add(queueWakeSteps)
		heap.Pop(&l.timers).(*Timer).fire(now)
	}
	if len(l.timers) == 0 {
		return false
	}
	l.net.WakeAt(l.timers[0].at)
	return l.timers[0].at <= now
}

// timers is a heap.Interface with the earliest first.
type timers []*Timer

func (h timers) Len() int           { return len(h) }
func (h timers) Less(i, j int) bool { return h[i].at < h[j].at }

func (h timers) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].slot, h[j].slot = i+1, j+1
}

func (h *timers) Push(x any) {
	t := x.(*Timer)
	*h = append(*h, t)
	t.slot = len(*h)
}

func (h *timers) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	*h, t.slot = slices.Delete(*h, last, last+1), 0
	return t
}
