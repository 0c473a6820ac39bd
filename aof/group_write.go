package aof

import (
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
	"ayder/internal/congestion"
)

// groupWrite is one durable write of consecutive frames in a segment.
type groupWrite struct {
	number   uint64 // counts the writes since the log was opened
	seg      *segment
	from, to int64  // whole blocks
	last     uint64 // index of its last frame
	writers  uint64 // the loops' Writers that have frames in it, one bit each
	copying  int    // frames that are placed and not in the image yet
	done     bool
	timing   congestion.Commit
}

func (w *groupWrite) blocks() []byte { return w.seg.img.Load().mem[w.from:w.to:w.to] }

// writeQueue holds the writes after the durable prefix. Guarded by Log.mu.
//
// This implements group commit. Frames placed while the disk is busy collect in the last write of the queue, whichever
// writer appends them. Writers and the Thread share the queue and differ only in who issues the write.
//
// A write starts once none of its frames is being copied, and accepts no more frames after that. So its memory
// never changes while it is in flight, and no writer waits for another's copy.
type writeQueue struct {
	writes []groupWrite // in log order
	first  uint64       // number of writes[0]
	begun  int          // how many of them have been issued
	window *congestion.Window

	oldestBegan atomic.Int64 // when writes[0] was issued, as the time since epoch; it is read without the lock

	zeroing     *segment // zeros are being written into it (zeros.go),
	zeroingFrom int64    // from here on
	unsynced    *segment // it has zeros that are not synced yet (zeros_unsynced.go)
}

// behindZeros reports whether w must wait, or zeros could land on its frames, take the error of its sync, or keep it
// from being durable.
func (q *writeQueue) behindZeros(w *groupWrite) bool {
	if w.seg == q.unsynced {
		return true
	}
	return w.seg == q.zeroing && (w.to > q.zeroingFrom || !disk.MayOverlap(w.seg.file))
}

func (q *writeQueue) at(number uint64) *groupWrite { return &q.writes[number-q.first] }

// openWrite is the write that a frame ending at end of s can join, nil if there is none.
func (l *Log) openWrite(s *segment, end int64) *groupWrite {
	q := &l.queue
	if len(q.writes) == q.begun {
		return nil
	}
	w := &q.writes[len(q.writes)-1]
	if w.seg != s || end-w.from > commitBytesMax*int64(max(1, l.writerCount)) {
		return nil
	}
	return w
}

// tailWritten reports that no write in flight or queued covers the last block in use.
func (q *writeQueue) tailWritten() bool {
	return len(q.writes) == 0 || q.writes[len(q.writes)-1].done
}

// enqueue makes the last frame, which begins at pos, part of a write. The write waits until the frame is copied.
func (l *Log) enqueue(pos int64) *groupWrite {
	q := &l.queue
	w := l.openWrite(l.active, l.pos)
	if w == nil {
		number := q.first + uint64(len(q.writes))
		q.writes = append(q.writes, groupWrite{number: number, seg: l.active, from: disk.BlockDown(pos)})
		w = q.at(number)
	}
	w.to, w.last = disk.BlockUp(l.pos), l.last
	w.copying++
	return w
}

// begin returns the next write, if one is ready and the window admits it.
func (q *writeQueue) begin() (_ groupWrite, ok bool) {
	if q.begun == len(q.writes) {
		return groupWrite{}, false
	}
	var ahead congestion.Load
	for i := range q.writes[:q.begun] {
		ahead.Add(int(q.writes[i].to-q.writes[i].from), bits.OnesCount64(q.writes[i].writers))
	}
	w := &q.writes[q.begun]
	if w.copying > 0 || q.behindZeros(w) || !q.window.Admits(ahead, bits.OnesCount64(w.writers)) {
		return groupWrite{}, false
	}
	if q.begun > 0 && !disk.MayOverlap(w.seg.file) {
		return groupWrite{}, false
	}
	w.timing = q.window.Begin(time.Now(), q.begun, int(w.to-w.from))
	q.begun++
	q.noteOldest()
	return *w, true
}

// epoch lets a time of the steady clock fit into an atomic integer.
var epoch = time.Now()

func (q *writeQueue) noteOldest() {
	if q.begun > 0 {
		q.oldestBegan.Store(int64(q.writes[0].timing.Began.Sub(epoch)))
	}
}

// recordWrite counts a write that has ended, or stops the log if it failed.
func (l *Log) recordWrite(w *groupWrite, err error) {
	if err != nil {
		l.fail(fmt.Sprintf("write up to index %d to %s at byte %d", w.last, w.seg.Path(), w.from), err)
		return
	}
	took := l.queue.window.End(w.timing, time.Now())
	l.dirChecker.noteCommit()
	l.stats.Commits.Add(1)
	l.stats.WrittenBytes.Add(uint64(w.to - w.from))
	l.budget.NoteCommit(took, w.to-w.from)
	l.fetcher.NoteCommit(took, w.to-w.from)
	if l.o.OnCommit != nil {
		l.o.OnCommit(took.Nanoseconds(), int(w.to-w.from))
	}
}

// markWriteDone marks a write done and extends the durable prefix, unless the log has failed. It returns the writers
// that have frames in the extension. Under mu.
func (l *Log) markWriteDone(number uint64) (writers uint64) {
	if l.failure.Load() != nil {
		return 0
	}
	q := &l.queue
	w := q.at(number)
	w.done = true
	l.zeroer.noteCommitSize(w.to - w.from)
	for len(q.writes) > 0 && q.writes[0].done {
		writers |= q.writes[0].writers
		// This comes before durable, because a loop that sees its last batch durable may flush once more and end.
		l.awaitedWriters.Or(writers)
		l.durable.Store(q.writes[0].last)
		q.writes = slices.Delete(q.writes, 0, 1)
		q.first++
		q.begun--
	}
	q.noteOldest()
	l.indexer.kickIfDurable()
	return writers
}
