package aof_test

import (
	"errors"
	"syscall"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
)

// quotaFS reports a lack of space as an exceeded quota.
type quotaFS struct{ aof.FS }

type quotaFile struct{ aof.File }

func (q quotaFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := q.FS.Open(path, mode)
	if err != nil || (mode != aof.Create && mode != aof.CreateBlocks) {
		return f, err
	}
	return quotaFile{f}, nil
}

func (q quotaFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := q.File.WriteAt(p, off)
	if errors.Is(err, syscall.ENOSPC) {
		err = syscall.EDQUOT
	}
	return n, err
}

// fullRig has filled its quota with two streams in turn. Another program has taken what was left.
func fullRig(t *testing.T, loops int) *rig {
	r := newRig(t, func(o *aof.Options) {
		o.FS, o.SegmentBytes = quotaFS{o.FS}, 1<<20
		o.CheckpointBytes = func() int64 { return 100 }
	})
	for range loops - 1 {
		r.addLoop()
	}
	r.mixed(5, 4000)
	r.fs.SetSpace(0)
	r.mixed(6, 4000)
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
	mustEqual(t, r.log.Shortage(), aof.NoData)
	r.unasked = true
	return r
}

// command appends a frame of size bytes that has no message.
func (r *rig) command(l *rigLoop, size int) {
	b := record.NewBatch()
	b.AppendCommand(record.SectionTopicCreate, one, 0,
		make([]byte, size-record.FrameHeaderBytes-record.SectionHeaderBytes))
	b.Done = func(_ *record.Batch, err error) { mustBe(r.t, err, nil) }
	l.w.Append(b)
	r.finishAll()
}

func TestReserveLetsSpaceComeBack(t *testing.T) {
	t.Parallel()
	r := fullRig(t, 1)
	r.cover()
	r.log.Step()
	r.reclaim(floors{two: aof.AllDead}.live())
	r.log.Step()
	mustBe(t, r.loops[0].w.Admit(), nil)
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one])})
}

// Each level leaves capacity for the next, and a batch of any size that was opened before the last one still fits.
func TestShortageRisesByLevels(t *testing.T) {
	t.Parallel()
	for loops := 1; loops <= 3; loops++ {
		r := fullRig(t, loops)
		for level := aof.NoData; level < aof.NoWrites; level++ {
			mustEqual(t, r.log.Shortage(), level)
			for r.log.Shortage() == level {
				for _, l := range r.loops {
					if r.log.Shortage() == level && l.w.ReserveSpace(rigFrame) {
						r.command(l, rigFrame)
					}
				}
			}
		}
		mustEqual(t, r.log.Durable(), r.log.LastIndex())
	}
}

func TestRenewKeepsCommandsFlowing(t *testing.T) {
	t.Parallel()
	r := fullRig(t, 1)
	for range 5 {
		for r.log.Shortage() == aof.NoData {
			r.command(r.loops[0], 4000)
		}
		mustBe(t, r.log.RollIntoReserve(floors{}.live()), nil)
		r.log.Step()
		r.cover()
		mustEqual(t, r.reclaim(floors{}.live()).Rewritten, 1)
		r.log.Step()
		mustEqual(t, r.log.Shortage(), aof.NoData)
	}
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one]), two: from(0, r.next[two])})
}

// What stays of a renewed segment is missing from the reserve. The rest must be held all the same.
func TestIncompleteReserveIsHeld(t *testing.T) {
	t.Parallel()
	r := fullRig(t, 1)
	for r.log.Shortage() == aof.NoData {
		r.command(r.loops[0], 4000)
	}
	mustBe(t, r.log.RollIntoReserve(floors{}.live()), nil)
	r.log.Step()
	r.cover()
	r.reclaim(floors{}.live())
	r.log.Step()
	r.fs.SetSpace(0) // the other program goes on writing
	r.reclaim(floors{two: aof.AllDead}.live())
	r.log.Step()
	mustBe(t, r.loops[0].w.Admit(), nil)
}

// Compression runs all the time, and what it borrows may not come back.
func TestCompressionLeavesSpaceForCheckpoints(t *testing.T) {
	t.Parallel()
	r := newRig(t, (*aof.Options).Compressing, func(o *aof.Options) {
		o.SegmentBytes, o.CheckpointBytes = 128<<10, func() int64 { return 100 }
	})
	for r.log.Segments() <= 2 {
		r.events(one, two)
	}
	r.cover()
	r.log.Step()
	r.fs.SetSpace(0)
	r.compress()
	if r.coldBytes() == 0 {
		t.Fatal("nothing was compressed")
	}
	r.fs.SetSpace(0) // another program is faster than the allocator
	r.events(one, two)
	r.cover()
}

// Segments that die as soon as they are sealed make the reserve's wanted size go up and down.
func TestReserveShrinksOnlyOnAShortDisk(t *testing.T) {
	const segmentBytes = 1 << 20
	r := newRig(t, func(o *aof.Options) {
		o.SegmentBytes, o.CheckpointBytes = segmentBytes, func() int64 { return 100 }
	})
	size := func() int {
		r.log.Step()
		b, _ := r.fs.Get(r.path(".reserve", 0))
		return len(b)
	}
	r.fill(2, 4000)
	r.cover()
	whole := size()
	mustEqual(t, r.reclaim(floors{one: aof.AllDead}.live()).Dropped, 1)
	mustEqual(t, size(), whole)
	r.fs.SetSpace(segmentBytes)
	if now := size(); now > whole-segmentBytes {
		t.Errorf("the reserve has %d of %d bytes", now, whole)
	}
}

// Rewriting a segment takes space in proportion to that segment, not to those that are made now.
func TestReserveFollowsSegmentsOfEarlierStarts(t *testing.T) {
	r := newRig(t, largeSegments, func(o *aof.Options) { o.CheckpointBytes = func() int64 { return 100 } })
	r.fill(2, 4000)
	r.o.SegmentBytes = rigSegment
	r.reopen()
	if b, _ := r.fs.Get(r.path(".reserve", 0)); len(b) < 8*rigSegment {
		t.Errorf("the reserve has %d bytes", len(b))
	}
}

// The disk has its spares, so it does not count as full, but a copy does not fit. Every pass would write one in vain.
func TestReserveServesADiskThatIsNearlyFull(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(o *aof.Options) {
		o.SegmentBytes, o.CheckpointBytes = 1<<20, func() int64 { return 100 }
	})
	r.mixed(3, 4000)
	r.cover()
	r.log.Step()
	r.fs.SetSpace(256 << 10)
	mustEqual(t, r.log.Full(), false)
	mustEqual(t, r.reclaim(floors{two: aof.AllDead}.live()).Rewritten, 2)
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one])})
}
