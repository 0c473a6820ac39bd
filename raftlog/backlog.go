package raftlog

import "sync/atomic"

// backlog measures the entries that are placed in the log and not yet on this disk. They stay in memory until they are,
// and a leader goes on committing without its own disk.
type backlog struct {
	bytesMax int64
	// sums has, by index modulo its length, the bytes of all entries up to that one. Only their differences have a
	// meaning. Raft's goroutine writes them.
	sums [2 * backlogAdmitMax]atomic.Int64
}

func (b *backlog) upTo(index uint64) *atomic.Int64 { return &b.sums[index%uint64(len(b.sums))] }

// add notes an entry, before the log has it.
func (b *backlog) add(index uint64, bytes int) {
	b.upTo(index).Store(b.upTo(index-1).Load() + int64(bytes))
}

// admits reports whether another entry may be proposed to a log that ends at last.
func (b *backlog) admits(durable, last uint64) bool {
	return last-durable < backlogAdmitMax && b.upTo(last).Load()-b.upTo(durable).Load() < b.bytesMax
}
