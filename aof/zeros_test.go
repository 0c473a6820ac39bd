package aof_test

import (
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const (
	zerosSegment = 512 << 10
	largeFrame   = 32 << 10
	smallFrame   = 200
)

// byCommitSize is a log for which a commit of two blocks is neither large nor small.
func byCommitSize(o *aof.Options) {
	o.SegmentBytes, o.FrameBytesMax = zerosSegment, 2*largeFrame
	o.LargeCommits(2 * aof.BlockBytes)
}

// zerosDuring returns the bytes written beside commits, in whole segments.
func zerosDuring(r *rig, work func()) int64 {
	extra := func() int64 { return r.fs.Traffic().WrittenBytes - int64(r.log.Stats().WrittenBytes.Load()) }
	before := extra()
	work()
	return (extra() - before + zerosSegment/2) / zerosSegment
}

// becomeSmall makes as many small commits as outweigh all large ones.
func becomeSmall(r *rig) {
	for range 2 * zerosSegment / aof.BlockBytes {
		r.put(smallFrame)
	}
}

func runSteps(l *aof.Log) {
	for range 20 {
		l.Step()
	}
}

func TestZerosFollowTheSizeOfCommits(t *testing.T) {
	t.Parallel()
	r := newRig(t, byCommitSize)
	mustEqual(t, zerosDuring(r, func() { r.fill(5, largeFrame) }), 0)
	mustEqual(t, zerosDuring(r, func() { r.put(smallFrame); runSteps(r.log) }), 0)

	becomeSmall(r)
	mustEqual(t, zerosDuring(r, func() { runSteps(r.log) }), 2) // the rest of the active segment, and the spare
	mustEqual(t, zerosDuring(r, func() { r.fill(7, 1000) }), 2)
	before := r.fs.Traffic().WrittenBytes
	r.reopen()
	mustEqual(t, r.fs.Traffic().WrittenBytes-before < zerosSegment/2, true)

	r.fill(10, largeFrame)
	before = r.fs.Traffic().WrittenBytes
	r.reopen()
	mustEqual(t, r.fs.Traffic().WrittenBytes-before > zerosSegment, true)
	r.read(one, r.next[one])
}

// withoutFallocate is a file system whose files cannot be allocated ahead.
type withoutFallocate struct{ aof.FS }

func (w withoutFallocate) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := w.FS.Open(path, mode)
	return struct{ aof.File }{f}, err
}

func TestZerosTakeTheSpaceWithoutFallocate(t *testing.T) {
	r := newRig(t, byCommitSize, func(o *aof.Options) { o.FS = withoutFallocate{o.FS} })
	mustEqual(t, zerosDuring(r, func() { r.fill(5, largeFrame) }), 5)
}

func TestAllocatedSparesTakeTheirSpace(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(3, largeFrame)
	r.fs.SetSpace(0)
	for r.loops[0].w.Admit() == nil {
		r.put(largeFrame)
		r.log.Step()
	}
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
	mustEqual(t, r.log.Segments(), 4)
}

func TestNoZerosAreMadeUpOnAFullDisk(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(3, largeFrame)
	becomeSmall(r)
	r.fs.SetSpace(0)
	mustEqual(t, zerosDuring(r, func() { runSteps(r.log) }), 0)
}

// duringZeros runs a step of the log's goroutines, and f in the middle of its write of zeros, if there is one.
func duringZeros(fs *aoftest.MemFS, l *aof.Log, f func()) (ran bool) {
	fs.Pace(func(int) {
		if !ran && l.Zeroing() {
			ran = true
			f()
		}
	})
	defer fs.Pace(nil)
	l.Step()
	return ran
}

func TestCommitWaitsForZerosInItsWay(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(3, largeFrame)
	becomeSmall(r)
	l := r.loops[0]
	ran := duringZeros(r.fs, r.log, func() {
		r.put(smallFrame)
		mustEqual(t, r.log.Durable(), r.log.LastIndex())
		r.add(0, one, largeFrame)
		mustEqual(t, l.sub.Held(), 0)
		l.wakes = 0
	})
	mustEqual(t, ran, true)
	mustEqual(t, l.wakes, 1)
	l.w.Flush()
	l.sub.CompleteAll()
	last := r.log.LastIndex()
	r.crash()
	r.mustOpen()
	mustEqual(t, r.log.LastIndex(), last)
}

func TestThreadWaitsForZerosInItsWay(t *testing.T) {
	x := newFollower(t, byCommitSize)
	next := uint64(0)
	put := func(size int) (written bool) {
		b := record.NewBatch()
		b.AppendRecord(one, next, &record.Record{Value: make([]byte, size)})
		next++
		testkit.Must(t, x.thread.Append([]*record.Batch{b}))
		f, p, off, ok := x.thread.Current()
		if ok {
			_, err := f.WriteAt(p, off)
			x.thread.Written(err)
		}
		return ok
	}
	for x.log.Segments() < 3 {
		put(largeFrame)
		x.log.Step()
	}
	for range 2 * zerosSegment / aof.BlockBytes {
		put(smallFrame)
	}
	mustEqual(t, duringZeros(x.fs, x.log, func() { mustEqual(t, put(largeFrame), false) }), true)
	_, _, _, begun := x.thread.Current()
	mustEqual(t, begun, true)
}

// Linux may skip the sync of a commit that merely overwrites, and leave the zeros' metadata in memory.
func TestCommitsOnASparesZerosSurviveAPowerCut(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(4, 1000)
	for range 20 {
		r.put(1000)
	}
	last := r.log.LastIndex()
	r.crash()
	r.mustOpen()
	mustEqual(t, r.log.LastIndex(), last)
}

func TestCommitWaitsForTheSyncOfASparesZeros(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(3, largeFrame)
	becomeSmall(r)
	l, rolled := r.loops[0], false
	r.fs.Pace(func(int) {
		if rolled || !r.log.ZerosUnsynced() {
			return
		}
		rolled, r.unasked = true, true
		for segments := r.log.Segments(); r.log.Segments() == segments; {
			l.sub.CompleteAll()
			r.add(0, one, largeFrame)
		}
		mustEqual(t, l.sub.Held(), 0)
		l.wakes = 0
	})
	r.log.Step()
	mustEqual(t, rolled, true)
	mustEqual(t, l.wakes, 1)
	l.w.Flush()
	mustEqual(t, l.sub.Held(), 1)
}

func TestASparesZerosShareOneSync(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(3, largeFrame)
	becomeSmall(r)
	before := r.fs.Traffic().Syncs
	mustEqual(t, zerosDuring(r, func() { runSteps(r.log) }), 2)
	mustEqual(t, r.fs.Traffic().Syncs-before, 1)
}

func TestBesideProducersASparesZerosKeepPaceWithTheLog(t *testing.T) {
	const segment, chunk = 16 * aof.ZeroChunkBytes, aof.ZeroChunkBytes
	r := newRig(t, func(o *aof.Options) { o.SegmentBytes = segment })
	r.put(smallFrame)
	r.log.Step()
	mustEqual(t, r.log.Roll(), true)
	r.log.StepIndexer()
	r.log.StepAllocator()
	var last int64
	r.log.WhileZerosWait(func(end, zeroed int64) {
		if zeroed < end || zeroed > end*5/4+2*chunk {
			t.Fatalf("the log ends at %d, and the spare has zeros up to %d", end, zeroed)
		}
		last = end
		r.put(3000)
	})
	before := r.fs.Traffic().Syncs
	r.log.Step()
	mustEqual(t, r.log.Prepared(), true)
	mustEqual(t, r.fs.Traffic().Syncs-before, 1)
	if last < segment*2/3 || last > segment*4/5 {
		t.Errorf("the last zeros have waited for byte %d of %d", last, segment)
	}
}

func TestAFailedSyncOfZerosStopsTheLog(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(3, largeFrame)
	becomeSmall(r)
	r.fs.FailSync(1)
	r.log.Step()
	mustBe(t, r.log.Err(), aof.ErrFailed)
}

// A failed write may have taken the error of a commit's sync with it.
func TestFailedZerosStopTheLog(t *testing.T) {
	r := newRig(t, byCommitSize)
	r.fill(3, largeFrame)
	becomeSmall(r)
	r.fs.FailAnyWrite(1)
	r.log.Step()
	mustBe(t, r.log.Err(), aof.ErrFailed)
}

// Spares take nothing from the newest segments' memory, however many there are.
func TestTailDoesNotDependOnSpares(t *testing.T) {
	for _, frame := range []int{rigFrame, rigSegment * 3 / 4} {
		r := newRig(t, func(o *aof.Options) { o.TailBytes, o.FrameBytesMax = 4*rigSegment, frame })
		for range 3 {
			r.fill(r.log.Segments()+4, 3000)
			runSteps(r.log)
			inUse, reused := r.log.Images()
			mustEqual(t, inUse, 2)
			mustEqual(t, reused, append([]bool{true}, make([]bool, r.log.SparesReady()-1)...))
		}
	}
}
