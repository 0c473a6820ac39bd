package aof

import (
	"cmp"
	"time"

	"ayder/aof/internal/disk"
	"ayder/internal/slow"
)

// The first write to a block that is merely allocated also changes the file's metadata, which doubles the time of a
// small commit. Zeros written ahead avoid that, but double the bytes. So there are zeros only while commits are small.
//
// When commits become small again, the zeros that were left out are written after all, into the spares and ahead of the
// log's end. A commit that catches up with such a write waits for it (writeQueue.begin).

// noteCommitSize notes the size of a commit. After many large ones, it takes as many small ones to bring the zeros back
// as would pay for a segment of them. Under Log.mu.
func (a *allocator) noteCommitSize(bytes int64) {
	a.largeCommitExcess = min(max(a.largeCommitExcess+bytes-a.l.o.largeCommitBytes, 0), a.l.o.SegmentBytes)
	if a.largeCommitExcess == 0 && a.zerosPending {
		a.zerosPending = false
		a.kick()
	}
}

// zerosWorthwhile reports whether recent commits were small.
func (a *allocator) zerosWorthwhile() bool {
	a.l.mu.Lock()
	defer a.l.mu.Unlock()
	return a.largeCommitExcess == 0
}

// zeroAhead writes one chunk of the zeros that were left out, and returns the delay until the next; 0 if none is due.
// Under reserve.mu, which keeps the spares open.
func (a *allocator) zeroAhead() (again time.Duration) {
	l := a.l
	l.maintenance.Lock()
	l.mu.Lock()
	s, _, _ := a.nextZeros()
	l.mu.Unlock()
	l.maintenance.Unlock()
	if s == nil {
		return 0
	}
	if free, size := l.fs.Space(l.dir); size > 0 && free < uint64(l.o.SegmentBytes) {
		return 0 // with copy-on-write, zeros could find the disk full
	}
	zeros, free, err := disk.AnonBlocks(zeroChunkBytes / BlockBytes)
	if err != nil {
		return allocatorRetry
	}
	defer free()
	job := l.budget.Begin(slow.NewSegment)
	defer job.End()
	// The blocks are chosen only after the rest, because commits to them have to wait.
	_ = job.Piece(zeroChunkBytes, func() error { return a.writeZeros(zeros) })
	return time.Nanosecond
}

// writeZeros writes the next chunk, and stops the log if that fails: it may have taken the error of a commit's sync.
func (a *allocator) writeZeros(zeros []byte) error {
	l := a.l
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.mu.Lock()
	s, from, to := a.nextZeros()
	l.queue.zeroing, l.queue.zeroingFrom = s, from
	l.mu.Unlock()
	if s == nil {
		return nil
	}
	defer a.endZeros()
	err := disk.WriteBlocks(s.file, zeros[:to-from], from)
	if err != nil {
		l.fail("write zeros to "+s.Path(), err)
	}
	s.unwritten = to
	return err
}

// nextZeros chooses the next blocks to zero, which no frame has been placed in. Under Log.maintenance and Log.mu.
func (a *allocator) nextZeros() (s *segment, from, to int64) {
	l := a.l
	for _, s := range append([]*segment{l.active}, l.ready...) {
		if s == nil {
			continue
		}
		from := cmp.Or(s.unwritten, s.Size)
		if s == l.active {
			from = max(from, disk.BlockUp(l.pos)+l.o.largeCommitBytes)
		}
		if from >= s.Size {
			continue
		}
		if a.zerosPending = a.largeCommitExcess > 0; a.zerosPending {
			break
		}
		return s, from, min(from+zeroChunkBytes, s.Size)
	}
	return nil, 0, 0
}

// endZeros starts the commit that has waited for the zeros, if there is one.
func (a *allocator) endZeros() {
	l, q := a.l, &a.l.queue
	l.mu.Lock()
	var writers uint64
	if q.begun < len(q.writes) && q.behindZeros(&q.writes[q.begun]) {
		writers = q.writes[q.begun].writers
	}
	q.zeroing = nil
	l.awaitedWriters.Or(writers)
	if l.thread != nil && l.failure.Load() == nil {
		l.thread.begin()
	}
	l.mu.Unlock()
	l.wakeWriters(writers)
}
