package main

import (
	"runtime"
	"sync"
	"testing"
)

func TestHeapPercent(t *testing.T) {
	for live, want := range map[uint64]int{
		0: 400, 1 << 20: 400, 64 << 20: 400, 256 << 20: 100, 512 << 20: 50, 64 << 30: heapPercentMin,
	} {
		if got := (&heap{spare: heapSpareBytes, percent: 400}).percentFor(live); got != want {
			t.Errorf("%d bytes live: %d percent, want %d", live, got, want)
		}
	}
	if (&heap{spare: heapSpareBytes, percent: 10}).percentFor(64<<30) != 10 {
		t.Error("more than was set")
	}
}

func TestASmallHeapGetsItsRoom(t *testing.T) {
	h := &heap{spare: heapSpareBytes, room: 128 << 20, percent: 400}
	for live, want := range map[uint64]int{0: 3200, 16 << 20: 800, 64 << 20: 400, 512 << 20: 50} {
		if got := h.percentFor(live); got != want {
			t.Errorf("%d bytes live: %d percent, want %d", live, got, want)
		}
	}
}

func TestStacksCountAsHeld(t *testing.T) {
	const goroutines, stackBytesLeast = 8000, 2 << 10
	var ended sync.WaitGroup
	defer ended.Wait()
	end := make(chan struct{})
	defer close(end)
	for range goroutines {
		ended.Go(func() { <-end })
	}
	runtime.GC()
	if live, held := measureHeap(); held < live+goroutines*stackBytesLeast {
		t.Errorf("%d bytes are held, and %d live", held, live)
	}
}
