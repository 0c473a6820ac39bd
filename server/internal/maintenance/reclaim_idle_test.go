package maintenance

import (
	"math"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/server/internal/compact"
	"ayder/test/testkit"
)

var deadStream, liveStream = record.Stream{Topic: 1}, record.Stream{Topic: 2}

// idleLog is a reclaimer, and a log that compresses after two hours of the test's time.
type idleLog struct {
	t      *testing.T
	r      *reclaimer
	node   *idleNode
	log    *aof.Log
	thread *aof.Thread
	now    time.Time
	next   uint64
}

func newIdleLog(t *testing.T) *idleLog {
	const segmentBytes, compressAfter = 128 << 10, 2 * time.Hour
	x, disk := &idleLog{t: t, now: time.Now()}, aoftest.NewMemFS(1)
	o := aof.Options{Dir: "data", FS: disk, SegmentBytes: segmentBytes, FrameBytesMax: 32 << 10}
	o.ColdBefore = func() uint64 { return uint64(x.now.Add(-compressAfter).UnixMilli()) }
	log, err := aof.Open(o, nil)
	testkit.Must(t, err)
	t.Cleanup(func() { log.Close() })
	m, node := newMaintainer(t, disk, log)
	m.SegmentBytes, m.CompressAfter = segmentBytes, compressAfter
	empty := &liveList{List: &compact.List{To: math.MaxUint64}}
	m.cleaner.lists.Store(&liveLists{of: map[record.Stream]*liveList{deadStream: empty}})
	x.r, x.node = &reclaimer{m: m}, node
	x.log, x.thread = log, log.NewThread(aof.ThreadOptions{})
	node.state.Sealed = 1
	return x
}

// fill writes a segment of that age, with the streams in turn.
func (x *idleLog) fill(age time.Duration, streams ...record.Stream) {
	for i := range 4 {
		b := record.NewBatch()
		b.TimeMs = uint64(x.now.Add(-age).UnixMilli())
		b.AppendRecord(streams[i%len(streams)], x.next, &record.Record{Value: make([]byte, 27<<10)})
		x.next++
		testkit.Must(x.t, x.thread.Append([]*record.Batch{b}))
	}
}

// cover adds a new segment, and both checkpoints in it.
func (x *idleLog) cover(sealed int) {
	x.fill(0, liveStream)
	testkit.Eventually(x.t, "all is on the disk", func() bool {
		return x.log.Durable() == x.next && len(x.log.Verifiable()) == sealed
	})
	for _, index := range []uint64{x.log.Durable() - 1, x.log.Durable()} {
		testkit.Must(x.t, x.log.WriteCheckpoint(index, []byte("state")))
	}
}

// pass ticks for some time, and reports whether anything is compressed then.
func (x *idleLog) pass(d time.Duration) bool {
	for end := x.now.Add(d); x.now.Before(end); x.now = x.now.Add(reclaimInterval) {
		x.r.tick(x.now)
	}
	stored, _ := x.log.Compressed()
	return stored > 0
}

func TestASegmentThatWaitsKeepsNoIdleNodeAtWork(t *testing.T) {
	x := newIdleLog(t)
	x.fill(70*time.Minute, liveStream, deadStream)
	x.cover(1)
	if x.pass(45*time.Minute) || x.node.lists != 1 {
		t.Errorf("while the segment waited for its compression, the keys were listed %d times", x.node.lists)
	}
	if !x.pass(7 * time.Minute) {
		t.Error("the wait has not ended")
	}
}

// Between two looks one segment that is due goes, and another becomes due.
func TestAnIdleNodeCompressesItsLastSegment(t *testing.T) {
	x := newIdleLog(t)
	x.fill(2*time.Hour+time.Second, deadStream)
	x.fill(2*time.Hour-30*time.Second, liveStream)
	x.cover(2)
	if !x.pass(3 * time.Minute) {
		t.Error("it stays plain")
	}
}

func TestAPassThatIsWaitedForGoesOnAfterItsTimeSlice(t *testing.T) {
	const segments = 6
	x := newIdleLog(t)
	x.r.m.rewriteFor = time.Nanosecond
	for range segments {
		x.fill(0, liveStream, deadStream)
	}
	x.cover(segments)
	before := x.log.SegmentPieceBytes()
	done := x.r.m.Reclaim()
	x.r.tick(x.now)
	<-done
	if freed := before - x.log.SegmentPieceBytes(); freed < segments*2*27<<10 {
		t.Errorf("%d of %d bytes are freed", freed, before)
	}
}

// A restart forgets the list, so the scan must not count while rewrites for it are left.
func TestAListWaitsUntilItsLastTimeSlice(t *testing.T) {
	const segments = 6
	x := newIdleLog(t)
	x.r.m.rewriteFor = time.Nanosecond
	for range segments {
		x.fill(0, liveStream, deadStream)
	}
	x.cover(segments)
	list := x.r.m.cleaner.lists.Load().of[deadStream]
	x.r.requested = true
	x.r.passIfDue(x.now)
	if !x.r.unfinished || !list.waits.Load() {
		t.Errorf("the pass is unfinished: %v, and the list waits: %v", x.r.unfinished, list.waits.Load())
	}
	x.r.m.Reclaim()
	x.r.tick(x.now)
	if list.waits.Load() {
		t.Error("it still waits after the last")
	}
}

// The last resorts of a full disk cost pipelines their input, so they must wait until all segments are sampled.
func TestAFullDiskIsNotHopelessWhileSamplesAreLeft(t *testing.T) {
	x, other := newIdleLog(t), record.Stream{Topic: 3}
	x.r.m.rewriteFor = time.Nanosecond
	x.fill(0, liveStream)
	x.fill(0, other)
	x.fill(0, deadStream)
	testkit.Eventually(t, "two segments are sealed", func() bool { return len(x.log.Verifiable()) == 2 })
	x.r.m.Node = noCheckpoints{x.node}
	floors := map[record.Stream]uint64{liveStream: 2, other: 6}
	helps, err := x.r.reclaimAll(func(s record.Stream) (uint64, bool) { return floors[s], true })
	if err != nil || !x.r.unfinished || !helps {
		t.Errorf("the pass is unfinished: %v, and may help: %v, %v", x.r.unfinished, helps, err)
	}
}

type noCheckpoints struct{ *idleNode }

func (noCheckpoints) CheckpointBoth() bool { return false }
