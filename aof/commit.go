package aof

import (
	"fmt"
	"math/bits"
	"slices"
	"time"

	"ayder/aof/internal/disk"
)

// commit is one durable write of consecutive frames in a segment.
type commit struct {
	number   uint64 // counts the commits since the log was opened
	seg      *segment
	from, to int64  // whole blocks
	last     uint64 // index of its last frame
	writers  uint64 // that have frames in it, one bit each
	copying  int    // frames that are placed and not in the image yet
	done     bool
}

// blocks is what the commit writes.
func (c *commit) blocks() []byte { return c.seg.img.Load().mem[c.from:c.to:c.to] }

// commitQueue holds the commits after the durable prefix. Guarded by Log.mu.
//
// This implements group commit. Frames placed while the disk is busy collect in the last commit of the queue, whichever
// writer appends them, and become one write. Writers and the Thread share the queue and differ only in who issues the
// write.
//
// A commit starts once none of its frames is being copied, and accepts no more frames after that. So a write's memory
// never changes while it is in flight, and no writer waits for another's copy.
type commitQueue struct {
	commits []commit // in log order
	first   uint64   // number of commits[0]
	begun   int      // so many of them have gone to the disk

	zeroing     *segment // zeros are being written into it (allocator_zeros.go),
	zeroingFrom int64    // from here on
}

// behindZeros reports whether c must wait, or zeros could land on its frames.
func (q *commitQueue) behindZeros(c *commit) bool { return c.seg == q.zeroing && c.to > q.zeroingFrom }

func (q *commitQueue) at(number uint64) *commit { return &q.commits[number-q.first] }

// openCommit is the commit that a frame ending at end of s can join, nil if there is none.
func (l *Log) openCommit(s *segment, end int64) *commit {
	q := &l.queue
	if len(q.commits) == q.begun {
		return nil
	}
	c := &q.commits[len(q.commits)-1]
	if c.seg != s || end-c.from > commitBytesMax*int64(max(1, l.writerCount)) {
		return nil
	}
	return c
}

// tailWritten reports that no write in flight or queued covers the last block in use.
func (q *commitQueue) tailWritten() bool {
	return len(q.commits) == 0 || q.commits[len(q.commits)-1].done
}

// enqueue makes the last frame, which begins at pos, part of a commit. The commit waits until the frame is copied.
func (l *Log) enqueue(pos int64) *commit {
	q := &l.queue
	c := l.openCommit(l.active, l.pos)
	if c == nil {
		number := q.first + uint64(len(q.commits))
		q.commits = append(q.commits, commit{number: number, seg: l.active, from: disk.BlockDown(pos)})
		c = q.at(number)
	}
	c.to, c.last = disk.BlockUp(l.pos), l.last
	c.copying++
	return c
}

// begin returns the next commit to write, if one is ready and fewer than inFlightMax are at the disk.
func (q *commitQueue) begin(inFlightMax int) (c commit, ok bool) {
	if q.begun == len(q.commits) || q.begun >= inFlightMax || q.commits[q.begun].copying > 0 {
		return c, false
	}
	if q.behindZeros(&q.commits[q.begun]) {
		return c, false
	}
	// While a write for many loops is in flight, one for just a few would waste the disk on a handful of messages, so
	// it keeps gathering.
	if q.begun > 0 && bits.OnesCount64(q.commits[q.begun].writers) < bits.OnesCount64(q.commits[q.begun-1].writers) {
		return c, false
	}
	q.begun++
	return q.commits[q.begun-1], true
}

// recordWrite counts a write that has ended, or stops the log if it failed.
func (l *Log) recordWrite(c *commit, took time.Duration, err error) {
	if err != nil {
		l.fail(fmt.Sprintf("write up to index %d to %s at byte %d", c.last, c.seg.Path(), c.from), err)
		return
	}
	l.stats.Commits.Add(1)
	l.stats.WrittenBytes.Add(uint64(c.to - c.from))
	l.budget.NoteCommit(took, c.to-c.from)
	if l.o.OnCommit != nil {
		l.o.OnCommit(took.Nanoseconds(), int(c.to-c.from))
	}
}

// markCommitDone marks a commit done and extends the durable prefix, unless the log has failed. It returns the writers
// that have frames in the extension. Under mu.
func (l *Log) markCommitDone(number uint64) (writers uint64) {
	if l.failure.Load() != nil {
		return 0
	}
	q := &l.queue
	c := q.at(number)
	c.done = true
	l.allocator.noteCommitSize(c.to - c.from)
	for len(q.commits) > 0 && q.commits[0].done {
		writers |= q.commits[0].writers
		l.awaitedWriters.Or(writers) // first: a loop that sees its last batch durable may flush once more and end
		l.durable.Store(q.commits[0].last)
		q.commits = slices.Delete(q.commits, 0, 1)
		q.first++
		q.begun--
	}
	l.indexer.kickIfDurable()
	return writers
}
