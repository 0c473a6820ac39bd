package netpoll

import (
	"math/bits"

	"ayder/internal/invariant"
)

const (
	poolBitsMin = 12 // 4 KiB: several answers of a small request
	poolBitsMax = 20 // 1 MiB: larger ones are rare and left to the collector
)

// bufPool holds one loop's buffers for output and for partial input.
//
// Free buffers are kept in one stack per power of two, so the next connection gets the most recently used memory. A
// connection holds a buffer only while it has data in it. That keeps an idle connection under 1 KiB, and a loop that
// answers N connections per turn needs only about 2 N small buffers.
//
// Buffers are ordinary Go slices. The kernel reads them while a send is in flight, which is safe because the collector
// does not move heap objects and Conn.sending keeps them reachable until the completion. Rejected: off-heap memory,
// because handlers append to these slices, and an append that outgrows one must yield the same kind of slice.
type bufPool struct {
	free [poolBitsMax + 1 - poolBitsMin][][]byte
	// held is the sum of the capacities in free. Invariant: held <= most.
	held, most int
}

// get returns an empty slice with capacity for n bytes.
func (p *bufPool) get(n int) []byte {
	class := classAbove(n)
	if class >= len(p.free) {
		return make([]byte, 0, n)
	}
	stack := p.free[class]
	if len(stack) == 0 {
		return make([]byte, 0, 1<<(class+poolBitsMin))
	}
	b := stack[len(stack)-1]
	stack[len(stack)-1] = nil
	p.free[class] = stack[:len(stack)-1]
	p.held -= cap(b)
	return b
}

// grow returns b with capacity for n more bytes. If that takes another buffer, b is taken back.
func (p *bufPool) grow(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	grown := append(p.get(max(len(b)+n, 2*cap(b))), b...)
	p.put(b)
	return grown
}

// put takes b back; nobody may use it any more. Sizes that the pool does not keep are left to the collector.
func (p *bufPool) put(b []byte) {
	invariant.Spoil(b)
	n := cap(b)
	if n < 1<<poolBitsMin || n >= 2<<poolBitsMax || p.held+n > p.most {
		return
	}
	class := bits.Len(uint(n)) - 1 - poolBitsMin
	p.free[class] = append(p.free[class], b[:0])
	p.held += n
}

// classAbove is the smallest class whose buffers hold n bytes.
func classAbove(n int) int {
	if n <= 1<<poolBitsMin {
		return 0
	}
	return bits.Len(uint(n-1)) - poolBitsMin
}
