package server

import (
	"sync"

	"ayder/internal/budget"
	"ayder/internal/uring"
)

// Rocket topics are stored in blocks outside the Go heap, so that gigabytes of messages do not make the collector allow
// as much garbage. A few free blocks are kept for reuse. The rest are unmapped by a goroutine, because a loop that
// drops a topic may free a thousand of them, and unmapping takes tens of microseconds each.

const (
	blockBytesMin   = 64 << 10 // a smaller block is ordinary memory
	blocksKeptBytes = 32 << 20 // not in use, for use again
)

// blockPool implements engine.Memory.
type blockPool struct {
	memory    budget.Budget
	mu        sync.Mutex
	free      map[int][][]byte // by size
	kept      int              // bytes in free
	toUnmap   [][]byte
	unmapping bool
}

// Get implements engine.Memory. If mapping fails it falls back to the heap, where the heap's limit applies.
func (b *blockPool) Get(size int) []byte {
	if size < blockBytesMin {
		return make([]byte, size)
	}
	if block := b.take(size); block != nil {
		return block
	}
	if block, err := uring.Anon(size); err == nil {
		return block
	}
	return make([]byte, size)
}

func (b *blockPool) take(size int) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	of := b.free[size]
	if len(of) == 0 {
		return nil
	}
	block := of[len(of)-1]
	b.free[size] = of[:len(of)-1]
	b.kept -= size
	return block
}

// Put is engine.Memory's.
func (b *blockPool) Put(block []byte) {
	if len(block) < blockBytesMin {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.kept+len(block) <= b.memory.Share(blocksKeptBytes) {
		if b.free == nil {
			b.free = make(map[int][][]byte)
		}
		b.free[len(block)] = append(b.free[len(block)], block)
		b.kept += len(block)
		return
	}
	b.toUnmap = append(b.toUnmap, block)
	if !b.unmapping {
		b.unmapping = true
		go b.unmapSurplus()
	}
}

// unmapSurplus unmaps what is too much, until there is none.
func (b *blockPool) unmapSurplus() {
	for {
		b.mu.Lock()
		toUnmap := b.toUnmap
		b.toUnmap, b.unmapping = nil, len(toUnmap) > 0
		b.mu.Unlock()
		if len(toUnmap) == 0 {
			return
		}
		for _, block := range toUnmap {
			_ = uring.FreeAnon(block) // an error says that it came from the heap: then the collector takes it
		}
	}
}
