package aof

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/aof/internal/disk"
	"ayder/internal/uring"
)

// An image is a byte-for-byte copy of a segment in page-aligned memory outside the Go heap. Frames are copied into it
// once; it serves both the durable write and all reads of recent messages.
//
// Readers on other threads may still hold an image when the log drops it, so images are reference-counted: one for the
// log and one per active reader. The last release returns the memory to the pool, which the allocator empties
// (unmapping 64 MiB takes milliseconds, too long for a loop). Memory is reused without clearing: Append zeroes the rest
// of the last block after each frame, so stale bytes are never written or read. The image object itself is never
// reused, so a late reader finds a count of zero rather than another segment's data.

type image struct {
	mem  []byte
	refs atomic.Int32
	pool *imagePool

	reused     bool  // mem has been another image's
	prefaulted int64 // mem has its pages up to here; under Log.mu
}

// reuse exchanges the new mapping of a spare's image for memory from the pool, if there is some, and returns it.
func (m *image) reuse() (untouched []byte) {
	if m.reused {
		return nil
	}
	if b := m.pool.take(int64(len(m.mem))); b != nil {
		untouched = m.mem
		m.mem = b
		m.reused = true
	}
	return untouched
}

// acquire takes a reference; false means that the log has given the image up.
func (m *image) acquire() bool {
	for {
		n := m.refs.Load()
		if n == 0 {
			return false
		}
		if m.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// release gives a reference back.
func (m *image) release() {
	switch n := m.refs.Add(-1); {
	case n == 0:
		m.pool.put(m.mem)
	case n < 0:
		panic("bug: image released more often than acquired")
	}
}

// imagePool keeps the memory of images that nobody uses.
type imagePool struct {
	mapped atomic.Int64 // bytes, in use or not

	mu   sync.Mutex
	free [][]byte
}

// fresh returns an image of size bytes with one reference. It takes no memory until it is used.
func (p *imagePool) fresh(size int64) (*image, error) {
	b, err := uring.Anon(int(size))
	if err != nil {
		return nil, fmt.Errorf("aof: memory for a segment: %w", err)
	}
	p.mapped.Add(size)
	m := &image{pool: p, mem: b}
	m.refs.Store(1)
	return m, nil
}

func (p *imagePool) take(size int64) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, b := range p.free {
		if int64(len(b)) == size {
			p.free = append(p.free[:i], p.free[i+1:]...)
			return b
		}
	}
	return nil
}

func (p *imagePool) put(b []byte) {
	p.mu.Lock()
	p.free = append(p.free, b)
	p.mu.Unlock()
}

// trim unmaps what is unused beyond keep images.
func (p *imagePool) trim(keep int) {
	p.mu.Lock()
	var drop [][]byte
	if len(p.free) > keep {
		drop = append(drop, p.free[keep:]...)
		p.free = p.free[:keep]
	}
	p.mu.Unlock()
	for _, b := range drop {
		p.unmap(b)
	}
}

// unmap frees the pages in steps first. While the kernel is at that, no thread of the process can map memory.
func (p *imagePool) unmap(b []byte) {
	for part := range slices.Chunk(b, unmapStepBytes) {
		disk.FreePages(part)
	}
	p.mapped.Add(-int64(len(b)))
	disk.MustFree(b)
}
