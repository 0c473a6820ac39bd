package dedupe

import "sync/atomic"

// What counts against a Budget. These are fixed prices and not the sizes of allocations, so that a key which is added
// pushes out about one other, and not thousands when a table doubles. The heap holds about four fifths of their sum,
// and at worst a third more than it.
const (
	KeyBytes    = 80
	WindowBytes = 640
)

// dropsPerPut bounds the keys that are dropped for each key that is added. It is more than a new window takes.
const dropsPerPut = 2 * WindowBytes / KeyBytes

// Limits say which keys are remembered.
type Limits struct {
	WindowMs   uint64 // for how long
	WindowKeys int    // how many in one window
	Bytes      int64  // in all windows together
}

// Budget keeps all windows of a server within one limit, by dropping the oldest keys of the largest. So a window keeps
// at least an equal share, however busy the others are. The loop that adds a key drops what is too much, also in the
// Set of another loop, which may be idle. Any goroutine may use it.
type Budget struct {
	limits Limits
	sets   []*Set

	bytesMax atomic.Int64 // at most limits.Bytes
	bytes    atomic.Int64

	dropped               atomic.Uint64 // keys that had not expired
	byBytes, byWindowKeys newestKey     // that each limit has dropped
	call                  newestKey     // that may be a session's call
}

// newestKey is the time of the newest key of some kind, or 0.
type newestKey struct{ timeMs atomic.Uint64 }

func (d *newestKey) note(timeMs uint64) {
	for old := d.timeMs.Load(); old < timeMs && !d.timeMs.CompareAndSwap(old, timeMs); {
		old = d.timeMs.Load()
	}
}

// reachMs is the age below which the limit has dropped no key, or else the window.
func (d *newestKey) reachMs(nowMs, windowMs uint64) uint64 {
	timeMs := d.timeMs.Load()
	if timeMs == 0 {
		return windowMs
	}
	return min(max(nowMs, timeMs)-timeMs, windowMs)
}

// NewBudget returns a budget with so many empty sets.
func NewBudget(limits Limits, sets int) *Budget {
	b := &Budget{limits: limits}
	b.bytesMax.Store(limits.Bytes)
	for range sets {
		b.sets = append(b.sets, newSet(b))
	}
	return b
}

// Set returns set i.
func (b *Budget) Set(i int) *Set { return b.sets[i] }

// Bytes is what the keys count for.
func (b *Budget) Bytes() int64 { return b.bytes.Load() }

// Lower puts a limit in force, in place of the last one, as far as it is below Limits.Bytes. Keys go by and by.
func (b *Budget) Lower(bytes int64) { b.bytesMax.Store(min(bytes, b.limits.Bytes)) }

func (b *Budget) excess() int64 { return b.bytes.Load() - b.bytesMax.Load() }

// Trim drops up to n keys, if there are too many. The caller must not hold the lock of a set.
func (b *Budget) Trim(nowMs uint64, n int) {
	for n > 0 && b.excess() > 0 {
		s, others := b.nextToTrim(nowMs)
		n -= max(1, s.trim(nowMs, others, n))
	}
}

// nextToTrim returns the set with the first rank, and the first rank of all others.
func (b *Budget) nextToTrim(nowMs uint64) (next *Set, others rank) {
	next = b.sets[0]
	first, others := next.publishedRank(nowMs), lastRank
	for _, s := range b.sets[1:] {
		switch r := s.publishedRank(nowMs); {
		case r.before(first):
			next = s
			first, others = r, first
		case r.before(others):
			others = r
		}
	}
	return next, others
}

// noteDrop is told of each key that a limit drops.
func (b *Budget) noteDrop(by *newestKey, timeMs, nowMs uint64) {
	if !Expired(timeMs, nowMs, b.limits.WindowMs) {
		b.dropped.Add(1)
		by.note(timeMs)
	}
}

// NoteCall is told before a session's call is put as an ordinary key.
func (b *Budget) NoteCall(timeMs uint64) { b.call.note(timeMs) }

// DroppedCallMs is the time up to which a limit may have dropped such calls, or 0. Ask for it after Lookup.
func (b *Budget) DroppedCallMs() uint64 {
	return min(b.call.timeMs.Load(), max(b.byBytes.timeMs.Load(), b.byWindowKeys.timeMs.Load()))
}

// NoteRestored is called after a checkpoint was loaded, which does not say what was dropped before it. Keys that are at
// a limit are taken to have pushed out older ones. The shards of a checkpoint are of slightly different moments, so
// their sum may fall a little short. A window that was the largest may have been outgrown since, so all count that
// have over half as many keys.
func (b *Budget) NoteRestored() {
	largest := 0
	for _, s := range b.sets {
		largest = max(largest, int(s.largestKeys.Load()))
	}
	for _, s := range b.sets {
		if -b.excess() < b.bytesMax.Load()/64 {
			s.noteWindowsOf(largest/2+1, &b.byBytes)
		}
		s.noteWindowsOf(b.limits.WindowKeys, &b.byWindowKeys)
	}
}

// Stats are a budget's figures, each of its own moment.
type Stats struct {
	Keys            int // including expired ones that were not dropped yet
	Bytes, BytesMax int64
	Dropped         uint64 // keys that a limit has dropped before they expired, since the start

	WindowMs uint64
	// The age below which that limit has dropped no key; WindowMs if none is missing because of it.
	ReachByBytesMs, ReachByWindowKeysMs uint64
}

// ReachMs is the age below which every key is remembered.
func (s Stats) ReachMs() uint64 { return min(s.ReachByBytesMs, s.ReachByWindowKeysMs) }

// Stats returns the figures at a time.
func (b *Budget) Stats(nowMs uint64) Stats {
	windowMs := b.limits.WindowMs
	stats := Stats{
		Bytes: b.Bytes(), BytesMax: b.bytesMax.Load(), Dropped: b.dropped.Load(), WindowMs: windowMs,
		ReachByBytesMs:      b.byBytes.reachMs(nowMs, windowMs),
		ReachByWindowKeysMs: b.byWindowKeys.reachMs(nowMs, windowMs),
	}
	for _, s := range b.sets {
		stats.Keys += s.Keys()
	}
	return stats
}
