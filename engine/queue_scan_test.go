package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"ayder/test/testkit"
)

const jobBytesOf256MiB = 30_198_988

func inOrder(s *QueueSettings) { s.Ordered, s.MaxInFlight = true, queueInFlightMax }

// Each key has a job for each day, at its own time of day.
func TestJobsOfManyKeysThatComeDueInAnyOrderCostLinearReads(t *testing.T) {
	testkit.Slow(t)
	const days, dayMs = 8, 1000
	const steps, bytesPerKey = 100, 600 // as 50,000 keys in 256 MiB
	for _, keys := range []uint64{1000, 4000} {
		r := newBacklogRig(t, int64(keys)*bytesPerKey, true)
		startMs := r.now + 1
		r.key = func(offset uint64) string { return strconv.FormatUint(offset%keys, 10) }
		r.dateMs = func(offset uint64) uint64 { return startMs + offset/keys*dayMs + mix(1, offset%keys)%dayMs }
		r.add(keys * days)
		done := 0
		for range days*steps + 2 {
			done += len(r.workOff())
			r.later(dayMs / steps)
		}
		if done != int(keys*days) || r.reads > 3*done {
			t.Errorf("%d keys: %d reads for %d jobs", keys, r.reads, done)
		}
		r.mustBeEmpty()
	}
}

// A new leader has no trails, so it must share its searches among the keys, in whatever order these ask for one.
func TestSearchesOfManyKeysCostLinearReads(t *testing.T) {
	testkit.Slow(t)
	keys := testkit.BriefOrLong[uint64](120, 2000)
	random := rand.New(rand.NewPCG(1, 2))
	rounds := func(offset uint64) uint64 { return offset % keys }
	anyKey := func(offset uint64) uint64 { return mix(1, offset) % keys }
	oldest := func([]Receipt) int { return 0 }
	backwards := func(held []Receipt) int { return len(held) - 1 }
	anyJob := func(held []Receipt) int { return random.IntN(len(held)) }
	for name, c := range map[string]struct {
		key     func(offset uint64) uint64
		each    uint64
		pick    func(held []Receipt) int // the job that ends next
		drifts  bool                     // else each key ends one job before any ends two
		atLimit bool
	}{
		"forwards":           {key: rounds, each: 4, pick: oldest},
		"backwards":          {key: rounds, each: 4, pick: backwards},
		"long and backwards": {key: rounds, each: 50, pick: backwards},
		"in any order":       {key: anyKey, each: 20, pick: anyJob},
		"at a limit":         {key: anyKey, each: 20, pick: anyJob, atLimit: true},
		"one after another":  {key: rounds, each: 50, pick: backwards, drifts: true},
		"at unequal speeds": {key: anyKey, each: 50, drifts: true, pick: func(held []Receipt) int {
			return max(anyJob(held), anyJob(held), anyJob(held))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newWorld(t, Config{JobBytesMax: int64(keys) * 600}).backlogRig("t", 1, inOrder)
			r.key = func(offset uint64) string { return strconv.FormatUint(c.key(offset), 10) }
			r.add(keys * c.each)
			held := r.lease(int(keys) + 1)
			r.restart()
			if c.atLimit {
				r.e.jobBytes.Add(r.e.config.JobBytesMax)
			}
			r.reads = 0
			var later []Receipt
			done, last := 0, map[uint64]uint64{}
			for ; len(held) > 0; done++ {
				i := c.pick(held)
				job := held[i]
				if job.Offset < last[c.key(job.Offset)] {
					t.Fatalf("offset %d has come too late", job.Offset)
				}
				last[c.key(job.Offset)] = job.Offset + 1
				r.ack(job)
				held, later = slices.Delete(held, i, i+1), append(later, r.lease(2)...)
				if c.drifts || len(held) == 0 {
					held, later = append(held, later...), nil
					if !c.drifts {
						slices.SortFunc(held, func(a, b Receipt) int { return a.Compare(b.QueueRef) })
					}
				}
			}
			t.Logf("%.1f reads for each job", float64(r.reads)/float64(done))
			if done != int(keys*c.each) || r.reads > 10*done {
				t.Errorf("%d reads for %d jobs", r.reads, done)
			}
		})
	}
}

// What a group keeps only to save reads must not bring the groups to their limit.
func TestLongKeysInSeveralGroupsHoldUpNoOtherKey(t *testing.T) {
	testkit.Slow(t)
	const groups, jobBytes = 5, jobBytesOf256MiB / 50
	const keys, each = 30, 1000
	w := newWorld(t, Config{JobBytesMax: jobBytes})
	var rigs [groups]*backlogRig
	var held [groups][]Receipt
	for i := range rigs {
		r := w.backlogRig(fmt.Sprint("t", i), 1, inOrder)
		r.key = func(offset uint64) string { return fmt.Sprint(offset%keys, offset < keys*each) }
		r.add(keys * each)
		rigs[i], held[i] = r, r.lease(keys+1)
	}
	for i, r := range rigs {
		for range 100 {
			r.ack(held[i]...)
			held[i] = r.lease(keys + 1)
		}
	}
	for _, r := range rigs {
		r.mustLeaseAnother()
	}
	if bytes := w.e.TrailBytes(); bytes > jobBytes/3 {
		t.Errorf("trails take %d bytes", bytes)
	}
}

func TestKeysWithSeveralDelayedJobsHoldUpNoOtherKey(t *testing.T) {
	testkit.Slow(t)
	part := testkit.BriefOrLong[uint64](4, 1) // of 256 MiB
	for name, c := range map[string]struct{ keys, each, together uint64 }{
		"two jobs, which fit without deferring": {80_000 / part, 2, 1},
		"one key after the other":               {30_000 / part, 65, 65},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBacklogRig(t, jobBytesOf256MiB/int64(part), true)
			r.key = below(c.keys*c.each, func(offset uint64) string { return fmt.Sprint(offset / c.together % c.keys) })
			r.dateMs = below(c.keys*c.each, func(uint64) uint64 { return r.now + 1e6 })
			r.add(c.keys * c.each)
			r.mustLeaseAnother()
		})
	}
}

func TestBacklogsGoWithTheirMessages(t *testing.T) {
	const keys, jobs = 50, 2000
	for _, restarts := range []bool{false, true} {
		r := newBacklogRig(t, 32<<10, true)
		r.key = func(offset uint64) string { return strconv.Itoa(int(offset % keys)) }
		for range jobs {
			r.produce(r.partition(0), "v", "")
		}
		r.commit()
		held := r.lease(jobs)
		if restarts {
			r.restart()
		}
		r.ack(held...)
		p := r.partition(0)
		p.owner.Floors().CutBefore(r.open[0], p, Mark{Offset: jobs})
		r.commit()
		r.decide(r.queue(), func(d *Dispatcher) {
			for _, ref := range d.Gone(jobs) {
				d.Drop(ref)
			}
		})
		r.commit()
		r.mustBeEmpty()
	}
}
