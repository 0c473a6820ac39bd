package archive_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/test/testkit"
)

// story has every kind of upload: a first point, frames in steps and in blobs, a new segment, rewritten segments,
// frames that were rewritten before their upload, and expiry.
func (r *rig) story(round func()) {
	for range 3 {
		r.write(100)
		round()
	}
	for range 5 {
		r.c.MustProduce(r, "junk", 0, testkit.Counted(0, 900_000))
	}
	r.write(200_000)
	round()
	r.write(100)
	round()
	r.erase("junk")
	round()
	for range 3 {
		r.write(100)
		round()
		r.write(100)
		round()
		r.pass(keep * 2 / 3)
		r.c.MustProduce(r, "junk", 0, []byte("junk"))
		r.erase("junk")
		round()
	}
}

// A kill after a call leaves the bucket as that call has left it. So each such state must restore to a prefix that has
// all that was reported as backed up, and the next start must continue from it.
func TestEveryStateOfTheBucketRestores(t *testing.T) {
	if testing.Short() {
		t.Skip("restores a hundred times")
	}
	testkit.Slow(t)
	for seed := range uint64(testkit.BriefOrLong(1, 8)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			everyState(newRig(t), seed+1)
		})
	}
}

func everyState(r *rig, seed uint64) {
	type state struct {
		objects  map[string][]byte
		reported uint64
	}
	var states []state
	var reported uint64
	random := rand.New(rand.NewPCG(seed, 0))
	dead := false
	faults := map[string]int{}
	r.store.changed = func() { states = append(states, state{maps.Clone(r.store.objects), reported}) }
	r.store.fault = func() (refused, lost bool) {
		if dead || random.IntN(8) > 0 {
			return dead, false
		}
		fault := []string{"error", "lost response", "kill"}[(faults["error"]+faults["lost response"]+faults["kill"])%3]
		faults[fault]++
		dead = fault == "kill"
		return fault == "error", fault != "error"
	}
	r.story(func() {
		for try := 0; try == 0 || r.w.Stats.Failing(); try++ {
			r.store.mu.Lock()
			if dead {
				dead = false
				r.restart()
			}
			r.store.mu.Unlock()
			r.w.Round(r.Context())
			reported = max(reported, r.w.Stats.Index.Load())
			if try == 1000 {
				r.Fatalf("the writer does not recover:\n%s", &r.said)
			}
		}
	})
	end := r.index()
	if reported != end || r.store.calls["delete"] < 5 || len(faults) < 3 {
		r.Fatalf("index %d of %d after %v and %v", reported, end, r.store.calls, faults)
	}
	for i, s := range states {
		r.store = newStore(s.objects)
		if _, err := r.archive(r.store).Source(r.Context(), backup.Target{}); s.reported > 0 ||
			!errors.Is(err, archive.ErrEmpty) {
			r.mustRestore(r.store, s.reported)
		}
		r.restart()
		r.round()
		if i%testkit.BriefOrLong(8, 1) > 0 {
			continue
		}
		if _, got, err := r.restore(r.store, backup.Target{}); err != nil || got.Index != end {
			r.Fatalf("continued: %+v, %v", got, err)
		}
	}
	r.Logf("%d states, faults %v", len(states), faults)
}

func TestAnInterruptedRestoreBeginsAgain(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	r.story(r.round)
	dir := t.TempDir()
	a := r.archive(r.store)
	failed := 0
	for ; ; failed++ {
		left := failed
		r.store.mu.Lock()
		r.store.fault = func() (bool, bool) { left--; return left < 0, false }
		r.store.mu.Unlock()
		got, err := a.Restore(t.Context(), aof.OS(), dir, backup.Target{}, func(done, total int64) {})
		if err == nil && got.Index == r.index() && failed > 4 {
			return
		}
		if !errors.Is(err, errFault) {
			t.Fatalf("after %d failures: %+v, %v", failed, got, err)
		}
	}
}
