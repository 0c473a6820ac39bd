package aoftest

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Speed says how long a disk's operations take. Those are durable writes, direct writes, write-backs, syncs of files
// and directories, and reads that miss the cache. All of them share the limits. A zero field takes no time, or sets no
// limit.
//
// Operations begin in the order in which they arrive, as soon as Depth and OperationsPerSecond allow. Their bytes are
// moved for one after the other, and each ends Latency after its last byte, plus its own part of Jitter. So a lone
// operation on a disk with only a Latency takes exactly that, and with Jitter those in flight end in any order.
type Speed struct {
	Latency             time.Duration
	Jitter              time.Duration // an operation takes from nothing up to this much longer
	Depth               int           // how many operations the disk works on at once
	OperationsPerSecond int           // an idle disk saves up none
	BytesPerSecond      int64
	// Journal has two small operations follow each sync of a file, each durable write to blocks that are merely
	// allocated, and each allocation in a write-through file, as the journal of ext4 does.
	Journal bool
}

// SetSpeed applies to the operations that arrive from now on. A new MemFS takes no time.
func (m *MemFS) SetSpeed(s Speed) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.speed = s
}

// Pace has every durable write, Sync and SyncDir call a function, so that a test can act at that moment, or make the
// disk hang by not returning. It is called without locks held, between a durable write's beginning and its end, and
// before a sync does anything. bytes is the size of the write, and 0 for the others. Nil removes it.
//
// To make a disk slow, use SetSpeed. Its time begins when the function has returned.
func (m *MemFS) Pace(pace func(bytes int)) { m.pace.Store(&pace) }

func (m *MemFS) callPace(bytes int) {
	if pace := m.pace.Load(); pace != nil && *pace != nil {
		(*pace)(bytes)
	}
}

// PeakInFlight returns the largest number of operations that were in flight at once since it was last called. Those
// that wait for their turn count too.
func (m *MemFS) PeakInFlight() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	peak := m.peakInFlight
	m.peakInFlight = m.inFlight
	return peak
}

// begin counts an operation, which is in flight until inFlight is lowered again or the life ends. Under the lock.
func (m *MemFS) begin() {
	m.traffic.Operations++
	m.inFlight++
	m.peakInFlight = max(m.peakInFlight, m.inFlight)
}

// operate is one whole operation. The caller has the lock, which is given up while the operation takes its time. If
// the life ends meanwhile, the error is ErrCrashed, and the caller must change nothing.
func (m *MemFS) operate(bytes int64) error {
	m.begin()
	if err := m.await(bytes); err != nil {
		return err
	}
	m.inFlight--
	return nil
}

// await is the part of operate that takes time.
func (m *MemFS) await(bytes int64) error {
	if m.speed == (Speed{}) {
		return nil
	}
	life, end := m.life, m.queue.add(m.speed, time.Now(), bytes, m.rng)
	m.mu.Unlock()
	time.Sleep(time.Until(end))
	m.mu.Lock()
	if m.life != life {
		return ErrCrashed
	}
	return nil
}

// awaitJournal takes the time of a change of metadata: its blocks, and then its commit record.
func (m *MemFS) awaitJournal() error {
	if !m.speed.Journal {
		return nil
	}
	if err := m.await(2 * pageBytes); err != nil {
		return err
	}
	return m.await(pageBytes)
}

// queue is what a disk has yet to do. An operation's end is computed when it arrives, and no goroutine holds a place
// in the queue. So the disk goes on while a simulated process is frozen, or after it was killed.
type queue struct {
	nextBegin time.Time   // the earliest for the next operation
	movedAll  time.Time   // when the last byte so far will have been moved
	ends      []time.Time // of the operations that have not ended by nextBegin, ascending
}

// add returns when an operation that arrives now will end.
func (q *queue) add(s Speed, now time.Time, bytes int64, rng *rand.Rand) time.Time {
	begin := later(now, q.nextBegin)
	if s.Depth > 0 && len(q.ends) >= s.Depth {
		begin = later(begin, q.ends[len(q.ends)-s.Depth])
	}
	q.nextBegin = begin.Add(timeFor(1, int64(s.OperationsPerSecond)))
	q.movedAll = later(begin, q.movedAll).Add(timeFor(bytes, s.BytesPerSecond))
	end := q.movedAll.Add(s.Latency)
	if s.Jitter > 0 {
		end = end.Add(time.Duration(rng.Int64N(int64(s.Jitter))))
	}
	q.ends = slices.DeleteFunc(append(q.ends, end), func(t time.Time) bool { return !t.After(q.nextBegin) })
	slices.SortFunc(q.ends, time.Time.Compare)
	return end
}

func timeFor(n, perSecond int64) time.Duration {
	if perSecond == 0 {
		return 0
	}
	return time.Duration(float64(n) * float64(time.Second) / float64(perSecond))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
