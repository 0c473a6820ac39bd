//go:build sim

package simulation

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The scheduler looks at its global queue first once in so many turns.
const globalQueueTurns = 61

// The moments of collections differ between two runs of a seed, so a collection must change nothing in a run.
func TestACollectionLeavesTheOrderOfGoroutinesAlone(t *testing.T) {
	first := wakeMany()
	runtime.GC() // this sleeps as well
	for range globalQueueTurns - 1 {
		wakeMany()
		time.Sleep(time.Nanosecond)
	}
	if again := wakeMany(); !slices.Equal(first, again) {
		t.Errorf("the order was\n%v\nand is now\n%v", first, again)
	}
}

func TestACollectionLeavesNoCleanupQueued(t *testing.T) {
	for turn := range globalQueueTurns {
		ran := new(atomic.Bool)
		runtime.AddCleanup(new(*int), func(ran *atomic.Bool) { ran.Store(true) }, ran)
		runtime.GC()
		if !ran.Load() {
			t.Errorf("turn %d: the cleanup has not run", turn)
		}
		runtime.Gosched() // one more turn
	}
}

// wakeMany returns the order in which goroutines run that wake at once. They are too many for the local queue.
func wakeMany() (order []int) {
	var all sync.WaitGroup
	wake := make(chan struct{})
	for i := range 600 {
		all.Go(func() {
			<-wake
			order = append(order, i)
		})
	}
	time.Sleep(time.Nanosecond)
	close(wake)
	all.Wait()
	return order
}
