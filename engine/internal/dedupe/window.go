// Package dedupe remembers the recent idempotency keys of partitions, in limited memory and without pauses.
package dedupe

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sort"
)

const expirePerPut = 4 // expired keys that are dropped for each key that is added

// Hash is the first 128 bits of a key's SHA-256.
//
// A collision would make the engine answer "duplicate" to a message that it never stored, so a fast hash that can be
// attacked, or that collides at this scale, will not do. With this one, a million keys collide by chance once in 10^26
// windows, and nobody can construct a collision. Storing the keys themselves would cost more memory and comparison
// time.
type Hash [2]uint64

// Sum returns the hash of a key.
func Sum(key []byte) Hash {
	sum := sha256.Sum256(key)
	return Hash{binary.LittleEndian.Uint64(sum[:]), binary.LittleEndian.Uint64(sum[8:])}
}

// Entry is one remembered key. It contains no pointer.
type Entry struct {
	Hash   Hash
	First  uint64 // offset of the first record
	TimeMs uint64 // of the frame
	Count  uint32 // records
}

// Expired reports whether an entry of the given time is out of the window at now.
func Expired(timeMs, now, windowMs uint64) bool { return now > timeMs && now-timeMs >= windowMs }

// Window holds the recent idempotency keys of one partition.
//
// A million keys take 57 MB: 51 to 62 bytes each, or 72 during a resize. They are stored in two pointer-free
// structures, which the collector never scans:
//
//	chunks of entries, 40 bytes each, in the order of their application: a deque
//	┌───────────────┐ ┌───────────────┐ ┌───────┐
//	│ oldest …      │ │               │ │ … new │     entry: hash 16 | first 8 | time 8 | count 4
//	└───────────────┘ └───────────────┘ └───────┘
//	 ↑ head                                     ↑ tail
//	table of slots, 8 bytes each, open addressing: where in the deque a hash is (table.go)
//
// Both grow and shrink in steps, so no produce waits for megabytes to be copied: the deque by a chunk, and the table
// migrates its slots a few at a time.
//
// A key is forgotten when it is older than the window, by the current frame's time, or is no longer among the newest
// that Put is told to keep. Expired entries are removed lazily over later frames. Every reader compares times, so the
// lag is invisible, and what a checkpoint holds depends only on the log, unless a Budget drops keys.
type Window struct {
	keys  keyDeque
	table table
}

// Lookup returns the entry of a key that has not expired at now, nil if there is none. It is valid
// until the window changes.
func (w *Window) Lookup(h Hash, now, windowMs uint64) *Entry {
	seq, ok := w.table.find(h, &w.keys)
	if !ok {
		return nil
	}
	k := w.keys.at(seq)
	if Expired(k.TimeMs, now, windowMs) {
		return nil
	}
	return k
}

// Put adds a key, in place of an older entry of the same key, and takes out some that are too many or too old.
func (w *Window) Put(k Entry, windowMs uint64, most int) {
	if n := w.keys.len(); n > 0 {
		k.TimeMs = max(k.TimeMs, w.keys.at(w.keys.tail-1).TimeMs) // Invariant: times never fall along the deque
	}
	for w.keys.len() >= most {
		w.drop()
	}
	w.Expire(k.TimeMs, windowMs, expirePerPut)
	seq := w.keys.push(k)
	w.table.put(k.Hash, seq, &w.keys)
}

// Expire drops up to n entries that have expired at now and returns how many did.
func (w *Window) Expire(now, windowMs uint64, n int) int {
	for i := range n {
		if w.keys.len() == 0 || !Expired(w.oldestMs(), now, windowMs) {
			return i
		}
		w.drop()
	}
	return n
}

func (w *Window) drop() {
	w.table.remove(w.keys.at(w.keys.head).Hash, w.keys.head)
	w.keys.pop()
}

// oldestMs is the time of the oldest entry, which must exist.
func (w *Window) oldestMs() uint64 { return w.keys.at(w.keys.head).TimeMs }

// Len returns the number of entries, including expired ones that were not dropped yet.
func (w *Window) Len() int { return w.keys.len() }

// Reserve prepares an empty window for n keys.
func (w *Window) Reserve(n int) { w.table.reserve(n) }

// Prefetch speeds up putting these keys next.
func (w *Window) Prefetch(keys []Entry) { w.table.prefetch(keys) }

// Snapshot is the entries of a window at one moment. Any goroutine may read it. The zero value is empty.
type Snapshot struct{ keys keyDeque }

// Snapshot copies only the list of chunks, since entries never change.
func (w *Window) Snapshot() Snapshot {
	q := &w.keys
	q.shared = q.tail
	return Snapshot{keyDeque{head: q.head, tail: q.tail, chunks: slices.Clone(q.chunks), doublings: q.doublings}}
}

// Unexpired returns s without the entries that have expired at now.
func (s Snapshot) Unexpired(now, windowMs uint64) Snapshot {
	s.keys.head += uint64(sort.Search(s.Len(), func(i int) bool {
		return !Expired(s.keys.at(s.keys.head+uint64(i)).TimeMs, now, windowMs)
	}))
	return s
}

// Len returns the number of entries.
func (s Snapshot) Len() int { return s.keys.len() }

// All yields the entries, oldest first.
func (s Snapshot) All(yield func(*Entry) bool) {
	for seq := s.keys.head; seq < s.keys.tail && yield(s.keys.at(seq)); seq++ {
		continue
	}
}
