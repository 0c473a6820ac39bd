package engine

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// queueOf is a group with the default settings, of a new topic that has so many messages.
func (w *world) queueOf(topic string, messages int, change func(*QueueSettings)) *Queue {
	t := w.topic(topic, 1)
	for range messages {
		w.produce(t.Partition(0), "v", "")
	}
	s := DefaultQueueSettings(topic, "g")
	if change != nil {
		change(&s)
	}
	return w.configureQueue(t, "g", s)
}

// take leases the next message that can be, as if each had this key and were due at dueMs.
func (w *world) take(q *Queue, key string, dueMs uint64) (r Receipt, leased bool) {
	m := record.Record{HasKey: key != "", Key: []byte(key)}
	w.decide(q, func(d *Dispatcher) {
		for ref, _, ok := d.Next(w.now); ok && !leased; ref, _, ok = d.Next(w.now) {
			r, leased = d.Offer(ref, &m, dueMs, w.now, w.now+q.Settings().LeaseMs)
		}
	})
	return r, leased
}

func (w *world) applyVerdict(q *Queue, r Receipt, v Verdict) (ok bool) {
	w.decide(q, func(d *Dispatcher) { ok = d.ApplyVerdict(r, v, w.now) })
	return ok
}

// sampleQueues is a world in which every kind of command and change of queue groups occurs.
func sampleQueues(t testing.TB) *world {
	w := newWorld(t, Config{})
	dead := w.topic("dead", 1).Partition(0)
	q := w.queueOf("t", 9, nil)
	w.configureQueue(w.e.Topic([]byte("t")), "gone", q.Settings()).Delete(w.open[0])
	w.configureQueue(w.e.Topic([]byte("t")), "g", QueueSettings{100, 1, 2, 3, 40, false, "dead", false, 0})
	var receipts []Receipt
	for _, kind := range []VerdictKind{Nack, Ack, Extend, Reject, Reject, Reject} {
		r, _ := w.take(q, "k", 0)
		w.applyVerdict(q, r, Verdict{Kind: kind, Reason: "why"})
		receipts = append(receipts, r)
	}
	for _, r := range receipts[3:5] {
		w.decide(q, func(d *Dispatcher) { d.Redrive(); d.beginUnflaggedMove(dead) })
		w.produce(dead, "v", "")
		w.commit()
		w.decide(q, func(d *Dispatcher) { d.EndMove([]Receipt{r}, dead.Next()-1, dead.Next()) })
	}
	q.host.owner.Floors().CutBefore(w.open[0], q.host, Mark{Offset: 7})
	flags := record.AlignedSize(w.open[0].Size()) + 5
	q.host.owner.Produce(w.open[0], q.host, &record.Record{Value: []byte("later"), DeliverAtMs: 5000}, ProduceOptions{})
	w.open[0].Bytes()[flags] &^= record.FlagSectionDelay // as 0.2.0 wrote it
	w.commit()
	w.decide(q, func(d *Dispatcher) {
		for _, ref := range d.Gone(10) {
			d.Drop(ref)
		}
		d.beginUnflaggedMove(dead)
	})
	w.commit()
	if want := (QueueTotals{Delivered: 6, Acked: 1, Dead: 2, Expired: 2}); q.state.Totals != want {
		t.Fatalf("%+v", q.state.Totals)
	}
	return w
}

func TestQueuesOfVersion2(t *testing.T) { goldenLog(t, "queues", sampleQueues(t)) }

func TestOneStuckMessageCostsOneJob(t *testing.T) {
	notInShortRun(t)
	w := newWorld(t, Config{})
	q := w.queueOf("t", 50_000, nil)
	w.take(q, "", 0)
	w.commit()
	before := len(w.checkpoint())
	for r, ok := w.take(q, "", 0); ok; r, ok = w.take(q, "", 0) {
		w.applyVerdict(q, r, Verdict{})
	}
	w.commit()
	grown, size := len(w.checkpoint())-before, q.dispatcher.state.lanes[0].jobs.bytes()
	if q.state.Totals.Acked != 49_999 || grown > 8 || size > 1000 {
		t.Errorf("%+v: the checkpoint has grown by %d bytes, the table has %d", q.state.Totals, grown, size)
	}
}

func TestQueueLimitsAreNamed(t *testing.T) {
	testkit.Slow(t)
	notInShortRun(t)
	for _, c := range []struct {
		limit, key string
		dueMs      uint64
		jobs       int
	}{
		{"max_in_flight", "", 0, 10_000},
		{"max_delayed", "", math.MaxUint32, queueWaitingMax},
	} {
		w := newWorld(t, Config{})
		q := w.queueOf("t", 1, func(s *QueueSettings) { s.Ordered = true })
		q.host.next.Store(3_000_000) // only the end is looked at
		for ok := true; ok; {
			_, ok = w.take(q, c.key, c.dueMs)
		}
		d := q.Dispatcher()
		if jobs := d.state.counts[jobWaiting] + d.state.counts[jobLeased]; d.Limit() != c.limit || jobs != c.jobs {
			t.Errorf("%q with %d jobs, want %+v", d.Limit(), jobs, c)
		}
	}
	w := newWorld(t, Config{})
	topic := w.topic("t", 1)
	for i := range queuesPerTopic + 1 {
		err := w.e.Shard(0).Queues().Configure(w.open[0], topic, fmt.Sprint(i), DefaultQueueSettings("t", "g"), false)
		if errors.Is(err, ErrQueueLimit) != (i == queuesPerTopic) {
			t.Fatal(i, err)
		}
	}
	w.e.Shard(0).Rollback()
	if w.e.Shard(0).Queues().Any() {
		t.Error("groups that were never created are left")
	}
}

func TestReceiptIsOfOneGroup(t *testing.T) {
	w := newWorld(t, Config{})
	q := w.queueOf("t", 1, nil)
	topic, s := w.e.Topic([]byte("t")), q.Settings()
	old, _ := w.take(q, "", 0)
	q.Delete(w.open[0])
	w.commit()
	if err := w.e.Shard(0).Queues().Configure(w.open[0], topic, "h", s, false); err != nil {
		t.Fatal(err)
	}
	q = w.configureQueue(topic, "g", s) // in the same frame
	other, _ := w.take(q.host.Queue([]byte("h")), "", 0)
	own, _ := w.take(q, "", 0)
	if w.applyVerdict(q, old, Verdict{}) || w.applyVerdict(q, other, Verdict{}) || !w.applyVerdict(q, own, Verdict{}) {
		t.Error(old, other, own)
	}
	if got, ok := ParseReceipt(own.AppendTo(nil)); !ok || got != own {
		t.Error(got, own)
	}
	for _, text := range []string{"", "1-1-1-1", "1-1-1-1-1-1", "1-1-1-1-", "1-zzzzzzz-1-1-1", "1-1-1-1-!"} {
		if _, ok := ParseReceipt([]byte(text)); ok {
			t.Errorf("%q is a receipt", text)
		}
	}
}

func TestQueuesGoWithTheirTopic(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	q := w.queueOf("t", 2, nil)
	w.take(q, "", 0)
	w.commit()
	early := q.host.owner.Capture()
	at := len(w.frames)
	w.take(q, "", 0) // in flight behind the deletion
	if _, err := w.catalogue().DeleteTopic(w.open[CatalogueShard], []byte("t")); err != nil {
		t.Fatal(err)
	}
	w.commit()
	again := w.recovered(Config{}, EncodeCaptures([]*Capture{w.e.Shard(0).Capture(), early}), at)
	sameState(t, w.e, again)
	if q.Exists() || w.e.QueueCount() != 0 || again.QueueCount() != 0 {
		t.Error("the group is left")
	}
}

func TestBackoffDoublesUpToItsMaximum(t *testing.T) {
	s := DefaultQueueSettings("t", "g")
	for attempts, want := range map[uint32]uint64{1: 1000, 2: 2000, 9: 256e3, 10: 300e3, 64: 300e3, 1 << 31: 300e3} {
		if got := s.backoff(attempts); got != want {
			t.Errorf("after %d attempts: %d", attempts, got)
		}
	}
}

func TestDefaultSettingsSuitTheLongestNames(t *testing.T) {
	for _, topic := range []string{strings.Repeat("t", NameBytesMax), strings.Repeat("t", NameBytesMax-5) + ".dead"} {
		if s := DefaultQueueSettings(topic, topic); s.Check(topic) != nil {
			t.Error(s.Check(topic))
		}
	}
}

// bytes is the heap below the table's root.
func (t *jobTable) bytes() int { return t.bytesOnce(map[any]bool{}) }

func (t *jobTable) bytesOnce(seen map[any]bool) (n int) {
	if len(t.jobs) > 0 && !seen[&t.jobs[0]] {
		seen[&t.jobs[0]], n = true, cap(t.jobs)*int(unsafe.Sizeof(t.jobs[0]))+
			cap(t.extras)*int(unsafe.Sizeof(jobExtra{}))
	}
	if len(t.children) > 0 && !seen[&t.children[0]] {
		seen[&t.children[0]], n = true, cap(t.children)*int(unsafe.Sizeof(*t))
		for i := range t.children {
			n += t.children[i].bytesOnce(seen)
		}
	}
	return n
}

func checkJobTable(t *testing.T, table *jobTable, want []job) {
	t.Helper()
	if !slices.Equal(slices.Collect(table.all), want) {
		t.Fatalf("the table does not have its %d jobs", len(want))
	}
	for state := jobWaiting; state <= jobExhausted; state++ {
		some := slices.DeleteFunc(slices.Clone(want), func(j job) bool { return j.state != state })
		if len(some) == 0 {
			continue
		}
		first, half := slices.MinFunc(some, func(a, b job) int { return cmp.Compare(a.dueMs, b.dueMs) }), len(some)/2
		if table.dueMs(state) != first.dueMs || table.get(table.earliest(state)) != first ||
			!slices.Equal(slices.Collect(table.from(state, some[half].offset)), some[half:]) {
			t.Fatalf("state %d: the first is due at %d, want %+v", state, table.dueMs(state), first)
		}
		first = slices.MinFunc(some[half:], func(a, b job) int { return cmp.Compare(a.dueMs, b.dueMs) })
		if offset, ms := table.earliestFrom(state, some[half].offset); offset != first.offset || ms != first.dueMs {
			t.Fatalf("state %d: of the later half, offset %d is due at %d, want %+v", state, offset, ms, first)
		}
	}
}

// A clone stays as it was, whatever happens to the table, and stragglers do not keep nodes.
func TestJobTableAgainstSlice(t *testing.T) {
	testkit.Slow(t)
	random := rand.New(rand.NewPCG(1, 2))
	var table, clone jobTable
	var want, cloned []job
	offset := uint64(0)
	for step := range uint64(40_000) {
		j := job{atMs: step, dueMs: random.Uint64N(5000), state: jobState(1 + random.IntN(3))}
		if j.state == jobExhausted && step%64 < 2 {
			j.reason = fmt.Sprint(step)
		}
		if random.IntN(8) > 0 {
			j.atMs = j.dueMs
		} else {
			j.key, j.marks = step, jobMarks(step)
		}
		switch i := random.IntN(len(want) + 1); {
		case i == len(want) || step%20_000 < 6000:
			offset++
			if step%999 == 0 {
				offset += jobLeafSpan - random.Uint64N(8)
			}
			j.offset = offset
			want = append(want, j)
			table.push(j)
		case step%10 == 0 && i > 0 && want[i-1].offset+1 < want[i].offset:
			j.offset = want[i].offset - 1
			want = slices.Insert(want, i, j)
			table.insert(j)
		case step%2 == 0:
			j.offset = want[i].offset
			want[i] = j
			table.replace(j)
		default:
			table.remove(want[i].offset)
			want = slices.Delete(want, i, i+1)
		}
		if step%500 == 0 {
			checkJobTable(t, &clone, cloned)
			checkJobTable(t, &table, want)
			if table.bytes() > 4000+80*len(want) {
				t.Fatalf("step %d: %d jobs in %d bytes", step, len(want), table.bytes())
			}
			clone.recycle()
			clone, cloned = table.clone(), slices.Clone(want)
		}
	}
}

func TestJobTableTakesJobsInAnyOrder(t *testing.T) {
	var table jobTable
	want := make([]job, 2000)
	for _, i := range rand.New(rand.NewPCG(5, 6)).Perm(len(want)) {
		want[i] = job{offset: uint64(i) << 22, dueMs: uint64(i ^ 999), state: jobWaiting}
		table.insert(want[i])
	}
	checkJobTable(t, &table, want)
}

// pile has a group pass so many messages that are due far in the future, or as many as it will. It commits as it goes.
func (w *world) pile(q *Queue, jobs int, key func(i int) string) {
	q.host.next.Add(uint64(jobs)) // only the end is looked at
	for i, ok := 0, true; ok; w.commit() {
		w.decide(q, func(d *Dispatcher) {
			for range 1000 {
				var ref QueueRef
				if ref, _, ok = d.Next(w.now); !ok {
					return
				}
				m := record.Record{HasKey: true, Key: []byte(key(i))}
				d.Offer(ref, &m, w.now+1e6+uint64(i*7919%1000), w.now, 0)
				i++
			}
		})
	}
}

func TestLeaderHoldsEachJobOnce(t *testing.T) {
	const jobs = 100_000
	w := newWorld(t, Config{})
	q := w.queueOf("t", 0, func(s *QueueSettings) { s.MaxInFlight = jobs })
	check := func(when string) {
		seen := map[any]bool{}
		size := q.state.lanes[0].jobs.bytesOnce(seen) + q.dispatcher.state.lanes[0].jobs.bytesOnce(seen)
		if counted := w.e.JobBytes(); int64(size) > counted || counted > 45*jobs {
			t.Errorf("%s: %d jobs take %d bytes and count for %d", when, jobs, size, counted)
		}
	}
	w.pile(q, jobs, strconv.Itoa)
	check("delayed")
	w.later(2e6)
	for i := range 5000 { // they come due all over the table
		w.take(q, "", 0)
		if i%100 == 0 {
			w.append(0)
		}
		if i%300 == 0 {
			w.apply(0)
		}
	}
	w.commit()
	w.take(q, "", 0)
	w.commit()
	check("leased")
}

func TestJobsOfAllGroupsHaveOneLimit(t *testing.T) {
	const most = 2 << 20
	w := newWorld(t, Config{JobBytesMax: most})
	var groups []*Queue
	for i := range 40 {
		q := w.queueOf(fmt.Sprint("t", i), 0, nil)
		w.pile(q, 100_000, strconv.Itoa)
		if q.Dispatcher().Limit() != "job_memory" {
			t.Fatalf("group %d is limited by %q", i, q.Dispatcher().Limit())
		}
		groups = append(groups, q)
	}
	jobs := func(i int) int { return groups[i].state.jobCount() }
	if total := w.e.JobBytes(); total > most*3/2 || jobs(0) < 20_000 || jobs(1) < 2000 || jobs(5) < queueJobsFew ||
		jobs(39) != queueJobsLeast {
		t.Errorf("%d bytes; groups have %d, %d, %d and %d jobs", total, jobs(0), jobs(1), jobs(5), jobs(39))
	}
	s := groups[0].Settings()
	s.Ordered = true
	if err := w.e.Shard(0).Queues().Configure(w.open[0], w.e.TopicByID(1), "g", s, false); err != ErrJobMemory {
		t.Errorf("keys for which there is no memory: %v", err)
	}
	if again := w.recovered(Config{JobBytesMax: 1}, w.checkpoint(), len(w.frames)); again.JobBytes() != w.e.JobBytes() {
		t.Errorf("a smaller node has %d bytes of %d", again.JobBytes(), w.e.JobBytes())
	}
	w.later(2e6)
	if _, leased := w.take(groups[0], "", 0); !leased {
		t.Error("a job that is due is held back")
	}
	for _, q := range groups {
		w.commit()
		q.Delete(w.open[0])
	}
	w.commit()
	if w.e.JobBytes() != 0 {
		t.Errorf("%d bytes are left", w.e.JobBytes())
	}
}

// A group may have millions of jobs, and the loop has other work.
func TestDispatcherIsPreparedInSteps(t *testing.T) {
	const keys = 10_000
	w := newWorld(t, Config{})
	q := w.queueOf("t", 0, func(s *QueueSettings) { s.Ordered = true })
	w.pile(q, 2*keys, func(i int) string { return strconv.Itoa(i % keys) })
	q.host.owner.Rollback()
	d := q.Dispatcher()
	for turn := 0; !d.Prepared(); turn++ {
		if seen := len(d.keys.first) + d.keys.blocked; seen > 100*turn {
			t.Fatalf("%d jobs were looked at in %d turns", seen, turn)
		}
		d.Prepare(100)
	}
	if len(d.keys.first) != keys || d.keys.blocked != keys {
		t.Errorf("%d keys, %d blocked jobs", len(d.keys.first), d.keys.blocked)
	}
}

func TestKeyLinesAgainstSlices(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	var lines keyLines
	var want [5][]QueueRef
	for step := range uint64(5000) {
		key := random.Uint64N(5)
		line := &want[key]
		ref := (QueueRef{Offset: step})
		if len(*line) == 0 || random.IntN(5) < 2 {
			if *line = append(*line, ref); lines.join(ref, key) != (len(*line) == 1) {
				t.Fatalf("step %d: joining %v", step, *line)
			}
			continue
		}
		i := random.IntN(len(*line))
		next, freed := lines.leave((*line)[i], key)
		if *line = slices.Delete(*line, i, i+1); freed != (i == 0 && len(*line) > 0) || (freed && next != (*line)[0]) {
			t.Fatalf("step %d: %v, %v of %v", step, next, freed, *line)
		}
	}
}

func TestNewSettingsKeepTheDispatcherUnlessOrderChanges(t *testing.T) {
	w := newWorld(t, Config{})
	q := w.queueOf("t", 3, func(s *QueueSettings) { s.MaxInFlight = 1 })
	w.take(q, "k", 0)
	topic := w.e.Topic([]byte("t"))
	before := q.Dispatcher()
	s := q.Settings()
	s.MaxInFlight = 3
	w.configureQueue(topic, "g", s)
	if _, leased := w.take(q, "k", 0); !leased || q.Dispatcher() != before {
		t.Errorf("leased: %v; the same dispatcher: %v", leased, q.Dispatcher() == before)
	}
	s.Ordered = true
	w.configureQueue(topic, "g", s)
	if r, leased := w.take(q, "k", 0); leased {
		t.Errorf("%+v has not waited for its key", r)
	}
}

// Version 0.2.0 logged a job's time with the error of the clock added to it.
func TestAJobThatWasPutOffForDecadesIsLookedAtAgain(t *testing.T) {
	w := newWorld(t, Config{})
	q := w.queueOf("t", 1, nil)
	w.take(q, "", w.now+50*queueBackoffMsMax)
	w.commit()
	q.dispatcher = nil
	q.Dispatcher().SetTime(w.now, 0)
	if _, leased := w.take(q, "", w.now); !leased {
		t.Error("the job still waits")
	}
}

func TestLookingAtAJobAgainWritesNothing(t *testing.T) {
	w := newWorld(t, Config{})
	q, date := w.queueOf("t", 1, nil), w.now+1000
	q.Dispatcher().SetTime(w.now, 5000)
	w.take(q, "", date+5000)
	w.commit()
	d := q.Dispatcher()
	d.SetTime(w.now, 0)
	d.Prepare(math.MaxInt)
	ref, _, ok := d.Next(w.now)
	if !ok {
		t.Fatal("the clock was set forward, and the job is not looked at")
	}
	d.Offer(ref, &record.Record{}, date, w.now, w.now+1)
	if d.Flush(record.NewBatch()) || d.NextDue() != date {
		t.Errorf("a change was logged, or the job is due at %d and not at %d", d.NextDue(), date)
	}
}

func TestFullMemoryTakesFewMembers(t *testing.T) {
	w := newWorld(t, Config{MemoryFull: func() bool { return true }})
	w.topic("t", 1)
	g := w.e.Shard(CatalogueShard).Memberships()
	open := func(int) (*record.Batch, error) { return w.open[CatalogueShard], nil }
	for i := range membersFew + 1 {
		_, err := g.Join(open, fmt.Append(nil, "g", i), Member{ID: "m", SessionMs: SessionMsMin, Topics: []string{"t"}})
		w.commit()
		if errors.Is(err, ErrMemberLimit) != (i == membersFew) {
			t.Fatal(i, err)
		}
	}
}

// A group whose dead letters cannot be written keeps a worker's words for each job.
func TestReasonsCountAsMemoryOfJobs(t *testing.T) {
	const most = 1 << 20
	w := newWorld(t, Config{JobBytesMax: most})
	q := w.queueOf("t", 0, nil)
	q.host.next.Add(10_000)
	for r, ok := w.take(q, "", 0); ok; r, ok = w.take(q, "", 0) {
		w.applyVerdict(q, r, Verdict{Kind: Reject, Reason: strings.Repeat("x", QueueReasonMax)})
	}
	w.commit()
	if q.state.counts[jobExhausted]*QueueReasonMax > most {
		t.Errorf("%d jobs have a reason", q.state.counts[jobExhausted])
	}
}

// Every scrape of the metrics and every checkpoint takes a snapshot of each group, on its loop.
func TestSnapshotOfAGroupCopiesNothingAndStays(t *testing.T) {
	w := newWorld(t, Config{})
	q := w.queueOf("t", 3*queueNodeSize, nil)
	reject := func(n int) {
		for i := range n {
			r, _ := w.take(q, "", 0)
			w.applyVerdict(q, r, Verdict{Kind: Reject, Reason: fmt.Sprint(i)})
		}
		w.commit()
	}
	reject(queueNodeSize + 1)
	var snapshot QueueState
	if n := testing.AllocsPerRun(10, func() { snapshot = q.state.clone() }); n > 0 {
		t.Errorf("%v allocations", n)
	}
	before := snapshot.appendTo(nil, new(encoding))
	reject(queueNodeSize)
	if !slices.Equal(snapshot.appendTo(nil, new(encoding)), before) {
		t.Error("the snapshot has changed with the group")
	}
}

func TestCheckpointOfJobsTakesNoMoreMemoryThanItsSize(t *testing.T) {
	w := newWorld(t, Config{})
	q := w.queueOf("t", 0, nil)
	q.host.next.Add(50_000)
	w.take(q, "", w.now+1e6)
	w.commit()
	if b := EncodeCaptures([]*Capture{q.host.owner.Capture()}); cap(b) > len(b)*9/8 {
		t.Errorf("%d bytes in a buffer of %d", len(b), cap(b))
	}
}
