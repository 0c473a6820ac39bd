package compact

import (
	"iter"
	"slices"
	"sort"

	"ayder/aof"
)

// List is the offsets of a partition that are live, within a window. All outside the window count as live. It takes
// two bytes for each, and is immutable once Scan has returned it.
type List struct {
	From, To uint64 // the window

	chunks []chunk
	low    []uint16 // the last 16 bits of every offset
}

// chunk stands for the offsets that have all other bits in common.
type chunk struct {
	high  uint64
	start int // in low
}

// Bytes is the memory that the list takes.
func (l *List) Bytes() int { return 16*len(l.chunks) + 2*len(l.low) }

// add takes offsets in ascending order. At a limit of bytes it ends the window instead.
func (l *List) add(offset uint64, limit int) {
	if offset < l.From {
		return
	}
	if l.Bytes() >= limit {
		l.To = min(l.To, offset)
	}
	if offset >= l.To {
		return
	}
	if n := len(l.chunks); n == 0 || l.chunks[n-1].high != offset>>16 {
		l.chunks = append(l.chunks, chunk{offset >> 16, len(l.low)})
	}
	l.low = append(l.low, uint16(offset))
}

// with returns a list that also has the offsets of some sorted entries.
func (l *List) with(more []entry, limit int) *List {
	both := &List{From: l.From, To: l.To, low: make([]uint16, 0, min(len(l.low)+len(more), limit/2+1))}
	for offset := range l.from(0) {
		for ; len(more) > 0 && more[0].offset < offset; more = more[1:] {
			both.add(more[0].offset, limit)
		}
		both.add(offset, limit)
	}
	for _, e := range more {
		both.add(e.offset, limit)
	}
	return both
}

func (l *List) endOf(chunk int) int {
	if chunk+1 < len(l.chunks) {
		return l.chunks[chunk+1].start
	}
	return len(l.low)
}

// find returns how many listed offsets are below offset, and the first chunk that may have others.
func (l *List) find(offset uint64) (rank, chunk int) {
	chunk = sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].high >= offset>>16 })
	if chunk == len(l.chunks) {
		return len(l.low), chunk
	}
	c := l.chunks[chunk]
	if c.high == offset>>16 {
		rank, _ = slices.BinarySearch(l.low[c.start:l.endOf(chunk)], uint16(offset))
	}
	return c.start + rank, chunk
}

// from is the listed offsets from first on.
func (l *List) from(first uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for i, chunk := l.find(first); i < len(l.low); i++ {
			if i == l.endOf(chunk) {
				chunk++
			}
			if !yield(l.chunks[chunk].high<<16 | uint64(l.low[i])) {
				return
			}
		}
	}
}

// within is the part of [first, next) that lies in the window. It may be empty.
func (l *List) within(first, next uint64) (from, to uint64) {
	from = min(max(first, l.From), next)
	return from, max(from, min(next, l.To))
}

// Count returns how many offsets in [first, next) are live.
func (l *List) Count(first, next uint64) uint64 {
	from, to := l.within(first, next)
	before, _ := l.find(from)
	upTo, _ := l.find(to)
	return next - first - (to - from) + uint64(upTo-before)
}

// Alive appends those offsets to dst, as ascending, non-adjacent ranges.
func (l *List) Alive(dst []aof.Range, first, next uint64) []aof.Range {
	add := func(first, next uint64) {
		if n := len(dst); n > 0 && dst[n-1].Next == first {
			dst[n-1].Next = next
		} else if first < next {
			dst = append(dst, aof.Range{First: first, Next: next})
		}
	}
	from, to := l.within(first, next)
	add(first, from)
	for offset := range l.from(from) {
		if offset >= to {
			break
		}
		add(offset, offset+1)
	}
	add(to, next)
	return dst
}

// MayBeDead reports whether some of a range of messages may be dead. Holes outside the window leave that open.
func (l *List) MayBeDead(u aof.Usage) bool {
	from, to := l.within(u.First, u.Next)
	return l.Count(from, to) < to-from && l.Count(u.First, u.Next) < u.Messages+min(
		u.Next-u.First-u.Messages, u.Next-u.First-(to-from))
}
