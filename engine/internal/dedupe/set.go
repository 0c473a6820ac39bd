package dedupe

import (
	"math"
	"sync"
	"sync/atomic"
)

// noKeys is the time of the oldest key of an empty set.
const noKeys = math.MaxUint64

// Set is the windows of one shard. Only that shard's loop adds keys, but any loop may drop some, so every method locks.
type Set struct {
	budget *Budget

	// These repeat the first ranks of byAge and bySize, and are written under mu. Other loops read them only to choose
	// a set, so they need not be of one moment.
	oldestMs, largestKeys, largestOldestMs atomic.Uint64

	mu      sync.Mutex
	byAge   ranking // the windows that have keys, by their oldest key alone
	bySize  ranking // the same windows, by their whole rank
	keys    int
	counted int64   // bytes that the budget knows of
	spare   *member // an emptied window, kept for the next one
}

func newSet(b *Budget) *Set {
	s := &Set{budget: b, bySize: ranking{which: 1}}
	s.publish()
	return s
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
	at     [2]int  // in the two rankings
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
		m.owner = owner
		s.byAge.add(m)
		s.bySize.add(m)
	}
	m.Prefetch(keys)
	for _, k := range keys {
		if m.Len() >= b.limits.WindowKeys {
			b.noteDrop(&b.byWindowKeys, m.oldestMs(), k.TimeMs)
		}
		m.Put(k, b.limits.WindowMs, b.limits.WindowKeys)
	}
	s.keys += m.Len() - before
	s.updateRanks(m)
	s.publish()
}

func (s *Set) updateRanks(m *member) {
	oldestMs := m.oldestMs()
	s.byAge.update(m, rank{oldestMs: oldestMs})
	s.bySize.update(m, rank{m.Len(), oldestMs})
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
	for ; n > 0 && Expired(s.byAge.first().oldestMs, nowMs, windowMs); n-- {
		s.dropOldest(s.byAge.first().m)
	}
	s.publish()
}

// nextToDrop returns the window that the budget takes a key from first. An expired key goes before any other.
func (s *Set) nextToDrop(nowMs uint64) ranked {
	oldest := s.byAge.first()
	if Expired(oldest.oldestMs, nowMs, s.budget.limits.WindowMs) {
		return ranked{expiredRank, oldest.m}
	}
	return s.bySize.first()
}

// publishedRank is the rank of nextToDrop, without the lock.
func (s *Set) publishedRank(nowMs uint64) rank {
	if Expired(s.oldestMs.Load(), nowMs, s.budget.limits.WindowMs) {
		return expiredRank
	}
	return rank{int(s.largestKeys.Load()), s.largestOldestMs.Load()}
}

// trim drops up to n keys while the budget is exceeded, and no other set comes first. It returns how many.
func (s *Set) trim(nowMs uint64, others rank, n int) (dropped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.budget
	for target := s.bytes() - b.excess(); dropped < n && s.bytes() > target; dropped++ {
		next := s.nextToDrop(nowMs)
		if next.m == nil || others.before(next.rank) {
			break
		}
		b.noteDrop(&b.byBytes, next.m.oldestMs(), nowMs)
		s.dropOldest(next.m)
	}
	s.publish()
	return dropped
}

func (s *Set) dropOldest(m *member) {
	m.drop()
	s.keys--
	if m.Len() > 0 {
		s.updateRanks(m)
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
	s.byAge.remove(m)
	s.bySize.remove(m)
	s.keys -= m.Len()
	m.handle, m.owner = nil, nil
}

// DropDeleted drops the windows whose owners were deleted. Their handles keep them, since a checkpoint of an earlier
// moment may still need their keys.
func (s *Set) DropDeleted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var deleted []*member
	for _, r := range s.byAge.heap {
		if r.m.owner != nil && r.m.owner.DeletedAt() != 0 {
			deleted = append(deleted, r.m)
		}
	}
	for _, m := range deleted {
		s.remove(m)
	}
	s.publish()
}

// noteWindowsOf takes the windows with at least so many keys to have lost older ones to a limit.
func (s *Set) noteWindowsOf(keys int, by *newestKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.bySize.heap {
		if r.keys >= keys {
			by.note(r.oldestMs)
		}
	}
}

func (s *Set) bytes() int64 { return int64(s.keys)*KeyBytes + int64(len(s.byAge.heap))*WindowBytes }

// publish tells the other loops what has changed. Writing what has not would cost each of them a cache miss.
func (s *Set) publish() {
	if more := s.bytes() - s.counted; more != 0 {
		s.counted += more
		s.budget.bytes.Add(more)
	}
	largest := s.bySize.first()
	storeIfChanged(&s.oldestMs, s.byAge.first().oldestMs)
	storeIfChanged(&s.largestKeys, uint64(largest.keys))
	storeIfChanged(&s.largestOldestMs, largest.oldestMs)
}

func storeIfChanged(to *atomic.Uint64, value uint64) {
	if to.Load() != value {
		to.Store(value)
	}
}
