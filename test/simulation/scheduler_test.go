//go:build sim

package simulation

import (
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"
)

// The moments of collections differ between two runs of a seed, so a collection must change nothing in a run.
func TestACollectionLeavesTheOrderOfGoroutinesAlone(t *testing.T) {
	const period = 61 // the scheduler looks at its global queue once in so many turns
	first := wakeMany()
	runtime.GC() // this sleeps as well
	for range period - 1 {
		wakeMany()
		time.Sleep(1)
	}
	if again := wakeMany(); !slices.Equal(first, again) {
		t.Errorf("the order was\n%v\nand is now\n%v", first, again)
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
	time.Sleep(1)
	close(wake)
	all.Wait()
	return order
}
