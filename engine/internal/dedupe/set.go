package dedupe

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// noKeys is the time of the oldest key of an empty set.
const noKeys = math.MaxUint64

// Set is the windows of one shard, ordered by their oldest keys. Only that shard's loop adds keys, but any loop may
// drop some, so every method locks.
type Set struct {
	budget   *Budget
	oldestMs atomic.Uint64 // of heap[0], or noKeys; written under mu

	mu      sync.Mutex
	heap    []ranked // a binary heap of the windows that have keys, the one with the oldest first
	keys    int
	counted int64   // bytes that the budget knows of
	spare   *member // an emptied window, kept for the next one
}

// Handle is where a window is while it has keys. It must not be copied, and is used with one Set only.
type Handle struct{ m *member }

// Owner is what a window's keys are about.
type Owner interface {
	// DeletedAt is not 0 once the keys are of no more use. It is called under the set's lock.
	DeletedAt() uint64
}

// member is a window in a set.
type member struct {
	Window
	handle *Handle // nil once it has left the set
	owner  Owner   // may be nil
	at     int     // in the heap
}

// ranked repeats the time of the window's oldest key, so that a comparison follows no pointer.
type ranked struct {
	oldestMs uint64
	m        *member
}

// Lookup returns the entry of a key that has not expired at now.
func (s *Set) Lookup(in *Handle, h Hash, nowMs uint64) (Entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if in.m != nil {
		if k := in.m.Lookup(h, nowMs, s.budget.limits.WindowMs); k != nil {
			return *k, true
		}
	}
	return Entry{}, false
}

// Put adds at least one key to a window, and drops those of the whole budget that are then too many.
func (s *Set) Put(to *Handle, owner Owner, keys []Entry) {
	s.put(to, owner, keys)
	s.budget.Trim(keys[len(keys)-1].TimeMs, dropsPerPut*len(keys))
}

func (s *Set) put(to *Handle, owner Owner, keys []Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, m := s.budget, s.open(to)
	before := m.Len()
	if before == 0 {
		m.owner, m.at = owner, len(s.heap)
		s.heap = append(s.heap, ranked{m: m})
	}
	m.Prefetch(keys)
	for _, k := range keys {
		if m.Len() >= b.limits.WindowKeys {
			b.noteDrop(&b.byWindowKeys, m.oldestMs(), k.TimeMs)
		}
		m.Put(k, b.limits.WindowMs, b.limits.WindowKeys)
	}
	s.keys += m.Len() - before
	if before == 0 || m.oldestMs() != s.heap[m.at].oldestMs {
		s.place(m.at, ranked{m.oldestMs(), m})
	}
	s.publish()
}

// open returns the handle's window, made if need be.
func (s *Set) open(h *Handle) *member {
	if h.m == nil || h.m.handle == nil {
		if s.spare == nil {
			s.spare = &member{}
		}
		h.m, s.spare = s.spare, nil
		h.m.handle = h
	}
	return h.m
}

// Reserve prepares a window without keys for n that are put next, if the budget has room for them.
func (s *Set) Reserve(h *Handle, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n = min(n, s.budget.limits.WindowKeys); int64(n)*KeyBytes+WindowBytes <= -s.budget.excess() {
		s.open(h).Reserve(n)
	}
}

// Snapshot returns a window's entries.
func (s *Set) Snapshot(of *Handle) Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	if of.m == nil {
		return Snapshot{}
	}
	return of.m.Snapshot()
}

// Empty reports whether a window has no entries, not even expired ones.
func (s *Set) Empty(h *Handle) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return h.m == nil
}

// Keys returns the number of entries in all windows.
func (s *Set) Keys() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys
}

// Expire drops up to n keys that have expired at now.
func (s *Set) Expire(nowMs uint64, n int) {
	windowMs := s.budget.limits.WindowMs
	if !Expired(s.oldestMs.Load(), nowMs, windowMs) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; n > 0 && len(s.heap) > 0 && Expired(s.heap[0].oldestMs, nowMs, windowMs); n-- {
		s.dropOldest()
	}
	s.publish()
}

// trim drops up to n keys that are no newer than untilMs, while the budget is exceeded. It returns how many.
func (s *Set) trim(nowMs, untilMs uint64, n int) (dropped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.budget
	target := s.bytes() - b.excess()
	for ; dropped < n && s.bytes() > target && len(s.heap) > 0 && s.heap[0].oldestMs <= untilMs; dropped++ {
		b.noteDrop(&b.byBytes, s.heap[0].oldestMs, nowMs)
		s.dropOldest()
	}
	s.publish()
	return dropped
}

func (s *Set) dropOldest() {
	m := s.heap[0].m
	m.drop()
	s.keys--
	if m.Len() > 0 {
		if m.oldestMs() != s.heap[0].oldestMs {
			s.place(0, ranked{m.oldestMs(), m})
		}
		return
	}
	m.handle.m = nil
	s.remove(m)
	if len(m.table.slots) == slotsMin {
		s.spare = m
	}
}

// remove takes a window out of the set.
func (s *Set) remove(m *member) {
	end := len(s.heap) - 1
	last := s.heap[end]
	s.heap = slices.Delete(s.heap, end, end+1)
	if last.m != m {
		s.place(m.at, last)
	}
	s.keys -= m.Len()
	m.handle, m.owner = nil, nil
}

// DropDeleted drops the windows whose owners were deleted. Their handles keep them, since a checkpoint of an earlier
// moment may still need their keys.
func (s *Set) DropDeleted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var deleted []*member
	for _, r := range s.heap {
		if r.m.owner != nil && r.m.owner.DeletedAt() != 0 {
			deleted = append(deleted, r.m)
		}
	}
	for _, m := range deleted {
		s.remove(m)
	}
	s.publish()
}

func (s *Set) noteFullWindows() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.heap {
		if r.m.Len() >= s.budget.limits.WindowKeys {
			s.budget.byWindowKeys.note(r.oldestMs)
		}
	}
}

func (s *Set) bytes() int64 { return int64(s.keys)*KeyBytes + int64(len(s.heap))*WindowBytes }

// publish tells the other loops what has changed. Writing what has not would cost each of them a cache miss.
func (s *Set) publish() {
	if more := s.bytes() - s.counted; more != 0 {
		s.counted += more
		s.budget.bytes.Add(more)
	}
	oldestMs := uint64(noKeys)
	if len(s.heap) > 0 {
		oldestMs = s.heap[0].oldestMs
	}
	if s.oldestMs.Load() != oldestMs {
		s.oldestMs.Store(oldestMs)
	}
}

// place puts r into the heap, whose position i is free.
func (s *Set) place(i int, r ranked) {
	for ; i > 0 && s.heap[(i-1)/2].oldestMs > r.oldestMs; i = (i - 1) / 2 {
		s.setAt(i, s.heap[(i-1)/2])
	}
	for child := 2*i + 1; child < len(s.heap); child = 2*i + 1 {
		if child+1 < len(s.heap) && s.heap[child+1].oldestMs < s.heap[child].oldestMs {
			child++
		}
		if s.heap[child].oldestMs >= r.oldestMs {
			break
		}
		s.setAt(i, s.heap[child])
		i = child
	}
	s.setAt(i, r)
}

func (s *Set) setAt(i int, r ranked) { s.heap[i], r.m.at = r, i }
