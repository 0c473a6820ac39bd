package aof_test

import (
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
)

// usualPass limits its reading, as a server's does unless somebody waits for it.
func (r *rig) usualPass(live aof.Liveness, dry bool) aof.Reclaimed {
	r.t.Helper()
	done, err := r.log.Reclaim(live, aof.ReclaimOptions{SampleBytes: 1 << 30, Dry: dry})
	testkit.Must(r.t, err)
	return done
}

// unevenSummaries has a summary for each of four segments. What the Liveness kills is little by number, and nearly all
// by size.
func unevenSummaries(t *testing.T) (*rig, aof.Liveness) {
	r := unevenRig(t, true)
	r.o.Summaries(1)
	r.reopen()
	mustEqual(t, len(r.summaries()), 4)
	return r, set(func(offset uint64) bool { return !isLarge(offset) })
}

// A cluster node makes both kinds of pass in turn, for as long as its newest list of keys awaits a checkpoint.
func TestDryAndRealPassesInTurnComeToRest(t *testing.T) {
	t.Parallel()
	r, newer := unevenSummaries(t)
	for range 4 {
		r.usualPass(floors{}.live(), false)
		r.usualPass(newer, true)
	}
	before := r.fs.Traffic()
	mustEqual(t, r.usualPass(floors{}.live(), false), aof.Reclaimed{})
	if done := r.usualPass(newer, true); done.Postponed || done.Waiting < 3*sampledSegment {
		t.Errorf("%+v", done)
	}
	mustEqual(t, r.fs.Traffic().Sub(before).ReadBytes, 0)
}

func TestSummariesTakeNoTurnsOnAFullDisk(t *testing.T) {
	t.Parallel()
	r, live := unevenSummaries(t)
	r.fs.SetSpace(0)
	for !r.log.Full() {
		r.add(0, two, 60_000)
		r.finishAll()
		r.log.Step()
	}
	if done := r.usualPass(live, true); done.Waiting < 3*sampledSegment {
		t.Errorf("%+v", done)
	}
}

func TestGapsInASummaryDoNotDelayReclaiming(t *testing.T) {
	t.Parallel()
	r, _ := unevenSummaries(t)
	_, _, err := r.log.Erase(aof.Erasure{Live: set(isLarge)}, r.log.Verifiable()[3])
	testkit.Must(t, err)
	for range 2 { // the first makes the last summary, and the second estimates it
		r.reclaim(set(isLarge))
	}
	mustEqual(t, r.usualPass(floors{one: aof.AllDead}.live(), false).Dropped, 4)
}
