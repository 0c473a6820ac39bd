package raftlog

import "sync/atomic"

// unreadableEntries are the last entries that the transport could not read. GetLog tries those for itself, so that raft
// learns why, and offers files where they are gone. Any goroutine may use it: a lost update costs one more try.
type unreadableEntries struct {
	indexes [unreadableMax]atomic.Uint64 // 0 where empty
	added   atomic.Uint64
}

func (u *unreadableEntries) has(index uint64) bool {
	for i := range min(u.added.Load(), unreadableMax) {
		if u.indexes[i].Load() == index {
			return true
		}
	}
	return false
}

func (u *unreadableEntries) add(index uint64) {
	if !u.has(index) {
		u.indexes[(u.added.Add(1)-1)%unreadableMax].Store(index)
	}
}

func (u *unreadableEntries) remove(index uint64) {
	for i := range min(u.added.Load(), unreadableMax) {
		u.indexes[i].CompareAndSwap(index, 0)
	}
}
