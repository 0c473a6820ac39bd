package engine

import "math"

// Unread is the messages of a partition that count as waiting, although only they themselves say when they are due:
// those that no take has reached, and the deferred ones of blocks that are due. Its range has others between them.
type Unread struct {
	Backlog
	lane   *lane  // of a snapshot
	cursor uint64 // the first that no take has reached
	dateMs uint64 // by which blocks are due
}

// Skip returns the first of the messages from an offset on, or else Next.
func (u *Unread) Skip(offset uint64) uint64 {
	if offset < u.cursor {
		deferred := min(u.firstIn(&u.lane.delayed, offset), u.firstIn(&u.lane.blocked, offset))
		offset = min(deferred, u.cursor)
	}
	for offset >= u.cursor && offset < u.Next && u.lane.passes(offset) {
		offset++
	}
	return min(offset, u.Next)
}

func (u *Unread) firstIn(set *deferredSet, from uint64) uint64 {
	for b := range set.datedBy(u.dateMs, from, u.cursor) {
		return b.lowest()
	}
	return math.MaxUint64
}

// Digest changes whenever other offsets from one to before another are among the messages.
func (u *Unread) Digest(from, to uint64) uint64 {
	h := mix(mix(0, min(max(from, u.cursor), to)), uint64(len(u.lane.passedIn(from, to))))
	for _, set := range [...]*deferredSet{&u.lane.delayed, &u.lane.blocked} {
		for b := range set.datedBy(u.dateMs, from, to) {
			h = mix(mix(h, b.first), b.mask)
		}
	}
	return h
}

func mix(h, n uint64) uint64 {
	h = (h ^ n) * 0xbf58476d1ce4e5b9
	return h ^ h>>31
}
