package aof

import (
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
)

// space accounts for the capacity in the active segment and the spares, and decides whether a batch may be opened.
type space struct {
	l *Log

	// These are written under Log.mu, and Admit reads them without it.
	frames         atomic.Int64  // how many frames of the largest size can still be placed
	framesNeeded   atomic.Int64  // how many Admit keeps capacity for
	readyForWrites atomic.Bool   // frames has reached need at some time
	shortage       atomic.Uint32 // a Shortage
	noInodes       atomic.Bool   // that is why the disk is full

	lacking atomic.Int32 // calls of Log.freeAtOnce that have not been ended

	// Under Log.mu.
	claimed      int64  // bytes that open batches may still take
	refused      uint64 // writers that wait for capacity, one bit each
	full         bool   // the allocator's last attempt failed for want of space
	awaitedBytes int64  // bytes of the frame for which the Thread waits; 0: it does not

	starvedAt time.Time // since when writers have had no capacity; zero: they have
}

// largestFrameBytes is the capacity that the largest frame takes.
func (s *space) largestFrameBytes() int64 { return disk.BlockUp(int64(s.l.o.FrameBytesMax)) }

// capacity is how many bytes of frames are certain to fit, in any order, into the active segment (or nil) and these
// spares. A roll leaves less than the largest frame unused. Under Log.mu.
func (s *space) capacity(active *segment, spares []*segment) (bytes int64) {
	last := int64(0)
	if active != nil {
		last = active.freeFrom(s.l.pos)
	}
	for _, spare := range spares {
		bytes += max(0, last-s.largestFrameBytes())
		last = spare.freeFrom(BlockBytes)
	}
	return bytes + last
}

// wakeRefused tells the writers that Admit or CanAppend turned away to ask again.
func (s *space) wakeRefused() {
	l := s.l
	l.mu.Lock()
	refused := s.refused
	s.refused = 0
	thread := l.thread
	l.mu.Unlock()
	l.wakeWriters(refused)
	if thread != nil && thread.o.OnCapacity != nil {
		thread.o.OnCapacity()
	}
}

// recount recomputes how many largest frames fit. Frames are placed first-come into one segment after the other, and
// a segment is left only when less than one largest frame is free in it, so each holds at least
// its free blocks divided by the largest frame's.
func (s *space) recount() {
	l := s.l
	largest := s.largestFrameBytes()
	n := int64(0)
	if l.active != nil {
		n = l.active.freeFrom(l.pos) / largest
	}
	for _, spare := range l.ready {
		n += spare.freeFrom(BlockBytes) / largest
	}
	s.frames.Store(n)
	if need := s.framesNeeded.Load(); need > 0 && n >= need && !s.readyForWrites.Load() {
		s.readyForWrites.Store(true)
	}
	s.shortage.Store(uint32(s.computeShortage()))
	s.noteStarved(n < s.framesNeeded.Load() && !s.full)
}

// noteStarved tells the slow log for how long writers had to wait for a spare. Under Log.mu.
func (s *space) noteStarved(starved bool) {
	switch was := !s.starvedAt.IsZero(); {
	case starved && !was:
		s.starvedAt = time.Now()
	case was && !starved:
		s.l.o.Slow.SegmentWasLate(time.Since(s.starvedAt).Nanoseconds())
		s.starvedAt = time.Time{}
	}
}

// hasCapacity reports whether batches of any kind may be opened.
func (s *space) hasCapacity() bool {
	return s.frames.Load() >= s.framesNeeded.Load() && Shortage(s.shortage.Load()) == NoShortage
}

// setFull notes whether the disk has space for the next spare. Under Log.mu.
func (s *space) setFull(full bool) {
	s.full = full
	s.recount()
}

// CanAppend reports whether one of the largest frames can be given to Append without making it wait. It keeps capacity
// for those that are on their way already, and for Raft's own. Any goroutine; cheap.
func (l *Log) CanAppend() bool { return l.space.hasCapacity() && l.failure.Load() == nil }

// Full reports whether the disk has no space for another segment: then CanAppend will not become true before space is
// made.
func (l *Log) Full() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.space.full
}

// OutOfInodes reports whether the disk is Full only because it can have no more files. Any goroutine; cheap.
func (l *Log) OutOfInodes() bool { return l.space.noInodes.Load() }

// BlockedOnSpace reports whether a full disk holds up the Thread's owner: an Append waits, or DropSpares was needed.
func (l *Log) BlockedOnSpace() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.space.full && (l.space.awaitedBytes > 0 || l.allocator.sparesDropped())
}

// ReadyForWrites reports whether the spares that the first write needs have been made. It stays true. Any goroutine.
func (l *Log) ReadyForWrites() bool { return l.space.readyForWrites.Load() }
