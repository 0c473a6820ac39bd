package aof_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof"
	"ayder/test/testkit"
)

const shortSegment = 256 << 10

// largeWrites each make a file that replaces another.
var largeWrites = map[string]func(*rig){
	"a rewrite":     func(r *rig) { r.reclaim(floors{two: aof.AllDead}.live()) },
	"a compression": func(r *rig) { r.compress() },
	"a checkpoint":  func(r *rig) { r.mustCheckpoint(r.log.Durable(), strings.Repeat("x", shortSegment)) },
}

// shortRig wants a spare, and has so many bytes free.
func shortRig(t *testing.T, free int64) *rig {
	r := newRig(t, (*aof.Options).Compressing, func(o *aof.Options) {
		o.SegmentBytes, o.CheckpointBytes = shortSegment, func() int64 { return 100 }
	})
	r.mixed(3, 4000)
	r.cover()
	r.log.Step()
	mustEqual(t, r.log.Roll(), true)
	r.fs.SetSpace(free)
	mustEqual(t, []any{r.log.ShortOfSpace(), r.log.SparesReady()}, []any{true, 0})
	return r
}

// stepDuring begins a step of the allocator at the first write of work, which waits for meanwhile.
func (r *rig) stepDuring(work func(*rig), meanwhile func()) {
	var allocator sync.WaitGroup
	var begun atomic.Bool
	r.fs.Pace(func(int) {
		if !begun.Swap(true) {
			allocator.Go(r.log.Step)
			meanwhile()
		}
	})
	defer allocator.Wait()
	work(r)
	mustEqual(r.t, begun.Load(), true)
}

func TestASpareThatFitsDoesNotWaitForALargeFile(t *testing.T) {
	t.Parallel()
	for what, work := range largeWrites {
		r := shortRig(t, 15*shortSegment/4)
		r.stepDuring(work, func() {
			testkit.Eventually(t, "a spare during "+what, func() bool { return r.log.SparesReady() == 1 })
		})
	}
}

func TestASpareThatDoesNotFitWaitsForALargeFile(t *testing.T) {
	t.Parallel()
	for what, work := range largeWrites {
		r := shortRig(t, 3*shortSegment/2)
		r.stepDuring(work, func() {
			time.Sleep(20 * time.Millisecond)
			if r.log.SparesReady() > 0 || r.log.Full() {
				t.Errorf("the allocator has not waited for %s", what)
			}
		})
	}
}

func TestANewSpareIsNotTakenOffWhatAPassHasFreed(t *testing.T) {
	t.Parallel()
	r := shortRig(t, 3*shortSegment)
	r.fs.SetSpace(-1)
	var done aof.Reclaimed
	before := r.log.DiskBytes()
	r.stepDuring(func(r *rig) { done = r.reclaim(floors{two: aof.AllDead}.live()) }, func() {
		testkit.Eventually(t, "a spare", func() bool { return r.log.SparesReady() == 1 })
	})
	mustEqual(t, done.Freed, before+shortSegment-r.log.DiskBytes())
}
