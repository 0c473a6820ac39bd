package aof_test

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// summarized is a replica whose segments 1, 6, 11 and 16, 21, 26 are in two summaries.
func summarized(t *testing.T) *rig {
	r := replica(t, rigSegment)
	r.o.Summaries(3)
	r.reopen()
	mustEqual(t, r.summaries(), []string{r.summary(1), r.summary(16)})
	return r
}

func (r *rig) summary(first int) string {
	return strings.TrimSuffix(r.segment(first), "aof") + "summary"
}

func (r *rig) summaries() []string {
	return slices.DeleteFunc(r.fs.Paths(), func(p string) bool { return !strings.HasSuffix(p, ".summary") })
}

func TestSummariesChangeNothingForReaders(t *testing.T) {
	r, plain := summarized(t), replica(t, rigSegment)
	for _, s := range []record.Stream{one, two} {
		got, _ := r.log.Stream(s)
		want, _ := plain.log.Stream(s)
		mustEqual(t, got, want)
		mustEqual(t, r.log.BytesFrom(s, 4), plain.log.BytesFrom(s, 4))
		r.read(s, r.next[s])
	}
	mustEqual(t, r.mustNotSkip(), 0)
	_, sidecars := r.log.Held()
	mustEqual(t, sidecars, 3)
	r.mustBeWhole()
}

func TestSummariesOfManyRunsAreMadeEarly(t *testing.T) {
	r := replica(t, rigSegment)
	before := r.log.IndexBytes()
	r.o.Summaries(64)
	r.o.SummaryBytes = 1
	r.reopen()
	mustEqual(t, r.summaries(), []string{r.summary(1)})
	runs, _ := r.log.Held()
	mustEqual(t, r.log.IndexBytes()*int64(runs+6), before*int64(runs)) // two streams, in one place instead of four
	r.mustBeWhole()
}

func TestSeekingByTimeThroughSummaries(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { seekThroughSummaries(t, func(*rig) {}) })
	t.Run("cold", func(t *testing.T) { seekThroughSummaries(t, (*rig).compress) })
}

func seekThroughSummaries(t *testing.T, prepare func(*rig)) {
	r := newRig(t, (*aof.Options).Compressing, func(o *aof.Options) { o.TailBytes = 1; o.Summaries(3) })
	const frames, ahead = 200, 170
	for ms := uint64(1); ms <= frames; ms++ {
		own := ms
		if ms == ahead {
			own = 1000
		}
		r.timed(ms, []uint64{own}, slices.Repeat([]uint64{ms}, 15))
		r.log.Step()
	}
	r.cover()
	prepare(r)
	r.reopen()
	reader := r.log.NewReader()
	defer reader.Close()
	seek := func(ms uint64) (read int64) {
		before := r.fs.Traffic()
		found, _ := r.since(reader, one, 0, frames, ms)
		mustEqual(t, found, min(ms, ahead)-1)
		return r.fs.Traffic().Sub(before).ReadBytes
	}
	if first, again := seek(1000), seek(1000); again > first/5 {
		t.Errorf("%d bytes read at first, and then %d", first, again)
	}
	for ms := uint64(1); ms <= frames; ms++ {
		seek(ms)
	}
}

// The first segment is known to be too old, but nothing says any more where it ends.
func TestSeekingByTimeDoesNotPassLostTables(t *testing.T) {
	r := newRig(t, func(o *aof.Options) { o.TailBytes = 1; o.Summaries(3) })
	for ms := uint64(1); ms <= 50; ms++ {
		r.timed(ms, slices.Repeat([]uint64{ms}, 15), nil)
		r.log.Step()
	}
	r.cover()
	r.reclaim(floors{}.live())
	lost := r.log.Verifiable()[:2]
	for _, first := range lost {
		r.fs.Delete(r.segment(int(first)))
		r.fs.Delete(r.sidecar(int(first)))
	}
	reader := r.log.NewReader()
	defer reader.Close()
	for range 2 {
		_, err := reader.ReadSince(one, 0, r.next[one], lost[1], func(record.Section) bool { return false })
		mustBe(t, err, aof.ErrDamaged)
	}
}

func TestADamagedSummaryIsMadeAgain(t *testing.T) {
	r := summarized(t)
	sound, _ := r.fs.Get(r.summary(1))
	for at := 0; at < len(sound); at += 7 {
		r.edit(r.summary(1), flip(at))
		r.reopen()
		again, _ := r.fs.Get(r.summary(1))
		mustEqual(t, again, sound)
	}
}

// A release that knows no summaries leaves them where they are when it rewrites their segments.
func TestASummaryOfOtherFilesIsNotUsed(t *testing.T) {
	r := summarized(t)
	stale, _ := r.fs.Get(r.summary(1))
	r.reclaim(floors{one: 3}.live())
	want, _ := r.log.Stream(one)
	mustEqual(t, want.First, 3)
	r.fs.Put(r.summary(1), stale)
	r.fs.Put(r.summary(2), stale)
	r.reopen()
	got, _ := r.log.Stream(one)
	mustEqual(t, got, want)
	mustEqual(t, r.summaries(), []string{r.summary(1), r.summary(16)})
}

func TestDamageUnderASummaryHidesNoMessage(t *testing.T) {
	t.Parallel()
	for _, lost := range [][]int{{1}, {6}, {11}, {1, 6}, {1, 11, 16}} {
		r, other := summarized(t), replica(t, 48<<10)
		for _, first := range lost {
			r.fs.Delete(r.sidecar(first))
			r.edit(r.segment(first), flip(inFrame(2)))
		}
		r.fs.Delete(r.sidecar(21)) // this one is rebuilt
		mustEqual(t, r.mustNotSkip(), 5*len(lost))
		mustEqual(t, r.reclaim(floors{}.live()).Dropped, 0)
		r.verifyAll()
		testkit.Must(t, r.refill(other))
		r.mustBeWhole()
	}
}

// The blocks of the first segment could still be read, but nothing says where the second one begins, until both
// are found to be sound.
func TestDamageOfColdSegmentsUnderASummaryHidesNoMessage(t *testing.T) {
	t.Parallel()
	r := summarized(t)
	r.o.Compressing()
	r.reopen()
	r.compress()
	r.reopen()
	for _, first := range []int{1, 6} {
		sound, _ := r.fs.Get(r.segment(first))
		r.fs.Delete(r.segment(first))
		r.fs.Delete(r.sidecar(first))
		mustBe(t, r.log.Verify(uint64(first)), aof.ErrDamaged)
		r.fs.Put(r.segment(first), sound)
	}
	mustEqual(t, r.mustNotSkip(), 10)
	r.verifyAll()
	mustEqual(t, r.mustNotSkip(), 0)
	r.mustBeWhole()
}

func TestDamageUnderASummaryGoesOnceItIsDead(t *testing.T) {
	r := summarized(t)
	r.fs.Delete(r.sidecar(6))
	r.fs.Delete(r.segment(6))
	mustEqual(t, r.reclaim(floors{one: 5, two: 5}.live()).Dropped, 2)
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(5, r.next[one]), two: from(5, r.next[two])})
}

// Both passes find as many dead bytes in the summary, but not in the same segments.
func TestWhatAnEarlierPassTookForDeadIsNotDropped(t *testing.T) {
	r := summarized(t)
	allNeeded := aof.ReclaimOptions{Needed: func() uint64 { return 1 }, NeededBytes: 1 << 30}
	_, err := r.log.Reclaim(floors{one: 3, two: 2}.live(), allNeeded)
	testkit.Must(t, err)
	r.reclaim(floors{one: 5}.live())
	mustEqual(t, r.offsets(two), from(0, r.next[two]))
}

func TestReadersMissNothingWhileSummariesComeAndGo(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(o *aof.Options) { o.TailBytes = 1; o.Summaries(3) })
	r.mixed(30, 3000)
	r.cover()
	var readers sync.WaitGroup
	var done atomic.Bool
	for range 2 {
		readers.Go(func() {
			reader := r.log.NewReader()
			defer reader.Close()
			for !done.Load() {
				n := uint64(0)
				_, err := reader.Read(two, 0, r.next[two], true, func(record.Section) bool { n++; return true })
				if err != nil || n != r.next[two] {
					t.Errorf("%d of %d messages: %v", n, r.next[two], err)
					return
				}
			}
		})
	}
	defer readers.Wait()
	defer done.Store(true)
	for floor := uint64(0); floor < r.next[one]; floor += 4 {
		r.reclaim(floors{one: floor}.live())
	}
}

func TestErasingOneStreamReadsNoTablesOfOthers(t *testing.T) {
	r := summarized(t)
	r.reclaim(floors{}.live()) // verifies the checkpoints
	erase := func(dead floors) int {
		only := func(s record.Stream, u aof.Usage) bool { return u.First < dead[s] }
		n, _, err := r.log.Erase(aof.Erasure{Live: dead.live(), Only: only}, 30)
		testkit.Must(t, err)
		return n
	}
	before := r.fs.Traffic()
	mustEqual(t, erase(floors{{Topic: 3}: 1}), 0)
	mustEqual(t, r.fs.Traffic().Sub(before).ReadBytes, 0)
	mustEqual(t, erase(floors{one: 4}), 2)
}
