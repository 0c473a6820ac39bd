package engine

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// partitionSpan lies between the places of two partitions' messages.
const partitionSpan = 1 << 32

// backlogRig is a group whose messages are only functions of their places. In partition 0, those are their offsets.
type backlogRig struct {
	*world
	topic  string
	key    func(place uint64) string
	dateMs func(place uint64) uint64
	leadMs uint64
	old    bool // the cluster has a node that cannot defer
	reads  int  // of messages
}

func newBacklogRig(t testing.TB, jobBytes int64, ordered bool) *backlogRig {
	return newWorld(t, Config{JobBytesMax: jobBytes}).backlogRig("t", 1, func(s *QueueSettings) { s.Ordered = ordered })
}

func (w *world) backlogRig(topic string, partitions uint32, change func(*QueueSettings)) *backlogRig {
	r := &backlogRig{world: w, topic: topic}
	r.key, r.dateMs = func(uint64) string { return "" }, func(uint64) uint64 { return 0 }
	s := DefaultQueueSettings(topic, "g")
	s.LeaseMs = QueueLeaseMsMax
	change(&s)
	w.configureQueue(w.topic(topic, partitions), "g", s)
	return r
}

func (r *backlogRig) partition(n uint32) *Partition { return r.e.Topic([]byte(r.topic)).Partition(n) }

func (r *backlogRig) queue() *Queue { return r.partition(0).Queue(groupG) }

func (r *backlogRig) add(messages uint64) { r.partition(0).next.Add(messages) }

func (r *backlogRig) message(place uint64) QueueMessage {
	r.reads++
	key := r.key(place)
	return QueueMessage{Record: &record.Record{HasKey: key != "", Key: []byte(key)}, DueMs: r.dateMs(place) + r.leadMs}
}

// lease takes up to so many jobs, as the broker does.
func (r *backlogRig) lease(limit int) (all []Receipt) {
	for more := true; more && len(all) < limit; r.commit() {
		r.queue().Dispatcher().SetTime(r.now, r.leadMs)
		r.decide(r.queue(), func(d *Dispatcher) {
			d.AllowDeferring(!r.old)
			for more && len(all) < limit && d.Changes() < 20 {
				var receipt Receipt
				if receipt, more = r.look(d); receipt.Delivery > 0 {
					all = append(all, receipt)
				}
			}
		})
	}
	return all
}

func (r *backlogRig) look(d *Dispatcher) (leased Receipt, ok bool) {
	ref, from, ok := d.Next(r.now)
	if ok && from == SourceSpent {
		d.EndBacklog(ref)
		return leased, true
	}
	if !ok || d.Drop(ref) {
		return leased, ok
	}
	first := uint64(ref.Stream.Partition) * partitionSpan
	m := r.message(first + ref.Offset)
	if !d.Passes(ref, from, m, r.now) {
		leased, _ = d.Offer(ref, m.Record, m.DueMs, r.now, r.now+QueueLeaseMsMax)
		return leased, true
	}
	d.Pass(ref, from, func(yield func(QueueMessage) bool) {
		for offset := ref.Offset + 1; yield(m) && offset < r.e.Partition(ref.Stream).Next(); offset++ {
			m = r.message(first + offset)
		}
	}, r.now)
	return leased, true
}

func (r *backlogRig) ack(all ...Receipt) { r.say(Verdict{}, all...) }

func (r *backlogRig) say(v Verdict, all ...Receipt) {
	r.decide(r.queue(), func(d *Dispatcher) {
		for _, receipt := range all {
			if !d.ApplyVerdict(receipt, v, r.now) {
				r.t.Fatalf("%+v is stale", receipt)
			}
		}
	})
	r.commit()
}

// workOff does all jobs that are ready, and returns their offsets.
func (r *backlogRig) workOff() (offsets []uint64) {
	for some := r.lease(1000); len(some) > 0; some = r.lease(1000) {
		for _, receipt := range some {
			offsets = append(offsets, receipt.Offset)
		}
		r.ack(some...)
	}
	return offsets
}

func (r *backlogRig) restart() {
	next := r.partition(0).Next()
	r.start(r.recovered(r.e.Config(), r.checkpoint(), len(r.frames)))
	r.partition(0).next.Store(next)
}

// mustLeaseAnother puts a job behind the backlog, and returns how many messages were read to lease it.
func (r *backlogRig) mustLeaseAnother() (reads int) {
	r.t.Helper()
	before, offset := r.reads, r.partition(0).Next()
	r.add(1)
	got := r.lease(2)
	if len(got) != 1 || got[0].Offset != offset {
		r.t.Fatalf("leased %+v in place of offset %d; the limit is %q", got, offset, r.queue().Limit())
	}
	r.ack(got...)
	return r.reads - before
}

func (r *backlogRig) mustBeEmpty() {
	r.t.Helper()
	bytes := r.e.JobBytes() + r.e.TrailBytes()
	if c := r.queue().Snapshot().Counts(r.e, r.now, r.leadMs); c.Waiting+c.Delayed > 0 || bytes > 0 {
		r.t.Fatalf("%+v and %d bytes are left", c, bytes)
	}
}

// below limits a function to the first offsets, so that later messages have no key or date.
func below[T any](end uint64, f func(uint64) T) func(uint64) T {
	return func(offset uint64) (zero T) {
		if offset < end {
			return f(offset)
		}
		return zero
	}
}

func TestFarDatesHoldUpNoJobAndAllComeOnTime(t *testing.T) {
	testkit.Slow(t)
	const jobBytes, firstMs = 128 << 10, 1_000_000
	for name, c := range map[string]struct {
		jobs, dates uint64
		readsEach   int
	}{
		"one date":     {30_000, 1, 1},
		"in any order": {10_000, 200, deferredBlockSize},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBacklogRig(t, jobBytes, false)
			r.dateMs = below(c.jobs, func(offset uint64) uint64 { return firstMs + mix(1, offset)%c.dates*10 })
			r.add(c.jobs)
			r.mustLeaseAnother()
			r.restart()
			if reads := r.mustLeaseAnother(); reads > 1 || r.e.JobBytes() > jobBytes {
				t.Fatalf("%d reads after a restart, with %d bytes", reads, r.e.JobBytes())
			}
			r.now, r.reads = firstMs-10, 0
			came := map[uint64]bool{}
			for step := range c.dates + 1 {
				if step == c.dates/2 {
					r.restart()
				}
				for _, offset := range r.workOff() {
					if came[offset] || r.dateMs(offset) != r.now {
						t.Fatalf("offset %d, due at %d, has come at %d", offset, r.dateMs(offset), r.now)
					}
					came[offset] = true
				}
				counts := r.queue().Snapshot().Counts(r.e, r.now, 0)
				if counts.Waiting > 0 || counts.Delayed != c.jobs-uint64(len(came)) {
					t.Fatalf("%+v after %d jobs", counts, len(came))
				}
				r.later(10)
			}
			r.mustBeEmpty()
			if r.reads > c.readsEach*int(c.jobs) {
				t.Errorf("%d reads for %d jobs", r.reads, c.jobs)
			}
		})
	}
}

func TestLongKeysHoldUpNoJobAndKeepTheirOrder(t *testing.T) {
	testkit.Slow(t)
	const jobs = 30_000
	for _, c := range []struct{ keys, readsEach int }{{1, 3}, {3, 5}, {300, 8}} {
		r := newBacklogRig(t, 512<<10, true)
		r.key = below(jobs, func(offset uint64) string { return strconv.Itoa(int(mix(1, offset) % uint64(c.keys))) })
		r.add(jobs)
		held := r.lease(jobs)
		r.mustLeaseAnother()
		r.restart()
		if reads := r.mustLeaseAnother(); reads > 1 || len(held) != c.keys {
			t.Fatalf("%d keys: %d reads after a restart, and %d jobs are leased", c.keys, reads, len(held))
		}
		random, last := rand.New(rand.NewPCG(1, 2)), map[string]uint64{}
		r.reads = 0
		for done := 0; done < jobs; done++ { // the keys go on at different speeds
			i := min(random.IntN(len(held)), random.IntN(len(held)))
			job, key := held[i], r.key(held[i].Offset)
			if job.Offset < last[key] {
				t.Fatalf("%d keys: offset %d has come after %d", c.keys, job.Offset, last[key])
			}
			last[key] = job.Offset + 1
			r.ack(job)
			if done == jobs/2 {
				r.restart()
			}
			held = append(slices.Delete(held, i, i+1), r.lease(2)...)
		}
		r.mustBeEmpty()
		t.Logf("%d keys: %d reads", c.keys, r.reads)
		if r.reads > c.readsEach*jobs {
			t.Errorf("want at most %d for each of %d jobs", c.readsEach, jobs)
		}
	}
}

// A lone worker always finds the long key free.
func TestALongKeyTakesTurnsWithNewJobs(t *testing.T) {
	const jobs = 5000
	r := newBacklogRig(t, 8<<10, true)
	r.key = below(jobs, func(uint64) string { return "k" })
	r.add(jobs)
	r.ack(r.lease(2)...)
	r.add(1)
	for range 2 * QueueRunMax {
		got := r.lease(1)
		if got[0].Offset == jobs {
			return
		}
		r.ack(got...)
	}
	t.Error("the new job waits for all of the key's")
}

func TestNothingIsDeferredBesideAnOlderNode(t *testing.T) {
	r := newBacklogRig(t, 64<<10, true)
	r.key = func(offset uint64) string { return strings.Repeat("k", int(offset%2)) }
	r.old, r.dateMs = true, below(5000, func(uint64) uint64 { return 1e6 })
	r.add(5000)
	r.lease(1)
	if r.queue().state.entries() != r.queue().state.jobCount() || r.queue().Limit() != LimitJobMemory {
		t.Errorf("%d blocks, and the limit %q", r.queue().state.blocks, r.queue().Limit())
	}
}

func TestDeferredMessagesOutlastAChangeOfOrdered(t *testing.T) {
	const jobs = 6000
	r := newBacklogRig(t, 64<<10, true)
	r.key = below(jobs, func(offset uint64) string { return strconv.Itoa(int(offset % 3)) })
	r.dateMs = below(jobs, func(offset uint64) uint64 { return offset % 2 * 1e6 })
	r.add(jobs)
	setOrdered := func(ordered bool) {
		s := r.queue().Settings()
		s.Ordered = ordered
		r.configureQueue(r.e.Topic([]byte("t")), "g", s)
	}
	done := len(r.workOff())
	setOrdered(false)
	done += len(r.workOff())
	if done != jobs/2 {
		t.Fatalf("%d jobs have come, of %d that are due", done, jobs/2)
	}
	r.mustLeaseAnother()
	setOrdered(true)
	r.later(1e6)
	done += len(r.workOff())
	if done != jobs {
		t.Fatalf("%d jobs have come", done)
	}
	r.mustBeEmpty()
}

// The log's time is ahead of the wall's, and then the wall clock is set forward.
func TestDeferredDatesFollowTheWallClock(t *testing.T) {
	const jobs, dateMs = 2000, 5_000_000
	r := newBacklogRig(t, 16<<10, false)
	r.dateMs = below(jobs, func(uint64) uint64 { return dateMs })
	r.now, r.leadMs = 2*dateMs, 2*dateMs-1000
	r.add(jobs)
	r.mustLeaseAnother()
	if reads := r.mustLeaseAnother(); reads > 1 {
		t.Errorf("%d reads, although no date has come", reads)
	}
	r.leadMs = dateMs
	if done := len(r.workOff()); done != jobs {
		t.Errorf("%d jobs have come", done)
	}
}

func TestDeferredMessagesThatFillTheMemoryStillCome(t *testing.T) {
	const jobs = 40_000
	r := newBacklogRig(t, 16<<10, false)
	r.dateMs = below(jobs, func(uint64) uint64 { return 1e6 })
	r.add(jobs)
	r.lease(1)
	if r.queue().Limit() != LimitJobMemory {
		t.Fatalf("the limit is %q", r.queue().Limit())
	}
	r.later(1e6)
	if done := len(r.workOff()); done != jobs {
		t.Errorf("%d jobs have come", done)
	}
}

// failAll has each job that is ready fail, and wait long for its retry.
func (r *backlogRig) failAll() (jobs int) {
	for some := r.lease(1000); len(some) > 0; some = r.lease(1000) {
		r.say(Verdict{Kind: Nack, Ms: 1e6, HasMs: true}, some...)
		jobs += len(some)
	}
	return jobs
}

func TestDelayedJobsThatFailLeaveMemoryForSmallGroups(t *testing.T) {
	testkit.Slow(t)
	const jobBytes = 1 << 20
	const jobs, few = 60_000, 100
	big := newBacklogRig(t, jobBytes, false)
	small := big.backlogRig("small", 1, func(*QueueSettings) {})
	dateMs := big.now + 1000
	big.dateMs = func(uint64) uint64 { return dateMs }
	big.add(jobs)
	big.lease(1)
	big.later(1000)
	big.failAll()
	small.add(few)
	if got := len(small.lease(few)); got != few || big.e.JobBytes() > jobBytes {
		t.Errorf("%d of %d jobs are leased, at the limit %q; jobs take %d bytes of %d",
			got, few, small.queue().Limit(), big.e.JobBytes(), jobBytes)
	}
	big.later(1e6)
	if done := len(big.workOff()); done != jobs {
		t.Errorf("%d jobs have come", done)
	}
}

func TestDelayedJobsThatFailStopWhenTheMemoryIsFull(t *testing.T) {
	r := newBacklogRig(t, 0, false)
	r.e.config.MemoryFull = func() bool { return true }
	r.dateMs = func(uint64) uint64 { return 1e6 }
	r.add(10 * queueJobsFew)
	r.lease(1)
	r.later(1e6)
	if failed := r.failAll(); failed != 2*queueJobsFew {
		t.Errorf("%d jobs wait for a retry", failed)
	}
}

// A batched group turns to the next partition after a run. A fair one must not be less fair.
func TestABurstOfDelayedJobsHoldsUpNoOtherPartitionOfAFairGroup(t *testing.T) {
	const burst = 1_000_000
	for _, dispatch := range []Dispatch{DispatchBatched, DispatchFair} {
		r := newWorld(t, Config{}).backlogRig("t", 2, func(s *QueueSettings) { s.Dispatch = dispatch })
		r.dateMs = below(burst, func(uint64) uint64 { return r.now + 1e6 })
		r.add(burst)
		r.partition(1).next.Add(1)
		if got := r.lease(1); len(got) != 1 || r.reads > QueueRunMax*(deferredBlockSize+1) {
			t.Errorf("%s: %d reads for %d job", dispatchNames[dispatch], r.reads, len(got))
		}
	}
}

func TestARepairFindsBlockedMessagesWhoseBacklogIsLost(t *testing.T) {
	r := newBacklogRig(t, 4<<10, true)
	r.key = func(offset uint64) string { return strconv.Itoa(int(offset % 2)) }
	r.add(200)
	held := r.lease(200)
	q := r.queue()
	q.state.setBacklog(q.state.lane(q.host.stream), jobKey(r.message(0).Record), Range{})
	v := NewSalvager(r.e)
	v.damage.Holes = []Hole{{}}
	v.searchAllBlocked()
	r.restart()
	r.ack(held...)
	if done := len(r.workOff()) + len(held); done != 200 {
		t.Errorf("%d jobs have come", done)
	}
	r.mustBeEmpty()
}

// sampleDeferred has every kind of change that concerns deferred messages.
func sampleDeferred(t testing.TB) *world {
	r := newBacklogRig(t, 0, true)
	r.e.config.MemoryFull = func() bool { return true }
	s := r.queue().Settings()
	s.Dispatch = DispatchFair
	r.configureQueue(r.e.Topic([]byte("t")), "g", s)
	r.key = func(offset uint64) string { return strings.Repeat("k", int(offset/80)) }
	r.dateMs = below(80, func(offset uint64) uint64 { return 2000 + offset })
	for range 100 {
		r.produce(partitionT(r.e), "v", "")
	}
	r.commit()
	r.ack(r.lease(2)...)
	r.later(1001)
	r.lease(5)
	partitionT(r.e).owner.Floors().CutBefore(r.open[0], partitionT(r.e), Mark{Offset: 4})
	r.commit()
	r.decide(r.queue(), func(d *Dispatcher) { d.Drop(d.Gone(1)[0]) })
	r.commit()
	if c := r.queue().Snapshot().Counts(r.e, r.now, 0); c.Waiting+c.Delayed != 94 || r.queue().state.blocks != 3 {
		t.Fatalf("%+v", c)
	}
	return r.world
}

func TestDeferredMessagesOfVersion9(t *testing.T) { goldenLog(t, "deferred", sampleDeferred(t)) }
