package aof_test

import (
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// oldestOfOne is what an owner needs of a replica's first two segments.
var oldestOfOne = map[record.Stream]aof.Range{one: {Next: 5}}

// loseFront removes the oldest segments and their sidecars, and opens the log again.
func (r *rig) loseFront(segments int) {
	r.t.Helper()
	firsts := r.log.Verifiable()[:segments]
	r.mustClose()
	for _, first := range firsts {
		r.fs.Delete(r.segment(int(first)))
		r.fs.Delete(r.sidecar(int(first)))
	}
	r.mustOpen()
}

func (r *rig) checkFront(needed map[record.Stream]aof.Range) {
	r.t.Helper()
	testkit.Must(r.t, r.log.CheckFront(func() map[record.Stream]aof.Range { return needed }))
}

func (r *rig) markers(kind string) []string {
	return slices.DeleteFunc(r.fs.Paths(), func(path string) bool {
		return !strings.HasPrefix(filepath.Base(path), kind+"-")
	})
}

func (r *rig) mustBeIncomplete(want bool) {
	r.t.Helper()
	c, err := r.log.Contents(nil)
	testkit.Must(r.t, err)
	mustEqual(r.t, c.Incomplete, want)
}

func TestALogKnowsWhatItHasDropped(t *testing.T) {
	r := replica(t, rigSegment)
	testkit.Must(t, r.log.DropBefore(11))
	r.crash()
	r.mustOpen()
	r.checkFront(oldestOfOne) // whatever the owner thinks
	r.mustBeIncomplete(false)

	r.loseFront(1)
	for range 2 { // the first start has not taken the loss for the truth
		r.checkFront(oldestOfOne)
		mustEqual(t, r.log.Damaged(), []uint64{11})
		r.mustBeIncomplete(true)
		r.reopen()
	}
}

// A restore, an install and an older release leave no marker, or one that is behind.
func TestALogLearnsWhereItBegins(t *testing.T) {
	r := replica(t, rigSegment)
	r.loseFront(2)
	r.checkFront(nil)
	r.mustBeIncomplete(false)
	r.reopen()
	r.checkFront(oldestOfOne)
	r.mustBeIncomplete(false)
}

func TestALostFrontIsRefilledInSegments(t *testing.T) {
	r, other := replica(t, rigSegment), replica(t, rigSegment)
	r.loseFront(6)
	r.checkFront(map[record.Stream]aof.Range{one: {Next: 15}, two: {Next: 15}})
	downAfter := func(from, to uint64) (*aof.Excerpt, error) {
		if from > 15 {
			return nil, errNames
		}
		return other.log.Excerpt(from, to)
	}
	if r.log.Refill(1, []aof.Source{downAfter}, func() error { return nil }) == nil {
		t.Fatal("a refill has done without a source")
	}
	mustEqual(t, r.log.Damaged(), []uint64{11})
	reader := r.log.NewReader()
	_, err := reader.Read(one, 0, 20, true, func(record.Section) bool { return true })
	reader.Close()
	mustBe(t, err, aof.ErrDamaged)
	r.mustBeIncomplete(true)

	testkit.Must(t, r.refill(other))
	r.mustBeIncomplete(false)
	r.mustBeWhole()
}

func TestALostFrontIsDroppedOnceItIsDead(t *testing.T) {
	r := replica(t, rigSegment)
	r.loseFront(2)
	r.checkFront(oldestOfOne)
	mustEqual(t, r.offsets(two), from(5, r.next[two])) // nothing of it was needed
	testkit.Must(t, r.log.DropLostFront(floors{one: 4}.live()))
	r.mustBeIncomplete(true)
	testkit.Must(t, r.log.DropLostFront(floors{one: 5}.live()))
	r.mustBeIncomplete(false)
	r.reopen()
	r.checkFront(oldestOfOne)
	mustEqual(t, len(r.log.Damaged()), 0)
}

// A quiet log makes no further checkpoint, and the older one has lost its frames anyway.
func TestALostFrontDoesNotWaitForTheOlderCheckpoint(t *testing.T) {
	r := replica(t, rigSegment)
	r.fs.Delete(filepath.Join(rigDir, "checkpoint-00000000000000000041.ckp"))
	testkit.Must(t, r.log.WriteCheckpoint(10, []byte("state")))
	r.loseFront(2)
	r.checkFront(oldestOfOne)
	testkit.Must(t, r.log.DropLostFront(floors{one: 5}.live()))
	r.mustBeIncomplete(false)
}

// A refill may bring what was deleted, from a node that has yet to erase it.
func TestAnErasureNamesALostFront(t *testing.T) {
	r := replica(t, rigSegment)
	r.loseFront(2)
	r.checkFront(oldestOfOne)
	_, left, err := r.log.Erase(aof.Erasure{Live: floors{one: 2}.live()}, 10)
	testkit.Must(t, err)
	if len(left) != 1 || left[0].Name != segmentName(1) {
		t.Fatalf("it has left %v", left)
	}
	mustBe(t, left[0].Err, aof.ErrDamaged)
}

func TestAStartKnowsWhatTheFilesRelyOn(t *testing.T) {
	for name, act := range map[string]func(*rig){
		"checkpoint": func(r *rig) { testkit.Must(r.t, r.log.WriteCheckpoint(42, []byte("state"))) },
		"drop":       func(r *rig) { testkit.Must(r.t, r.log.DropBefore(11)) },
		"rewrite":    func(r *rig) { r.reclaim(floors{two: aof.AllDead}.live()) },
	} {
		t.Run(name, func(t *testing.T) {
			r, committed := replica(t, rigSegment), uint64(42)
			r.o.Committed = func() uint64 { return committed }
			r.reopen()
			committed = r.put(300)
			r.put(300)
			mustEqual(t, len(r.markers("committed")), 0) // a commit costs nothing
			act(r)
			r.crash()
			r.mustOpen()
			mustEqual(t, r.log.ReliesOn(), 43)
			c, err := r.log.Contents(func() uint64 { return 42 })
			testkit.Must(t, err)
			mustEqual(t, c.Incomplete, true)
		})
	}
}

// A leader applies what only its followers have on their disks.
func TestACheckpointWaitsForTheFramesThatItReflects(t *testing.T) {
	var committed atomic.Uint64
	log, err := aof.Open(aof.Options{
		FS: aoftest.NewMemFS(1), Dir: rigDir, SegmentBytes: rigSegment, Committed: committed.Load,
	}, nil)
	testkit.Must(t, err)
	defer log.Close()
	thread := log.NewThread(aof.ThreadOptions{})
	for _, place := range []func([]*record.Batch) error{thread.Append, thread.Place} {
		thread.WaitDurable(committed.Load())
		b := record.NewBatch()
		b.Load(&record.Header{Kind: record.KindBatch, Term: 1}, nil)
		testkit.Must(t, place([]*record.Batch{b}))
		committed.Store(b.Index)
	}
	testkit.Must(t, log.WriteCheckpoint(1, []byte("state")))
	mustEqual(t, log.Durable(), 2)
}

func TestTheMarkersOfAnotherLogSayNothing(t *testing.T) {
	r, other := replica(t, rigSegment), replica(t, rigSegment)
	other.o.Committed = func() uint64 { return 42 }
	other.reopen()
	testkit.Must(t, other.log.DropBefore(11))
	for _, path := range slices.Concat(other.markers("begin"), other.markers("committed")) {
		r.fs.Put(path, nil)
	}
	r.loseFront(2)
	r.checkFront(oldestOfOne)
	mustEqual(t, r.log.Damaged(), []uint64{1})
	mustEqual(t, r.log.ReliesOn(), 0)
}

// A spare keeps the log's id, although the log begins anew.
func TestAnEmptiedLogForgetsItsMarkers(t *testing.T) {
	r := replica(t, rigSegment)
	r.o.Committed = func() uint64 { return 42 }
	r.reopen()
	testkit.Must(t, r.log.DropBefore(11))
	r.mustClose()
	for _, path := range r.fs.Paths() {
		if slices.Contains([]string{".aof", ".idx", ".ckp"}, filepath.Ext(path)) {
			r.fs.Delete(path)
		}
	}
	log, err := aof.Open(aof.Options{FS: r.fs, Dir: rigDir, SegmentBytes: rigSegment}, nil)
	testkit.Must(t, err)
	defer log.Close()
	mustEqual(t, log.ReliesOn(), 0)
	mustEqual(t, len(r.markers("begin")), 0)
}
