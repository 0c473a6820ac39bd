package aof

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"ayder/aof/internal/disk"
)

// unsyncedZeros lets all of a spare's zeros share one sync. Each sync commits the file system's journal, and commits
// that update their file's time wait for that.
//
// A commit to blocks with unsynced zeros would not be durable (see disk.WriteThrough), so no commit to that segment
// begins before the sync. If a roll takes the spare first, the worker syncs at once, because the zeroer may be resting.
type unsyncedZeros struct {
	worker
	l *Log

	// mu is held while file is used, and to change writeQueue.unsynced. Taken after Log.maintenance, before Log.mu.
	mu   sync.Mutex
	file File // of writeQueue.unsynced; nil if there is none
}

// write writes zeros, which are synced at once unless s is a spare. Under Log.maintenance.
func (u *unsyncedZeros) write(s *segment, zeros []byte, from int64) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	l := u.l
	l.mu.Lock()
	spare := slices.Contains(l.ready, s)
	l.mu.Unlock()
	if !spare || l.queue.unsynced != s {
		u.syncLocked()
	}
	if spare && u.file == nil {
		u.open(s)
	}
	return disk.WriteBlocks(cmp.Or(u.file, s.file), zeros, from)
}

// open leaves file nil if it cannot be opened, or a roll has just taken the spare.
func (u *unsyncedZeros) open(s *segment) {
	f := disk.WithoutSync(s.file, s.Path())
	if f == nil {
		return
	}
	l := u.l
	l.mu.Lock()
	if slices.Contains(l.ready, s) {
		u.file, l.queue.unsynced = f, s
	}
	l.mu.Unlock()
	if u.file == nil {
		_ = f.Close() // it was not written
	}
}

// noteRoll is called when a spare has become the active segment. Under Log.mu.
func (u *unsyncedZeros) noteRoll(s *segment) {
	if u.l.queue.unsynced == s {
		u.kick()
	}
}

func (u *unsyncedZeros) step() time.Duration {
	u.sync()
	return 0
}

// sync makes the zeros durable, or stops the log.
func (u *unsyncedZeros) sync() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.syncLocked()
}

func (u *unsyncedZeros) syncLocked() {
	if u.file == nil {
		return
	}
	if err := u.file.Sync(); err != nil {
		u.l.fail("sync the zeros of "+u.l.queue.unsynced.Path(), err)
	}
	u.close()
}

// forget is for a segment that is about to be removed, whose space the open file would keep.
func (u *unsyncedZeros) forget(s *segment) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.l.queue.unsynced == s {
		u.close()
	}
}

func (u *unsyncedZeros) close() {
	_ = u.file.Close() // direct writes have reported their errors
	u.file = nil
	u.l.unblockCommit(&u.l.queue.unsynced)
}
