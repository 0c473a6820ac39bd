package pacing

import (
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
	"ayder/internal/invariant"
	"ayder/internal/slow"
)

// Options are what a Budget asks of the log. The functions are called from any goroutine.
type Options struct {
	FS   disk.FS
	Slow *slow.Log // may be nil

	// Writing reports whether a commit is at the disk.
	Writing func() bool
	// Growth is how many bytes have been appended so far.
	Growth func() int64
	// Urgent reports whether a task must not rest at all, because writers would suffer more from its lateness.
	Urgent func(slow.Task) bool
	// ShortOfSpace reports whether removed files must be freed at once.
	ShortOfSpace func() bool
	// OnFailure is told if the disk fails while a file is shrunk.
	OnFailure func(error)
}

// Budget is one disk's time for background work. Any goroutine may use it. No lock is held during a piece, so one that
// hangs holds up no other.
type Budget struct {
	o        Options
	now      func() time.Duration
	sleep    func(time.Duration)
	shrinker shrinker
	lifted   atomic.Bool

	// Commits read and write these without a lock. An update that is lost does no harm.
	commitAt     atomic.Int64 // when the last one ended; 0: there was none
	commitBytes  average
	usualNs      average      // the time of those that met no piece
	delayPercent average      // by which the others took longer
	atDisk       atomic.Int32 // pieces
	pieceAt      atomic.Int64 // when the last one ended

	mu     sync.Mutex
	nextAt time.Duration // when the rests of all pieces so far are over
	tasks  [slow.TaskCount]account
}

// account is what one task has done, and how far it is behind its quota.
type account struct {
	Usage
	owed   int64         // bytes
	growth int64         // Options.Growth when owed was last brought up to date
	seenAt time.Duration // the same time
	ahead  int64         // bytes that one read needs to keep up (ahead.go)
}

func (a *account) pay(bytes int64) { a.owed = max(a.owed-bytes, 0) }

// Usage counts the bytes that a task has read, written or freed.
type Usage struct {
	Bytes  uint64
	Urgent uint64 // those of them for which it has cut a rest short
}

// average follows the last few samples.
type average struct{ atomic.Int64 }

func (a *average) add(sample int64) {
	old := a.Load()
	a.Store(old + (sample-old)/averageOver)
}

// New returns a budget that needs Close.
func New(o Options) *Budget {
	began := time.Now()
	b := &Budget{o: o, now: func() time.Duration { return time.Since(began) }, sleep: time.Sleep}
	b.shrinker.init(b)
	return b
}

// NoteCommit is called when a commit has ended. It does not block.
func (b *Budget) NoteCommit(took time.Duration, bytes int64) {
	now := b.now()
	b.commitAt.Store(int64(now))
	b.commitBytes.add(bytes)
	if b.atDisk.Load() == 0 && b.pieceAt.Load() < int64(now-took) {
		b.usualNs.add(int64(took))
		return
	}
	// A single stall of the disk must not count for more than a few commits that are merely late.
	const delayPercentMax = 100 * restFactorMax / restPerDelay
	b.delayPercent.add(min(100*int64(took)/max(b.usualNs.Load(), 1)-100, delayPercentMax))
}

// Lift ends all resting for good, as when the log is about to be closed.
func (b *Budget) Lift() { b.lifted.Store(true) }

// Close frees at once what is left of removed files.
func (b *Budget) Close() {
	b.Lift()
	b.shrinker.close()
}

// Usage returns the counts of each task.
func (b *Budget) Usage() (all [slow.TaskCount]Usage) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range all {
		all[i] = b.tasks[i].Usage
	}
	return all
}

// Idle reports that there is no producer to spare.
func (b *Budget) Idle() bool {
	last := time.Duration(b.commitAt.Load())
	return b.lifted.Load() || last == 0 || (b.now()-last >= QuietAfter && !b.o.Writing())
}

// UntilIdle is 0 if the log is idle, and otherwise the time after which it may be.
func (b *Budget) UntilIdle() time.Duration {
	if b.Idle() {
		return 0
	}
	return max(time.Duration(b.commitAt.Load())+QuietAfter-b.now(), restPoll)
}

// PieceBytes is the size of the next piece, in whole blocks.
func (b *Budget) PieceBytes() int64 {
	if b.Idle() {
		return quietPieceBytes
	}
	return min(max(disk.BlockUp(b.commitBytes.Load()), PieceBytesMin), pieceBytesMax)
}

// RestFactor is restFactor for the metrics. It is 0 while nothing rests.
func (b *Budget) RestFactor() int {
	if b.Idle() {
		return 0
	}
	return int(b.restFactor())
}

// restFactor is how many times as long as a piece the rest after it is.
func (b *Budget) restFactor() time.Duration {
	return time.Duration(min(max(b.delayPercent.Load()*restPerDelay/100, restFactorMin), restFactorMax))
}

// piece runs work, which moves so many bytes, when its turn has come.
func (b *Budget) piece(j *Job, bytes int64, work func() error) error {
	least := PieceInterval * time.Duration(bytes) / time.Duration(max(b.PieceBytes(), bytes))
	urgent := b.rest(j, bytes, b.schedule(least))
	if urgent {
		defer b.o.Slow.Begin(slow.Urgent).End()
	}
	began := b.now()
	b.atDisk.Add(1)
	err := work()
	ended := b.now()
	b.pieceAt.Store(int64(ended))
	b.atDisk.Add(-1)
	took := ended - began
	cost := max(took+min(took*b.restFactor(), restMax), least)

	b.mu.Lock()
	defer b.mu.Unlock()
	b.nextAt = min(b.nextAt+cost-least, began+max(cost, queueMax))
	b.count(j, bytes, urgent)
	return err
}

// schedule returns when a piece may begin, and keeps that much time free for it. So pieces go in order of arrival.
func (b *Budget) schedule(length time.Duration) (at time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at = max(b.nextAt, b.now())
	b.nextAt = at + length
	return at
}

// rest sleeps until a time, while there are producers. It reports whether the job was too urgent for that.
func (b *Budget) rest(j *Job, bytes int64, until time.Duration) (urgent bool) {
	if j.Quota != AtOnce {
		b.CheckMayWait(j.task)
	}
	for left := until - b.now(); left >= restMin && !b.Idle(); left = until - b.now() {
		if b.behind(j, bytes) || b.o.Urgent(j.task) {
			return true
		}
		b.sleep(min(left, restPoll))
	}
	return false
}

// CheckMayWait precedes a rest of a task, or a wait for it. In the invariants build it panics if that could hold up a
// write, whether or not any rest is due.
func (b *Budget) CheckMayWait(task slow.Task) {
	if invariant.HoldsCriticalLock() && !b.o.Urgent(task) {
		panic("bug: throttled work (" + task.String() + ") under a lock that writes may need")
	}
}

// behind reports whether a job's quota covers so many bytes more than it has done, or is as far ahead as it can be.
func (b *Budget) behind(j *Job, bytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return j.Quota == AtOnce || b.accountOf(j).owed >= min(max(bytes, 1), b.owedBytesMax(j))
}

// owedBytesMax still covers a long read when the one before it has been paid for. Under mu.
func (b *Budget) owedBytesMax(j *Job) int64 {
	return max(OwedPiecesMax*b.PieceBytes(), 2*b.tasks[j.task].ahead)
}

// count notes work that is done. Under mu.
func (b *Budget) count(j *Job, bytes int64, urgent bool) {
	a := b.accountOf(j)
	a.pay(bytes)
	a.Bytes += uint64(bytes)
	if urgent {
		a.Urgent += uint64(bytes)
	}
}

// accountOf returns the account of a job's task, with what the log has grown by since the last call. Under mu.
func (b *Budget) accountOf(j *Job) *account {
	a := &b.tasks[j.task]
	growth := b.o.Growth()
	now := b.now()
	a.owed = min(a.owed+max(j.Quota, 0)*(growth-a.growth), b.owedBytesMax(j))
	if now-a.seenAt > owedFor || a.seenAt == 0 {
		a.owed = 0
	}
	a.growth, a.seenAt = growth, now
	return a
}
