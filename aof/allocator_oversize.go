package aof

import (
	"slices"

	"ayder/aof/internal/disk"
)

// oversizedBytes returns the size of the segment that the Thread is waiting for, or 0 if a normal spare is enough or
// the segment is ready. The caller holds Log.mu.
//
// A leader with different settings may send a follower a frame that is larger than the follower's segments. The
// allocator then creates one segment that is large enough.
func (a *allocator) oversizedBytes() int64 {
	l := a.l
	size := BlockBytes + disk.BlockUp(l.space.awaitedBytes)
	if size <= l.o.SegmentBytes || (len(l.ready) > 0 && size <= l.ready[0].Size) {
		return 0
	}
	return size
}

// nextSpareBytes is the size of the spare to make. If an oversized one is to follow an empty active segment, which
// cannot be sealed, that is removed.
func (a *allocator) nextSpareBytes() (int64, error) {
	l := a.l
	l.mu.Lock()
	ordinary := a.oversizedBytes() == 0
	l.mu.Unlock()
	if ordinary {
		return l.o.SegmentBytes, nil
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.mu.Lock()
	size, s := a.oversizedBytes(), l.active
	var gone []*segment
	if size > 0 && s != nil && s.Last == 0 {
		gone = append(gone, s)
		l.segs = slices.Clone(l.segs[:len(l.segs)-1])
		l.active = nil
		l.pos = 0
		l.indexer.unnamed = slices.DeleteFunc(l.indexer.unnamed, func(u *segment) bool { return u == s })
		l.space.recount()
	}
	l.mu.Unlock()
	return max(size, l.o.SegmentBytes), a.removeSpares(gone)
}
