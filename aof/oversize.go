package aof

import (
	"slices"

	"ayder/aof/internal/disk"
)

// oversized is the size of the segment that the Thread waits for, 0 if a usual spare will do or it is there.
// Under Log.mu.
//
// A follower may be sent a frame that is larger than its segments, by a leader with other settings. The allocator then
// makes one segment that is large enough.
func (a *allocator) oversized() int64 {
	l := a.l
	size := BlockBytes + disk.BlockUp(l.awaited)
	if size <= l.o.SegmentBytes || len(l.ready) > 0 && size <= l.ready[0].Size {
		return 0
	}
	return size
}

// nextSpareBytes is the size of the spare to make. If an oversized one is to follow an empty active segment, which
// cannot be sealed, that is removed.
func (a *allocator) nextSpareBytes() (int64, error) {
	l := a.l
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.mu.Lock()
	size, s := a.oversized(), l.active
	var gone []*segment
	if size > 0 && s != nil && s.Last == 0 {
		gone = append(gone, s)
		l.segs, l.active, l.pos = slices.Clone(l.segs[:len(l.segs)-1]), nil, 0
		a.unnamed = slices.DeleteFunc(a.unnamed, func(u *segment) bool { return u == s })
		l.countRoom()
	}
	l.mu.Unlock()
	return max(size, l.o.SegmentBytes), a.removeSpares(gone)
}
