package aof_test

import (
	"math"
	"testing"
	"time"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// reclaimAt is a pass that may leave up to budget bytes until the rest of their segments has expired.
func (r *rig) reclaimAt(now time.Duration, f floors, budget int64) aof.Reclaimed {
	r.t.Helper()
	live := f.live().(aof.Floors)
	done, err := r.log.Reclaim(live, aof.ReclaimOptions{Floors: live, ExpiringBytes: budget, Now: time.Time{}.Add(now)})
	if err != nil {
		r.t.Fatal(err)
	}
	return done
}

// One stream's floor runs ahead of the other's, as those of a topic's partitions do.
func TestReclaimCopiesNothingThatIsAboutToExpire(t *testing.T) {
	t.Parallel()
	r := newRig(t, small)
	r.mixed(60, 2000)
	r.cover()
	r.log.SetTime(uint64(time.Hour.Milliseconds()))
	dropped, before := 0, r.fs.Traffic()
	for floor := uint64(1); floor < 100; floor++ {
		done := r.reclaimAt(time.Duration(floor)*10*time.Second, floors{one: floor + 10, two: floor}, math.MaxInt64)
		dropped += done.Dropped
		if done.Rewritten > 0 {
			t.Fatalf("at floor %d: %+v", floor, done)
		}
	}
	if dropped < 10 {
		t.Errorf("%d segments were dropped", dropped)
	}
	if read := r.fs.Traffic().Sub(before).ReadBytes; read > int64(dropped)*rigSegment/4 {
		t.Errorf("%d bytes were read to drop %d segments", read, dropped)
	}
}

func TestReclaimDoesNotWaitForExpiryForEver(t *testing.T) {
	const day = 24 * time.Hour
	for what, c := range map[string]struct {
		age, waits, then time.Duration
		budget           int64
	}{
		"new data":     {0, 10 * time.Second, time.Minute, math.MaxInt64},
		"a week old":   {7 * day, day, 2 * day, math.MaxInt64},
		"years old":    {1000 * day, day, 2 * day, math.MaxInt64},
		"a short disk": {7 * day, day, day, rigSegment / 4},
	} {
		t.Run(what, func(t *testing.T) {
			r := newRig(t, small)
			r.fill(4, 2000)
			r.cover()
			r.log.SetTime(uint64(c.age.Milliseconds()))
			f := floors{one: 8}
			first := r.reclaimAt(0, f, math.MaxInt64)
			want := aof.Reclaimed{Postponed: true, WaitFor: first.WaitFor, WaitsFrom: 1} // its sample is put off too
			mustEqual(t, first, want)
			want.WaitFor -= c.waits
			mustEqual(t, r.reclaimAt(c.waits, f, math.MaxInt64), want)
			mustEqual(t, r.reclaimAt(c.then, f, c.budget).Rewritten, 1)
			r.reopenAndExpect(map[record.Stream][]uint64{one: from(8, r.next[one])})
		})
	}
}

// A stream whose floor moves holds back only the segments that it is about to leave.
func TestReclaimDoesNotWaitForDistantExpiry(t *testing.T) {
	r := newRig(t, small)
	r.mixed(20, 2000)
	r.cover()
	if done := r.reclaimAt(0, floors{one: aof.AllDead, two: 1}, math.MaxInt64); done.Rewritten < 16 {
		t.Errorf("%+v", done)
	}
}

// Segments die one after the other, but for a few messages in each.
func TestReclaimSeldomCopiesSurvivorsAgain(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const (
		segmentBytes  = 1 << 20
		survivorBytes = 8000
		segments      = 64
	)
	r := newRig(t, func(o *aof.Options) { o.SegmentBytes, o.FrameBytesMax = segmentBytes, segmentBytes/4 })
	written := int64(0)
	for range segments {
		r.add(0, two, survivorBytes)
		r.loops[0].sub.CompleteAll()
		r.fill(r.log.Segments()+1, segmentBytes/8)
		r.cover()
		before := r.fs.Traffic()
		r.reclaim(floors{one: aof.AllDead}.live())
		written += r.fs.Traffic().Sub(before).WrittenBytes
	}
	if most := int64(6 * segments * survivorBytes); written > most {
		t.Errorf("%d bytes were written, want at most %d", written, most)
	}
	if n := r.log.Segments(); n > segments/4 {
		t.Errorf("%d files are left", n)
	}
	mustEqual(t, r.offsets(two), from(0, segments))
}

// The floor of stream one stands still, while a small record of stream two dies every day.
func TestAFewDeathsDoNotProlongAWait(t *testing.T) {
	const day = 24 * time.Hour
	r := newRig(t, small)
	r.many(two, 10, 16)
	r.fill(4, 2000)
	r.cover()
	r.log.SetTime(uint64((7 * day).Milliseconds()))
	for days := range uint64(3) {
		done := r.reclaimAt(time.Duration(days)*day, floors{one: 8, two: days + 1}, math.MaxInt64)
		mustEqual(t, done.Rewritten == 1, days == 2)
	}
}

// Half of an old log is deleted. While that is being rewritten, newer segments die.
func TestDeadSegmentsDoNotWaitForALongRewrite(t *testing.T) {
	r := newRig(t, small)
	r.mixed(12, 2000)
	r.cover()
	pass := func() aof.Reclaimed {
		done, err := r.log.Reclaim(floors{one: aof.AllDead}.live(), aof.ReclaimOptions{RewriteFor: time.Nanosecond})
		testkit.Must(t, err)
		return done
	}
	if done := pass(); !done.Unfinished || done.Files != 1 {
		t.Fatalf("the first pass: %+v", done)
	}
	r.fill(r.log.Segments()+7, 2000)
	r.cover()
	if done := pass(); !done.Unfinished || done.Files != 1 || done.Freed < 5*rigSegment {
		t.Fatalf("the second pass: %+v", done)
	}
	for pass().Unfinished {
	}
	r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, r.next[two])})
}
