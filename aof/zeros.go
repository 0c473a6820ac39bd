package aof

import (
	"cmp"
	"time"

	"ayder/aof/internal/disk"
	"ayder/internal/slow"
)

// zeroer is the goroutine that fills the spares, and the active segment ahead of the log's end, with zeros.
//
// The first write to a block that is merely allocated also changes the file's metadata, which doubles the latency of a
// small commit. Zeros written ahead avoid that, but double the bytes. So they are written only while commits are small,
// and only with the disk time that the budget has left: they have no quota, and a spare is usable without them.
// Beside producers, a spare gets them only a little faster than the active segment fills. All at once, they would delay
// most commits of a few seconds.
//
// A commit that catches up with a write of zeros waits for that one write (writeQueue.begin).
type zeroer struct {
	worker
	l         *Log
	unsynced  unsyncedZeros
	untilIdle func() time.Duration // that of the budget, except under a test's hand

	// Under Log.mu.
	largeCommitExcess int64 // bytes by which recent commits have exceeded Options.largeCommitBytes
	pending           bool  // some zeros were left out, and are due when largeCommitExcess is 0
	dueAt             int64 // the position in the active segment that it waits for; 0: none

	grown int64 // bytes appended to the log during the last write of zeros; under Log.maintenance
}

// noteCommitSize notes the size of a commit. After many large ones, it takes as many small ones to bring the zeros back
// as would pay for a segment of them. Under Log.mu.
func (z *zeroer) noteCommitSize(bytes int64) {
	z.largeCommitExcess = min(max(z.largeCommitExcess+bytes-z.l.o.largeCommitBytes, 0), z.l.o.SegmentBytes)
	if (z.largeCommitExcess == 0 && z.pending) || (z.dueAt > 0 && z.l.pos >= z.dueAt) {
		z.pending, z.dueAt = false, 0
		z.kick()
	}
}

// step writes zeros for as long as any are due.
func (z *zeroer) step() (again time.Duration) {
	if !z.due() || z.room() == 0 {
		return 0
	}
	zeros, free, err := disk.AnonBlocks(spareChunkBytes / BlockBytes)
	if err != nil {
		return allocatorRetry
	}
	defer free()
	job := z.l.budget.Job(slow.NewSegment)
	defer z.unsynced.sync()
	for room := int64(0); err == nil && z.due(); {
		if z.early() {
			if wait := z.untilIdle(); wait > 0 { // An idle log gets them at once.
				z.sleep(wait)
				continue
			}
		}
		if room <= 0 { // Asking makes garbage, so it is not done for each piece.
			if room = z.room(); room == 0 {
				break
			}
		}
		chunk := zeros[:zeroChunkBytes]
		if b := z.l.budget; b.Idle() {
			chunk = zeros[:min(b.PieceBytes(), spareChunkBytes)]
		}
		room -= int64(len(chunk))
		// The blocks are chosen only after the rest, because commits to them have to wait.
		err = job.Piece(int64(len(chunk)), func() error { return z.write(chunk) })
	}
	return 0
}

// early reports that the next zeros can wait. The commit that makes them due then kicks the worker.
func (z *zeroer) early() bool {
	l := z.l
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	s, from := z.next()
	dueAt := from * zerosDonePercent / 100
	if s == nil || s == l.active || l.pos >= dueAt {
		return false
	}
	z.dueAt = dueAt
	return true
}

func (z *zeroer) due() bool {
	l := z.l
	l.maintenance.Lock()
	l.mu.Lock()
	s, _ := z.next()
	l.mu.Unlock()
	l.maintenance.Unlock()
	return s != nil && !z.stopping()
}

// room returns how many zeros may be written, and leave as much free. With copy-on-write, they could fill the disk.
func (z *zeroer) room() int64 {
	bytes := z.l.o.SegmentBytes / zerosFreeDivisor
	if z.l.lacks(2 * bytes) {
		return 0
	}
	return bytes
}

// write writes the next chunk. Unless a spare has merely found no space, a failure stops the log: the write may have
// taken the error of a commit's sync.
func (z *zeroer) write(zeros []byte) error {
	l := z.l
	l.maintenance.Lock() // keeps the file open
	defer l.maintenance.Unlock()
	l.mu.Lock()
	s, from := z.next()
	l.queue.zeroing, l.queue.zeroingFrom = s, from
	l.mu.Unlock()
	if s == nil {
		return nil
	}
	defer l.unblockCommit(&l.queue.zeroing)
	defer l.o.Slow.Begin(slow.NewSegment).End()
	to, before := min(from+int64(len(zeros)), s.Size), l.growth()
	err := z.unsynced.write(s, zeros[:to-from], from)
	if NoSpace(err) && l.allocator.withdrawSpare(s) {
		return err
	}
	if to == s.Size {
		disk.DropCache(s.file)
	}
	if err != nil {
		l.fail("write zeros to "+s.Path(), err)
	}
	s.unwritten, z.grown = to, l.growth()-before
	return err
}

// next chooses the next blocks to zero, so far ahead of the log's end that no commit should reach them during the
// write. Under Log.maintenance and Log.mu.
func (z *zeroer) next() (s *segment, from int64) {
	l := z.l
	lead := l.o.largeCommitBytes + 2*z.grown
	for _, s := range append([]*segment{l.active}, l.ready...) {
		if s == nil || l.failure.Load() != nil || (s == l.active && !disk.MayOverlap(s.file)) {
			continue
		}
		from := cmp.Or(s.unwritten, s.Size)
		if s == l.active {
			from = max(from, disk.BlockUp(l.pos+lead))
		}
		if from >= s.Size {
			continue
		}
		if z.pending = z.largeCommitExcess > 0; z.pending {
			break
		}
		return s, from
	}
	return nil, 0
}

// unblockCommit clears writeQueue.zeroing or unsynced, and starts the commit that has waited for it, if there is one.
func (l *Log) unblockCommit(blocker **segment) {
	q := &l.queue
	l.mu.Lock()
	var writers uint64
	if q.begun < len(q.writes) && q.behindZeros(&q.writes[q.begun]) {
		writers = q.writes[q.begun].writers
	}
	*blocker = nil
	l.awaitedWriters.Or(writers)
	if l.thread != nil && l.failure.Load() == nil {
		l.thread.begin()
	}
	l.mu.Unlock()
	l.wakeWriters(writers)
}
