package aof_test

import (
	"math/rand/v2"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
)

func rigOfLoops(t *testing.T, loops, inFlight int) *rig {
	r := newRig(t, func(o *aof.Options) { o.WritersMax, o.InFlightMax = loops, inFlight })
	for range loops - 1 {
		r.addLoop()
	}
	r.log.Step()
	return r
}

// addOwn appends a frame to a stream of loop n alone.
func (r *rig) addOwn(n, size int) { r.add(n, record.Stream{Topic: uint32(10 + n)}, size) }

func (r *rig) writesHeld() (n int) {
	for _, l := range r.loops {
		n += l.sub.Held()
	}
	return n
}

// finishAll gives the loops turns until everything is durable.
func (r *rig) finishAll() {
	for range 2 * (r.log.LastIndex() - r.log.Durable() + 1) {
		for _, l := range r.loops {
			l.sub.CompleteAll()
			l.w.Deliver()
			l.w.Flush()
		}
	}
	mustEqual(r.t, r.log.Durable(), r.log.LastIndex())
}

func TestLoopsShareOneWrite(t *testing.T) {
	r := rigOfLoops(t, 7, 1)
	for n := range 7 {
		r.addOwn(n, 200)
	}
	mustEqual(t, r.writesHeld(), 1)
	first := r.loops[0]
	first.sub.Complete(0)
	first.w.Flush()
	mustEqual(t, []any{first.w.InFlight(), first.w.Writing(), r.log.Durable()}, []any{0, true, 1})
	first.sub.Complete(0)
	mustEqual(t, []uint64{r.log.Durable(), r.log.Stats().Commits.Load()}, []int{7, 2})
	mustEqual(t, r.log.Stats().PaddingBytes.Load(), 4096-200)
	for n, l := range r.loops[1:] {
		l.w.Deliver()
		mustEqual(t, []any{l.wakes, indexes(l.done)}, []any{1, []int{n + 2}})
	}
	r.crash()
	r.mustOpen()
	mustEqual(t, r.log.LastIndex(), 7)
}

func TestNextWriteWaitsForTheLoopsThatWereAnswered(t *testing.T) {
	r := rigOfLoops(t, 3, 1)
	for n := range 3 {
		r.addOwn(n, 200)
	}
	r.loops[0].sub.Complete(0)
	r.loops[0].w.Flush()
	r.loops[0].sub.Complete(0)
	r.loops[1].w.Deliver()
	r.addOwn(1, 200)
	mustEqual(t, r.writesHeld(), 0)
	r.loops[2].w.Flush()
	mustEqual(t, r.writesHeld(), 1)
}

func TestSmallCommitGathersBesideALargeOne(t *testing.T) {
	r := rigOfLoops(t, 4, 2)
	for n := range 4 {
		r.addOwn(n, 200)
	}
	mustEqual(t, r.writesHeld(), 2) // two lone producers do not wait for each other
	for _, l := range r.loops[:2] {
		l.sub.Complete(0)
		l.w.Flush()
	}
	r.addOwn(0, 200)
	mustEqual(t, r.writesHeld(), 1)
	r.addOwn(1, 200)
	mustEqual(t, r.writesHeld(), 2)
}

func TestSparesDoNotDependOnTheLoops(t *testing.T) {
	mustEqual(t, rigOfLoops(t, 64, 2).log.DiskBytes(), rigOfLoops(t, 1, 2).log.DiskBytes())
}

// Whatever was claimed fits, in any order, although no spare can be made any more.
func TestClaimedBatchesAlwaysFit(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		r, rng := rigOfLoops(t, 16, 2), rand.New(rand.NewPCG(seed, 0))
		r.put(200)
		r.log.Step()
		r.fs.SetSpace(0)
		r.unasked = true
		rolls := seed%4 == 0
		for r.loops[0].w.Admit() == nil {
			sizes := map[int]int{}
			for n, l := range r.loops {
				if size := 200 + rng.IntN(rigFrame-199); l.w.ReserveSpace(size) {
					sizes[n] = size
				}
			}
			if rolls {
				r.log.Roll()
			}
			for _, n := range rng.Perm(len(r.loops)) {
				if sizes[n] > 0 {
					r.addOwn(n, sizes[n])
				}
			}
			r.finishAll()
		}
		r.log.Step()
		if !rolls && r.log.Shortage() == aof.NoWrites {
			t.Fatalf("seed %d: data has taken the capacity of deletions", seed)
		}
		r.log.Abandon()
	}
}

func TestRefusedClaimIsWoken(t *testing.T) {
	r := rigOfLoops(t, 16, 2)
	n := 0
	for r.loops[n].w.ReserveSpace(rigFrame) {
		n++
	}
	r.loops[0].w.Release()
	mustEqual(t, []any{r.loops[n].wakes, r.loops[n].w.ReserveSpace(rigFrame)}, []any{1, true})
}

// A batch that was opened before the disk was found full takes data, so it must not grow into the capacity of
// deletions.
func TestOpenBatchLeavesTheSpaceForDeletions(t *testing.T) {
	r := rigOfLoops(t, 2, 2)
	r.fs.SetSpace(0)
	r.unasked = true
	early, other := r.loops[0].w, r.loops[1].w
	mustEqual(t, early.ReserveSpace(200), true)
	for other.ReserveSpace(aof.BlockBytes) {
		r.addOwn(1, aof.BlockBytes)
		r.finishAll()
	}
	r.log.Step()
	mustEqual(t, []bool{r.log.Full(), early.ReserveSpace(rigFrame)}, []bool{true, false})
	early.Release()
	mustEqual(t, early.ReserveSpace(rigFrame), true) // for deletions
}
