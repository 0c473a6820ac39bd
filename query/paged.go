package query

import "unsafe"

// none is the index of nothing.
const none int32 = -1

const pageItems = 1024

// paged is a slice that grows by a page at a time, so that a gigabyte of it is never copied or held twice. Only the
// first page starts small and doubles, so a pointer from at is valid until the next push.
type paged[T any] struct {
	pages    [][]T
	len, cap int32
}

func (p *paged[T]) at(i int32) *T { return &p.pages[uint32(i)/pageItems][uint32(i)%pageItems] }

// push appends v, and returns its index.
func (p *paged[T]) push(v T) int32 {
	if p.len == p.cap {
		p.grow()
	}
	*p.at(p.len) = v
	p.len++
	return p.len - 1
}

func (p *paged[T]) grow() {
	if p.cap >= pageItems {
		p.pages = append(p.pages, make([]T, pageItems))
		p.cap += pageItems
		return
	}
	p.cap = max(2, 2*p.cap)
	first := make([]T, p.cap)
	if p.len > 0 {
		copy(first, p.pages[0])
	}
	p.pages = append(p.pages[:0], first)
}

// pop removes the last item, and keeps its memory.
func (p *paged[T]) pop() T {
	p.len--
	return *p.at(p.len)
}

// footprint is the memory of a structure, in bytes.
type footprint struct {
	held int // on the heap
	used int // of that, by what has not been removed
}

func (f footprint) plus(g footprint) footprint { return footprint{f.held + g.held, f.used + g.used} }

// isSparse reports whether a copy is worth making: it frees more than it takes.
func (f footprint) isSparse() bool { return f.held > 2*f.used+sparseBytesKept }

// footprint takes how many of the items are in use.
func (p *paged[T]) footprint(used int32) footprint {
	size := int(unsafe.Sizeof(*new(T)))
	return footprint{int(p.cap) * size, int(used) * size}
}
