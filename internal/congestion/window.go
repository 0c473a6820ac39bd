// Package congestion decides how many commits are in flight at a time, as TCP's congestion window does for packets
// (docs/decisions/0022-when-a-batch-goes.md).
//
// Commits overlap while that does not make them slower. Each is timed, and those that had another ahead of them are
// compared with those that had none. While they take about as long, the window doubles. Once they take longer, the
// disk, the line or the CPU is full, and the window shrinks, so that writes gather in fewer commits.
package congestion

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	roundMin        = 100 * time.Millisecond // between decisions; a control group hands out its writes so often
	roundSamplesMin = 8                      // overlapping commits that a decision needs
	slowerPercent   = 133                    // of the lone time, from which on overlapping commits count as slower
	samePercent     = 110                    // up to which they have waited for none
	usedShare       = 0.75                   // of a disk that was found full; reads and housekeeping have the rest
	probeRounds     = 3                      // after growing, within which a slowdown is blamed on that
	pauseMax        = 8 * time.Second        // before a size that has failed is tried again

	loneSamples = 7               // whose median is the lone time
	loneAgeMax  = 4 * time.Second // after which the commits in flight are waited for, to get another

	// spacingMin limits the window on a quick disk. Closer commits would save less time than they take of the CPU.
	spacingMin = 250 * time.Microsecond
	// Beyond the least size, only as many bytes may be in flight as the last round has committed in queueTimeMax,
	// within these bounds. That fills a fast disk with a high latency, and builds no long queue on a slow one.
	queueTimeMax       = 40 * time.Millisecond
	bytesMin, bytesMax = 1 << 20, 8 << 20
	// fullCommitBytes is the size from which commits cannot gather much more, so that fewer of them carry fewer bytes.
	fullCommitBytes = 512 << 10
)

// Load is what is in flight.
type Load struct {
	Commits, Bytes int
	Writers        int // who wait for those commits, in whatever unit the caller counts them
}

// Add counts a commit.
func (l *Load) Add(bytes, writers int) {
	l.Commits++
	l.Bytes += bytes
	l.Writers += writers
}

// Window is safe for concurrent use. Size and Admits take no lock.
type Window struct {
	least, most int
	bytesMax    int64
	bytes       atomic.Int64 // see queueTimeMax
	size        atomic.Int32
	draining    atomic.Bool  // until a commit begins with none ahead
	useful      atomic.Int32 // the size at which commits are spacingMin apart; 0 until one was timed
	noDepth     atomic.Bool  // even two commits were found to wait for each other, and not found otherwise since

	mu        sync.Mutex
	disk      *Window         // see SetDisk; may be nil
	lone      []time.Duration // the last few, oldest first
	loneAt    time.Time
	round     round
	resizedAt time.Time

	wasSlower   bool // the last round
	sinceGrowth int  // rounds
	failedSize  int  // the window stays below it until retryAt
	retryAt     time.Time
	pause       time.Duration // that has led to retryAt
}

// round is what the commits since a time have taken.
type round struct {
	began      time.Time
	used       int // the most that were in flight
	overlapped int
	took       time.Duration // by those together
	bytes      int           // likewise
}

// New returns a window that begins at its least size. If most is lower, that is its only size.
func New(least, most int) *Window {
	w := &Window{least: min(least, most), most: most, bytesMax: bytesMax, lone: make([]time.Duration, 0, loneSamples)}
	w.size.Store(int32(w.least))
	w.bytes.Store(bytesMin)
	return w
}

// SaveMemory keeps large commits from overlapping beyond the least size. Call it before the window is used.
func (w *Window) SaveMemory() { w.bytesMax = bytesMin }

// SetDisk names the window of a write that is part of each commit. While that finds its disk without depth, this one
// keeps its least size: more commits would be no slower there, up to a point, but each wears the disk.
func (w *Window) SetDisk(disk *Window) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.disk = disk
}

// Size is how many commits may be in flight.
func (w *Window) Size() int { return int(w.size.Load()) }

// Most is what Size never exceeds.
func (w *Window) Most() int { return w.most }

// Quick reports that a lone commit takes so little time that no more than two are worth overlapping.
func (w *Window) Quick() bool { return w.useful.Load() <= 2 }

// Draining reports that the commits in flight are waited for, to time a lone one.
func (w *Window) Draining() bool { return w.draining.Load() }

// HasRoom reports whether another commit may follow those in flight.
func (w *Window) HasRoom(ahead Load) bool {
	switch {
	case ahead.Commits == 0:
		return true
	case w.draining.Load():
		return false
	}
	return ahead.Commits < w.least || (ahead.Commits < w.Size() && int64(ahead.Bytes) < w.bytes.Load())
}

// Admits reports whether a commit for so many writers should follow those in flight now. The window divides all
// writers into equal commits, so one that has less than its share had better go on gathering.
func (w *Window) Admits(ahead Load, writers int) bool {
	return w.HasRoom(ahead) && writers*w.Size() >= ahead.Writers+writers
}

// Commit is one that is in flight.
type Commit struct {
	Began        time.Time
	ahead, bytes int
}

// Begin notes that a commit of that size follows so many others.
func (w *Window) Begin(now time.Time, ahead, bytes int) Commit {
	if ahead == 0 && w.draining.Load() {
		w.draining.Store(false)
	}
	return Commit{now, ahead, bytes}
}

// End takes a commit that has succeeded, and returns how long it took.
func (w *Window) End(c Commit, now time.Time) time.Duration {
	took := now.Sub(c.Began)
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &w.round
	r.used = max(r.used, c.ahead+1)
	switch {
	case c.ahead == 0:
		w.lone = append(slices.Delete(w.lone, 0, len(w.lone)/loneSamples), took)
		w.loneAt = now
		w.useful.Store(int32(w.loneTime() / spacingMin))
	case !c.Began.Before(w.resizedAt): // An earlier one says nothing of this size.
		r.overlapped++
		r.took += took
		r.bytes += c.bytes
	}
	if len(w.lone) > 0 && now.Sub(r.began) >= roundMin && (r.overlapped >= roundSamplesMin || w.Size() == 1) {
		w.decide(now)
		w.round = round{began: now}
	}
	return took
}

// decide ends a round. One slow round changes nothing, because any disk stalls now and then.
func (w *Window) decide(now time.Time) {
	r := &w.round
	size, lone := w.Size(), w.loneTime()
	mean := r.took / time.Duration(max(r.overlapped, 1))
	slower := mean*100 > lone*slowerPercent
	w.sinceGrowth++
	bytes := float64(r.bytes) * queueTimeMax.Seconds() / now.Sub(r.began).Seconds()
	w.bytes.Store(min(max(int64(bytes), bytesMin), w.bytesMax))
	switch {
	case slower && w.wasSlower:
		served := float64(min(size, r.used)) * float64(lone) / float64(mean) // at once, while the others waited
		w.noteFailure(now, int(served))
		full := r.bytes >= r.overlapped*fullCommitBytes
		w.noDepth.Store(!full && math.Round(served) < 2)
		size = int(served * usedShare)
		if full { // The disk must not idle while producers wait for its bandwidth.
			size = max(int(math.Ceil(served)), 2)
		}
	case !slower && 2*r.used > size && (2*size < w.failedSize || !now.Before(w.retryAt)):
		size *= 2
	}
	w.wasSlower = slower && !w.wasSlower
	if r.overlapped > 0 && mean*100 <= lone*samePercent {
		w.noDepth.Store(false)
	}
	if w.disk != nil && w.disk.noDepth.Load() {
		size = w.least
	}
	if size = max(w.least, min(size, int(w.useful.Load()), w.most)); size != w.Size() {
		if size > w.Size() {
			w.sinceGrowth = 0
		}
		w.size.Store(int32(size))
		w.resizedAt = now
	}
	if w.least < w.most && (slower || now.Sub(w.loneAt) > loneAgeMax) { // It may be the lone time that has changed.
		w.draining.Store(true)
	}
}

// noteFailure keeps the window below a size, for longer each time that growing has made commits slower.
func (w *Window) noteFailure(now time.Time, size int) {
	if now.Sub(w.retryAt) > pauseMax {
		w.pause = 0
	}
	if w.sinceGrowth <= probeRounds {
		w.pause = min(2*w.pause+roundMin, pauseMax)
		w.failedSize, w.retryAt = size, now.Add(w.pause)
	}
}

func (w *Window) loneTime() time.Duration {
	var space [loneSamples]time.Duration
	sorted := append(space[:0], w.lone...)
	slices.Sort(sorted)
	return sorted[len(sorted)/2]
}
