package aof_test

import (
	"math"
	"sync"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

// roomyFS does not tell that its space is running out, as under a user's quota. Its held files go slowly.
type roomyFS struct{ *aoftest.MemFS }

type slowlyFreed struct{ aof.Held }

func (roomyFS) Space(string) (free, size uint64) { return 1 << 40, 1 << 41 }

func (r roomyFS) Hold(path string) (aof.Held, error) {
	held, err := r.MemFS.Hold(path)
	return slowlyFreed{held}, err
}

func (f slowlyFreed) Alone() (bool, error) {
	time.Sleep(50 * time.Millisecond)
	return f.Held.Alone()
}

// atItsQuota returns a log that has no byte to spare, and does not know yet.
func atItsQuota(t *testing.T) *rig {
	r := newRig(t, func(o *aof.Options) {
		o.FS, o.SegmentBytes = roomyFS{o.FS.(*aoftest.MemFS)}, 256<<10
		o.CheckpointBytes = func() int64 { return 100 }
	})
	r.fill(3, 8000)
	r.log.Step()
	r.fs.Put(rigDir+"/old", make([]byte, 1<<20))
	r.log.FreeGently()
	r.fs.SetSpace(0)
	return r
}

func TestTheReserveIsFreedAtOnce(t *testing.T) {
	r := atItsQuota(t)
	r.mustCheckpoint(r.log.Durable(), "state")
}

func TestSpaceThatIsBeingFreedIsNoFullDisk(t *testing.T) {
	t.Parallel()
	r := atItsQuota(t)
	mustEqual(t, r.log.Roll(), true)
	testkit.Must(t, r.log.Background(slow.Delete).Remove(rigDir+"/old"))
	r.log.Step()
	mustEqual(t, r.log.Shortage(), aof.NoShortage)
	r.log.Step()
	mustEqual(t, r.log.SparesReady(), 1)
}

// Removing many segments takes long, and a follower may come back meanwhile.
func TestRemovingStopsAtWhatHasBecomeNeeded(t *testing.T) {
	r := newRig(t, small)
	r.fill(24, 8000)
	r.cover()
	needed := func() uint64 {
		if r.log.FirstIndex() == 1 {
			return math.MaxUint64
		}
		return 1
	}
	o := aof.ReclaimOptions{Needed: needed, NeededBytes: math.MaxInt64}
	done, err := r.log.Reclaim(floors{one: r.next[one]}.live(), o)
	if err != nil || done.Dropped != aof.DropsAtOnce || !done.Postponed {
		t.Errorf("%+v, %v", done, err)
	}
}

// On a slow machine every rest is over before the next piece, so none is cut short. This test therefore looks at what
// the budget is told, and those of package pacing show in simulated time that an urgent task does not rest.
func TestCompressionHurriesAndGivesWayToAnErasure(t *testing.T) {
	r := newRig(t, small, (*aof.Options).Compressing)
	r.fill(4, 3000)
	r.cover()
	var eraser sync.WaitGroup
	var syncs, urgentSyncs int
	erase := sync.OnceFunc(func() {
		mustEqual(t, r.log.Urgent(slow.Compression), false)
		eraser.Go(func() { _, _, _ = r.log.SealForErasure(aof.Erasure{}, 0) })
		testkit.Eventually(t, "the erasure", r.log.Erasing)
	})
	r.fs.Pace(func(int) {
		erase()
		syncs++
		if r.log.Urgent(slow.Compression) {
			urgentSyncs++
		}
	})
	o := compressing
	o.CompressFor = time.Hour
	done, err := r.log.Reclaim(floors{}.live(), o)
	eraser.Wait()
	r.fs.Pace(nil)
	if u := r.log.Housekeeping()[slow.Compression]; err != nil || u.Bytes == 0 || syncs == 0 || urgentSyncs < syncs {
		t.Errorf("it was urgent at %d of %d syncs: %+v, %v", urgentSyncs, syncs, u, err)
	}
	mustEqual(t, []any{done.Compressed, r.log.Urgent(slow.Compression)}, []any{1, false})
	done, err = r.log.Reclaim(floors{}.live(), o)
	mustEqual(t, []any{done.Compressed, err}, []any{2, nil})
}

// A paced checkpoint may last for several segments, and each keeps its memory until it has a sidecar.
func TestSegmentsAreIndexedDuringACheckpoint(t *testing.T) {
	checkpoint := make(chan struct{})
	l, err := aof.Open(aof.Options{
		Dir: rigDir, FS: aoftest.NewMemFS(1), SegmentBytes: rigSegment, FrameBytesMax: rigFrame,
		OnSealed: func(uint64) { <-checkpoint },
	}, nil)
	testkit.Must(t, err)
	defer l.Close()
	defer close(checkpoint)
	thread := l.NewThread(aof.ThreadOptions{})
	for offset := uint64(0); l.Segments() < 4; offset++ {
		b := record.NewBatch()
		b.AppendRecord(one, offset, &record.Record{Value: make([]byte, 7000)})
		testkit.Must(t, thread.Append([]*record.Batch{b}))
	}
	testkit.Eventually(t, "three sidecars", func() bool { return len(l.Verifiable()) == 3 })
}
