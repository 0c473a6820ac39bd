package aof_test

import (
	"errors"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// The crash test with space given back in between: messages die, from the front of a stream or one here and one there,
// and the power goes at any step of dropping, rewriting and compressing. To what TestCrash asks for is added:
//
//   - every message that is not dead is there, wherever its segment went, and reads as it was written;
//   - Check finds nothing wrong at any moment.

// reclaiming makes a run give space back.
func reclaiming(r *crashRun) {
	r.segment, r.frameMax = 16<<10, 4<<10
	r.power = &stepFS{MemFS: r.fs, left: forever}
	r.dead = map[record.Stream]map[uint64]bool{}
}

const forever = 1 << 30

func TestReclaimCrash(t *testing.T) {
	testkit.Slow(t)
	withSeeds(t, crashSeedsMin, func(t *testing.T, first, end uint64) {
		var all aof.Reclaimed
		combined := 0
		for seed := first; seed < end; seed++ {
			var run *crashRun
			if err := runCrashOf(seed, nil, func(r *crashRun) { run = r; reclaiming(r) }); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			all.Dropped += run.gave.Dropped
			all.Rewritten += run.gave.Rewritten
			all.Compressed += run.gave.Compressed
			combined += run.combined
			all.Files += run.gave.Files
		}
		seeds := int(end - first)
		t.Logf("%d seeds: %+v; %d passes have rewritten and compressed at once", seeds, all, combined)
		if all.Dropped < seeds/4 || all.Rewritten < seeds/4 || all.Files == all.Rewritten ||
			all.Compressed < seeds/8 || combined < seeds/8 {
			t.Error("too little happened to show anything")
		}
	})
}

// The test has teeth.
func TestReclaimCrashNotices(t *testing.T) {
	testkit.Slow(t)
	if testing.Short() {
		t.Skip("needs hundreds of seeds")
	}
	t.Parallel()
	const seeds = 4 * crashSeedsMin
	for what, bug := range map[string]struct {
		plant func(*crashRun)
		first uint64 // where the search begins; if it takes long, put the seed that it logs here
	}{
		"a file that gets its name before it is durable":    {func(r *crashRun) { r.tune = skipRewriteSync }, 0},
		"segments removed before the one that has the rest": {func(r *crashRun) { r.tune = removeFirst }, 32},
		"segments rewritten that a restart needs":           {func(r *crashRun) { r.rewriteAll = true }, 0},
	} {
		noticed := false
		for i := uint64(0); i < seeds && !noticed; i++ {
			seed := (bug.first + i) % seeds
			err := runCrashOf(seed, nil, func(r *crashRun) { reclaiming(r); bug.plant(r) })
			if noticed = err != nil; noticed {
				t.Logf("%s: noticed with seed %d: %v", what, seed, err)
			}
		}
		if !noticed {
			t.Error("not noticed:", what)
		}
	}
}

// isDark reports that the power went in the middle of a step; what was in flight is gone.
func (r *crashRun) isDark() bool {
	if r.power != nil && r.power.left == 0 {
		r.power.left = forever
	} else if !r.dark {
		return false
	}
	r.killed, r.dark = false, false
	r.fs.FailWrite(0)
	r.fs.FailSync(0)
	r.fs.SetSpace(-1)
	for _, l := range r.loops {
		l.sub.Drop()
	}
	return true
}

// reclaim lets messages die and gives space back; one time in three the power goes meanwhile.
func (r *crashRun) reclaim() error {
	share := r.rng.IntN(6) // of everything dies
	for topic := range uint32(3) {
		for p := range uint32(crashStreamsPer) {
			r.die(record.Stream{Topic: topic + 1, Partition: p}, share)
		}
	}
	if r.rng.IntN(2) == 0 {
		if err := r.writeCheckpoint(); err != nil {
			return err
		}
	}
	if r.rng.IntN(3) == 0 {
		r.power.left = 1 + r.rng.IntN(40)
	}
	reclaim := r.log.Reclaim
	if r.rewriteAll {
		reclaim = r.log.RewriteAll
	}
	o := aof.ReclaimOptions{}
	if r.rng.IntN(3) == 0 {
		o = compressing
	}
	o.KeepBytes = r.rng.Int64N(2) * r.segment
	coldBefore, _ := r.log.Compressed()
	done, err := reclaim(r, o)
	r.gave.Dropped += done.Dropped
	r.gave.Rewritten += done.Rewritten
	r.gave.Files += done.Files
	r.gave.Compressed += done.Compressed
	if cold, _ := r.log.Compressed(); cold > coldBefore && done.Compressed == 0 {
		r.combined++
	}
	err = errors.Join(err, done.NotCompressed)
	if r.power.left == 0 {
		return nil
	}
	r.power.left = forever
	if errors.Is(err, aof.ErrFailed) || r.full || r.failed {
		return nil
	}
	return err
}

// die kills messages that are durable: all up to one, or some here and there.
func (r *crashRun) die(s record.Stream, share int) {
	u, ok := r.log.Stream(s)
	if !ok || r.log.Durable() < r.log.LastIndex() {
		return
	}
	if r.dead[s] == nil {
		r.dead[s] = map[uint64]bool{}
	}
	floor := u.First + r.rng.Uint64N(u.Next-u.First+1)
	if share > 3 {
		floor = u.Next - (u.Next-u.First)/8
	}
	for at := u.First; at < u.Next; at++ {
		if (share != 1 && at < floor) || (share < 2 && r.rng.IntN(3) == 0) {
			r.dead[s][at] = true
		}
	}
}

// Count implements aof.Liveness.
func (r *crashRun) Count(s record.Stream, first, next uint64) (n uint64) {
	for _, a := range r.Alive(nil, s, first, next) {
		n += a.Next - a.First
	}
	return n
}

// Alive implements aof.Liveness.
func (r *crashRun) Alive(dst []aof.Range, s record.Stream, first, next uint64) []aof.Range {
	for at := first; at < next; at++ {
		switch n := len(dst); {
		case r.dead[s][at]:
		case n > 0 && dst[n-1].Next == at:
			dst[n-1].Next++
		default:
			dst = append(dst, aof.Range{First: at, Next: at + 1})
		}
	}
	return dst
}
