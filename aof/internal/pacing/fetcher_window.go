package pacing

import (
	"math/bits"
	"sync"
	"time"

	"ayder/aof/internal/disk"
)

// Limits of fetching.
const (
	// ReadCostBytes is how many bytes take as much of a disk as one more read. Clouds sell about that many for each.
	ReadCostBytes = 32 << 10

	partBytes     = 64 << 10  // the largest read while the window is small
	readBytesMax  = 512 << 10 // and while it is large, except for huge pages while it is fully open
	readsInWindow = 4         // at least, so that the disk has work while one is replaced
	readsMax      = 32        // under way, each on a thread
	partsMax      = 8192      // that are queued or under way; beyond that, readers read for themselves

	windowMin = partBytes / 4 // one read, and a rest three times as long
	windowMax = 4 << 20
	// windowKept is how long the window stays small after the last operation that it could have delayed.
	windowKept = 2 * time.Second
	// Beside operations that come at least every oftenEvery, fetching begins with windowStart. It soon grows there.
	windowStart = 2 * partBytes
	oftenEvery  = 50 * time.Millisecond

	delayDivisor = 3                      // an operation may take 1/n longer than usual,
	delayMin     = 300 * time.Microsecond // or this much, which a busy core adds as well,
	jitterFactor = 3                      // or so many times its jitter, since reading less does not cure that

	fastToHold   = 4  // fast operations in a row, from which on the window does not grow
	fastToForget = 32 // and after which their usual time is unknown; jitter alone seldom makes so many
)

// Operations are compared with their own kind: short reads, or commits of about the same size.
const (
	readKind  = 0
	kindCount = 8
)

func commitKind(bytes int64) int {
	return min(1+bits.Len64(uint64(bytes/(4*disk.BlockBytes)))/2, kindCount-1)
}

// window is the cost of the reads that a Fetcher may have under way (docs/decisions/0045-cold-reads-are-planned.md).
//
// What a disk cannot serve at once waits in its queue, and commits and short reads wait behind it. So the window
// shrinks while those take longer than they do without fetching, and grows while they do not.
type window struct {
	mu        sync.Mutex
	bytes     int64
	usual     [kindCount]time.Duration // of operations that found no read of the Fetcher at the disk; 0: unknown
	jitter    [kindCount]time.Duration // their mean deviation from usual
	fast      [kindCount]int           // operations in a row that took less than half of usual
	notedAt   time.Time                // the last operation
	resizedAt time.Time
	fullAt    time.Time // when a read last had to wait for room

	idle             bool
	idleFrom, idleTo time.Time // the last time without a read at the disk; it has no end while idle
}

func (w *window) init() { w.bytes, w.idle = windowMax, true }

func (w *window) size() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expire(time.Now())
	return w.bytes
}

func (w *window) expire(now time.Time) {
	if now.Sub(w.notedAt) > windowKept {
		w.bytes = windowMax
	}
}

func (w *window) noteBusy() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.idle, w.idleTo = false, time.Now()
}

func (w *window) noteIdle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.idle, w.idleFrom = true, time.Now()
}

func (w *window) noteFull() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fullAt = time.Now()
}

// note takes an operation that has just ended.
func (w *window) note(kind int, took time.Duration) {
	now := time.Now()
	began := now.Add(-took)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expire(now)
	if w.idle && now.Sub(w.idleFrom) > windowKept && now.Sub(w.notedAt) < oftenEvery && w.bytes > windowStart {
		w.bytes = max(w.bytes*7/8, windowStart)
	}
	w.notedAt = now
	w.forgetSlowPeriod(kind, took)
	alone := !began.Before(w.idleFrom) && (w.idle || began.Before(w.idleTo))
	if began.Before(w.resizedAt) && !alone {
		return // it says nothing of this size
	}
	if alone || w.bytes == windowMin { // what remains at the least size is not the Fetcher's doing
		w.learn(kind, took)
	}
	usual := w.usual[kind]
	if usual == 0 && kind == readKind { // a replay's own first reads must not slow it down
		usual = w.usual[commitKind(0)]
	}
	switch allowed := max(usual/delayDivisor, delayMin, jitterFactor*min(w.jitter[kind], usual)); {
	case usual == 0 && kind == readKind:
	case usual == 0: // until one meets no read
		w.resize(now, w.bytes/2)
	case took > usual+allowed && !alone:
		fitting := int64(float64(w.bytes) * float64(usual+allowed) / float64(took))
		w.resize(now, min(max(fitting, w.bytes/4), w.bytes*3/4)) // any disk stalls now and then
	case w.fast[kind] >= fastToHold: // more reads would hide that usual is out of date
	case took <= usual+allowed/2 && w.fullAt.After(w.resizedAt) && !began.Before(w.resizedAt):
		w.resize(now, w.bytes*5/4)
	}
}

// learn moves the usual time towards took. A stall counts for little, also if it was the first sample.
func (w *window) learn(kind int, took time.Duration) {
	switch usual, jitter := &w.usual[kind], &w.jitter[kind]; {
	case *usual == 0:
		*usual = max(took, 1)
	case took < *usual/2-*jitter:
		*usual -= (*usual - took) / 2
	default:
		deviation := min(took-*usual, *usual+*jitter+delayMin)
		*usual += deviation / averageOver
		// Reads that began meanwhile may have delayed it, and as jitter that would allow ever more of them.
		if w.idle || w.bytes == windowMin {
			*jitter += (deviation.Abs() - *jitter) / averageOver
		}
	}
}

// forgetSlowPeriod has the usual time measured again once operations stay much faster than it. A replay that keeps the
// disk busy gives learn no samples, and would keep commits as slow as they were in that period.
func (w *window) forgetSlowPeriod(kind int, took time.Duration) {
	w.fast[kind]++
	if took >= w.usual[kind]/2 {
		w.fast[kind] = 0
	} else if w.fast[kind] == fastToForget {
		w.usual[kind], w.jitter[kind] = 0, 0
	}
}

func (w *window) resize(now time.Time, bytes int64) {
	w.bytes, w.resizedAt = min(max(bytes, windowMin), windowMax), now
}
