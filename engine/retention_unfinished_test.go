package engine

import (
	"slices"
	"testing"

	"ayder/internal/record"
)

func onlyUnfinished(topic string, on bool) RetentionUpdate {
	return RetentionUpdate{Scope: OneTopic, Topic: []byte(topic), SetUnfinished: true, OnlyUnfinished: on}
}

// floorsAre gives each shard time to hear from the others.
func (w *world) floorsAre(why, topic string, want ...uint64) {
	w.t.Helper()
	w.commit()
	w.retain()
	w.retain()
	var got []uint64
	for _, p := range w.e.Topic([]byte(topic)).partitions {
		got = append(got, p.Floor())
	}
	if !slices.Equal(got, want) || w.retain() > 0 {
		w.t.Fatalf("%s: the floors of %s are %v, want %v for good", why, topic, got, want)
	}
}

func (w *world) finishAll(q *Queue) {
	w.commit()
	for r, ok := w.take(q, "", 0); ok; r, ok = w.take(q, "", 0) {
		w.applyVerdict(q, r, Verdict{})
	}
	w.commit()
}

func (w *world) addQueue(topic, name string) *Queue {
	return w.configureQueue(w.e.Topic([]byte(topic)), name, DefaultQueueSettings(topic, name))
}

func TestOnlyWhatAllGroupsHaveFinishedGoes(t *testing.T) {
	w := newWorld(t, Config{Shards: 3})
	p := w.topic("t", 1).Partition(0)
	w.retention(onlyUnfinished("t", true))
	w.many(p, "", "a", "b", "c", "d")
	w.floorsAre("no group yet", "t", 0)

	fast, slow := w.addQueue("t", "fast"), w.addQueue("t", "slow")
	w.finishAll(fast)
	w.floorsAre("one group has not begun", "t", 0)
	first, _ := w.take(slow, "", 0)
	second, _ := w.take(slow, "", 0)
	w.finishAll(slow)
	w.applyVerdict(slow, first, Verdict{})
	w.floorsAre("a lease", "t", 1)
	w.applyVerdict(slow, second, Verdict{Kind: Reject})
	w.floorsAre("a dead letter that is not written yet", "t", 1)

	w.catalogue().GrowTopic(w.open[CatalogueShard], []byte("t"), 2)
	w.commit()
	w.produce(w.e.TopicByID(1).Partition(1), "e", "")
	w.finishAll(fast)
	w.floorsAre("a partition that one group has not seen", "t", 1, 0)
	w.start(w.recovered(Config{Shards: 2}, w.checkpoint(), len(w.frames)))
	w.floorsAre("a restart", "t", 1, 0)

	p = partitionT(w.e)
	p.Queue([]byte("slow")).Delete(w.open[p.Shard()])
	w.floorsAre("the slow group is deleted", "t", 4, 1)
	if p.Bytes() != 0 {
		t.Errorf("%d bytes are left", p.Bytes())
	}
	w.produce(p, "f", "")
	w.retention(onlyUnfinished("t", false))
	w.finishAll(p.Queue([]byte("fast")))
	w.floorsAre("the setting is off", "t", 4, 1)
	p.Queue([]byte("fast")).Delete(w.open[p.Shard()])
	w.retention(onlyUnfinished("t", true))
	w.floorsAre("the last group is deleted", "t", 4, 1)
	if len(w.e.holds.byTopic) > 0 {
		t.Error("holds are left")
	}
}

func TestANewGroupLosesNothingToAnotherShard(t *testing.T) {
	for _, floorFirst := range []bool{true, false} {
		w := newWorld(t, Config{Shards: 2})
		topic := w.topic("t", 2)
		host, other := topic.Partition(0), topic.Partition(1)
		w.retention(onlyUnfinished("t", true))
		w.produce(other, "a", "")
		w.finishAll(w.addQueue("t", "old"))
		host.owner.Floors().Retain(w.open[host.Shard()], 10)
		want := uint64(0)
		if floorFirst {
			other.owner.Floors().Retain(w.open[other.Shard()], 10)
			want = 1
		}
		host.owner.Queues().Configure(w.open[host.Shard()], topic, "g", DefaultQueueSettings("t", "g"), false)
		other.owner.Floors().Retain(w.open[other.Shard()], 10)
		w.floorsAre("both were in flight", "t", 0, want)
		if host.Queue(groupG).needs(other) != want {
			t.Errorf("the group does not begin at the floor %d", want)
		}
	}
}

func TestDeadLettersStayUntilTheirGroupHasFinishedThem(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	watcher, q := w.queueOf("dead", 2, nil), w.queueOf("t", 1, nil)
	w.retention(onlyUnfinished("dead", true))
	w.retention(onlyUnfinished("t", true))
	r, _ := w.take(q, "", 0)
	w.applyVerdict(q, r, Verdict{Kind: Reject})
	w.decide(q, func(d *Dispatcher) { d.BeginMove(watcher.host) })
	w.many(watcher.host, "", "letter", "other")
	w.finishAll(watcher)
	w.floorsAre("an open move", "dead", 2)
	w.decide(q, func(d *Dispatcher) { d.EndMove([]Receipt{r}, 2, 3) })
	w.floorsAre("the letter is written", "t", 1)
	w.start(w.recovered(Config{Shards: 2}, w.checkpoint(), len(w.frames)))
	w.floorsAre("a redrive may come", "dead", 2)
	q = w.e.TopicByID(2).Partition(0).Queue(groupG)
	w.decide(q, func(d *Dispatcher) { d.Redrive() })
	r, _ = w.take(q, "", 0)
	w.floorsAre("the letter is leased", "dead", 2)
	w.applyVerdict(q, r, Verdict{})
	w.floorsAre("the letter is done", "dead", 4)
}

func TestTTLCountsFromWhenAMessageIsDue(t *testing.T) {
	const hour = 3_600_000
	for name, m := range map[string]record.Record{
		"delay": {TimeMs: 5, DeliverAtMs: 5 + 2*hour, IsDelay: true},
		"date":  {DeliverAtMs: 1000 + hour}, // the log's time is an hour ahead
	} {
		w := newWorld(t, Config{})
		p := w.topic("t", 1).Partition(0)
		w.produce(p, "before", "")
		p.owner.Produce(w.open[0], p, &m, ProduceOptions{})
		w.produce(p, "after", "")
		w.commit()
		w.start(w.recovered(Config{}, w.checkpoint(), len(w.frames)))
		w.e.Shard(0).Floors().SetLead(hour)
		w.retention(RetentionUpdate{SetTTL: true, Policy: Policy{TTLMs: 500}})
		w.later(2*hour + 499)
		w.floorsAre(name, "t", 1)
		w.later(1)
		w.floorsAre(name, "t", 3)
	}
}

func TestSizeBoundsAPartitionWithDelays(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	const messages = 30_000
	for i := range messages {
		m := record.Record{DeliverAtMs: 1, Value: make([]byte, 100)}
		if i == 0 {
			m.DeliverAtMs = 1<<64 - 1
		}
		p.owner.Produce(w.open[0], p, &m, ProduceOptions{})
		if i%50 == 49 {
			w.commit()
			w.later(w.now / 40)
		}
	}
	if spans, marks := len(p.Delays()), len(p.index.marks); spans != marks+1 || marks > indexMarksMax {
		t.Errorf("%d spans for %d marks", spans, marks)
	}
	w.retention(RetentionUpdate{SetTTL: true, Policy: Policy{TTLMs: 1}})
	w.floorsAre("the first message is never due", "t", 0)
	w.retention(RetentionUpdate{SetMaxBytes: true, Policy: Policy{MaxBytes: p.Bytes() - 1}})
	w.floorsAre("it has gone for its size, and holds nothing any more", "t", messages)
}

func TestFinishedJobsDoNotCountTowardsMaxBytes(t *testing.T) {
	w := newWorld(t, Config{})
	q, batch := w.queueOf("t", 0, nil), slices.Repeat([]string{"job"}, 1000)
	w.retention(onlyUnfinished("t", true))
	w.many(q.host, "", batch...)
	w.commit()
	w.retention(RetentionUpdate{SetMaxBytes: true, Policy: Policy{MaxBytes: q.host.Bytes()}})
	for range 990 {
		r, _ := w.take(q, "", 0)
		w.applyVerdict(q, r, Verdict{})
	}
	w.floorsAre("ten jobs are left", "t", 990)
	w.many(q.host, "", batch[:500]...)
	w.floorsAre("the unfinished jobs take half of the limit", "t", 990)
	w.many(q.host, "", batch[:600]...)
	w.floorsAre("they exceed it", "t", 1500)
}

// The partition's shard decides while it has not heard what the group's shard has finished.
func TestFinishedJobsPushOutNoneOnAnotherShard(t *testing.T) {
	for _, heardBefore := range []bool{false, true} {
		w := newWorld(t, Config{Shards: 2})
		p, batch := w.topic("t", 2).Partition(1), slices.Repeat([]string{"job"}, 500)
		q := w.addQueue("t", "g")
		add := func() uint64 {
			w.many(p, "", batch...)
			w.commit()
			return p.Bytes()
		}
		decide := func() {
			p.owner.Floors().Retain(w.open[p.Shard()], 10)
			w.commit()
		}
		size := add()
		add()
		add()
		w.retention(onlyUnfinished("t", true))
		if heardBefore {
			w.floorsAre("nothing is finished", "t", 0, 0)
		}
		for range 990 {
			r, _ := w.take(q, "", 0)
			w.applyVerdict(q, r, Verdict{})
		}
		w.retention(RetentionUpdate{SetMaxBytes: true, Policy: Policy{MaxBytes: size * 3 / 2}})
		decide()
		decide()
		w.floorsAre("the waiting jobs fit", "t", 0, 990)

		add()
		for range 6 { // Writes that never pause do not put the limit off.
			decide()
			q.host.owner.Floors().Retain(w.open[q.host.Shard()], 10)
			add()
			decide()
			if p.Bytes() < size || p.Bytes() > 3*size {
				t.Fatalf("offsets %d to %d are kept", p.Floor(), p.Next())
			}
		}
	}
}
