package invariant

import "sync"

// CriticalLock is a sync.RWMutex that a commit, a follower's append or a tailing read may have to wait for, directly or
// through another goroutine. Its holder must not be throttled. The goroutine that locks it must unlock it.
type CriticalLock struct{ mu sync.RWMutex }

// Lock takes it alone.
func (l *CriticalLock) Lock() {
	l.mu.Lock()
	countHeld(1)
}

// Unlock follows Lock.
func (l *CriticalLock) Unlock() {
	countHeld(-1)
	l.mu.Unlock()
}

// RLock takes it together with other readers.
func (l *CriticalLock) RLock() {
	l.mu.RLock()
	countHeld(1)
}

// RUnlock follows RLock.
func (l *CriticalLock) RUnlock() {
	countHeld(-1)
	l.mu.RUnlock()
}

// HoldsCriticalLock reports whether the calling goroutine holds any. Without the tag it reports false.
func HoldsCriticalLock() bool { return countHeld(0) > 0 }

var held = struct {
	sync.Mutex
	byGoroutine map[int64]int
}{byGoroutine: map[int64]int{}}

// countHeld changes the number of locks that the calling goroutine holds, and returns it.
func countHeld(change int) int {
	if !Enabled {
		return 0
	}
	held.Lock()
	defer held.Unlock()
	id := goroutineID()
	n := held.byGoroutine[id] + change
	held.byGoroutine[id] = n
	if n == 0 {
		delete(held.byGoroutine, id)
	}
	return n
}
