package engine

import (
	"fmt"
	"slices"
	"testing"

	"ayder/test/testkit"
)

// lossWorld has a topic of two partitions with 100 messages each, on two shards.
func lossWorld(t *testing.T) (*world, *Topic) {
	w := newWorld(t, Config{Shards: 2})
	topic := w.topic("t", 2)
	for _, p := range topic.partitions {
		_, err := w.many(p, "", make([]string, 100)...)
		testkit.Must(t, err)
	}
	w.commit()
	return w, topic
}

func (w *world) commitAt(p *Partition, group string, offset uint64) {
	w.t.Helper()
	_, err := w.commitOffset(p, group, offset)
	testkit.Must(w.t, err)
	w.commit()
}

func (w *world) cutAt(p *Partition, offset uint64) {
	w.t.Helper()
	w.later(1000)
	b := w.open[p.Shard()]
	p.owner.Floors().MarkStarts(b, w.e.TopicByID(p.stream.Topic), p)
	_, err := p.owner.Floors().CutBefore(b, p, Mark{Offset: offset})
	testkit.Must(w.t, err)
	w.commit()
}

// wantLoss asks the running engine, one that has replayed the log, and one that was restored from a checkpoint.
func (w *world) wantLoss(p *Partition, group string, want Loss) {
	w.t.Helper()
	for i, e := range []*Engine{w.e, w.recovered(Config{}, nil, 0), w.recovered(Config{}, w.checkpoint(), 0)} {
		if got := e.Partition(p.stream).Loss(group); got != want {
			w.t.Fatalf("engine %d: %s has lost %+v, want %+v", i, group, got, want)
		}
	}
}

func TestALossOutlastsTheCommitPastIt(t *testing.T) {
	w, topic := lossWorld(t)
	p := topic.Partition(0)
	w.commitAt(p, "slow", 10)
	w.commitAt(p, "fast", 90)
	w.cutAt(p, 10)
	w.wantLoss(p, "slow", Loss{})
	w.cutAt(p, 30)
	overtaken := w.now
	w.cutAt(p, 40)
	w.wantLoss(p, "slow", Loss{30, overtaken}) // the time stands still while the group does
	w.commitAt(p, "slow", 45)
	w.wantLoss(p, "slow", Loss{30, w.now})
	w.commitAt(p, "new", 41)
	w.wantLoss(p, "new", Loss{})

	testkit.Must(t, p.owner.Offsets().Reset(w.open[p.Shard()], p, []byte("fast"), 42))
	w.commit()
	w.cutAt(p, 44)
	w.wantLoss(p, "fast", Loss{2, w.now})
	w.cutAt(p, 50)
	overtaken = w.now
	w.later(1000)
	testkit.Must(t, p.owner.Offsets().Reset(w.open[p.Shard()], p, []byte("slow"), 100))
	w.commit()
	w.wantLoss(p, "slow", Loss{35, overtaken})

	p.owner.Offsets().Delete(w.open[p.Shard()], p, []byte("slow"))
	w.commit()
	w.commitAt(p, "slow", 60)
	w.wantLoss(p, "slow", Loss{})
	if n := p.WriterCount(); n != 0 {
		t.Errorf("losses count as %d writers of clients", n)
	}
}

func TestALossWhereAGroupHasNoCommit(t *testing.T) {
	w, topic := lossWorld(t)
	p, other := topic.Partition(0), topic.Partition(1)
	w.cutAt(p, 20) // before the group came
	w.commitAt(other, "g", 5)
	w.wantLoss(p, "g", Loss{})
	w.cutAt(p, 50)
	w.wantLoss(p, "g", Loss{30, w.now})
	w.cutAt(p, 60)
	w.commitAt(p, "g", 70)
	w.wantLoss(p, "g", Loss{40, w.now})

	w.commitAt(other, "gone", 5)
	w.cutAt(p, 61)
	other.owner.Offsets().Delete(w.open[other.Shard()], other, []byte("gone"))
	w.commit()
	w.wantLoss(p, "gone", Loss{})
	w.cutAt(p, 62)
	if all := slices.Collect(p.Writers().All); len(all) != 1 {
		t.Errorf("the writers are %v", all)
	}
}

func TestAGapIsCountedOnce(t *testing.T) {
	w, topic := lossWorld(t)
	p := topic.Partition(0)
	w.commitAt(p, "before", 10)
	w.commitAt(p, "within", 25)
	w.commitAt(p, "after", 60)
	w.commitAt(topic.Partition(1), "elsewhere", 1)
	(&Salvager{Engine: w.e}).loseToGap(p, Gap{20, 30})
	w.commitAt(p, "new", 15)
	want := func(losses string) {
		t.Helper()
		for _, e := range []*Engine{w.e, w.recovered(Config{}, w.checkpoint(), 0)} {
			var got []uint64
			for _, group := range []string{"before", "within", "after", "elsewhere", "new"} {
				got = append(got, e.Partition(p.stream).Loss(group).Messages)
			}
			if fmt.Sprint(got) != losses {
				t.Fatalf("lost %v, want %s", got, losses)
			}
		}
	}
	want("[10 5 0 10 0]")
	w.later(1000)
	w.commitAt(p, "within", 50)
	if got := p.Loss("within"); got != (Loss{5, w.now}) {
		t.Errorf("past the gap: %+v", got)
	}
	w.cutAt(p, 22)
	want("[20 5 0 30 5]")
	w.cutAt(p, 40)
	want("[30 5 0 40 15]")
}

func TestMovingAFloorCostsLittleWithManyGroups(t *testing.T) {
	w, topic := lossWorld(t)
	p, other := topic.Partition(0), topic.Partition(1)
	for i := range 3 * partialReadersMax {
		_, err := w.commitOffset(p, fmt.Sprint("g", i), 90)
		testkit.Must(t, err)
	}
	w.commit()
	w.cutAt(p, 1)
	p.groups["g0"].committed = 1 // only a look at every group would notice
	w.cutAt(p, 2)
	if all := slices.Collect(p.Writers().All); len(all) != 0 {
		t.Errorf("a floor far from all groups has looked at them: %v", all)
	}
	for _, want := range []int{partialReadersMax, 0} {
		if n := other.owner.Floors().MarkStarts(w.open[other.Shard()], topic, other); n != want {
			t.Errorf("%d starts are logged, want %d", n, want)
		}
	}
}

func TestRetentionLogsStartsInSteps(t *testing.T) {
	w := newWorld(t, Config{})
	topic := w.topic("t", 4)
	for _, p := range topic.partitions {
		_, err := w.produce(p, "m", "")
		testkit.Must(t, err)
	}
	w.commit()
	for i := range partialReadersMax {
		w.commitAt(topic.Partition(0), fmt.Sprint("g", i), 1)
	}
	update := RetentionUpdate{SetTTL: true, Policy: Policy{TTLMs: 1}}
	testkit.Must(t, w.catalogue().SetRetention(w.open[0], &update))
	w.commit()
	w.later(1000)
	floors := w.e.Shard(0).Floors()
	floors.SetMarksStarts(true)
	for step, done := 0, false; !done; step++ {
		var commands int
		if commands, done = floors.Retain(w.open[0], 1000); commands > 2*partialReadersMax || step > 4 {
			t.Fatalf("%d commands in step %d", commands, step)
		}
		w.commit()
	}
	w.wantLoss(topic.Partition(3), "g7", Loss{1, w.now})
}
