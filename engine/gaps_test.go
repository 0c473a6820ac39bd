package engine

import (
	"errors"
	"slices"
	"testing"

	"ayder/test/testkit"
)

func (w *world) giveUp(p *Partition, g Gap) {
	w.t.Helper()
	w.later(1000)
	b := w.open[p.Shard()]
	p.owner.Floors().MarkStarts(b, w.e.TopicByID(p.stream.Topic), p)
	testkit.Must(w.t, p.GiveUp(b, g))
	w.commit()
}

func TestMessagesThatAreGivenUpAreLostOnce(t *testing.T) {
	w, topic := lossWorld(t)
	p := topic.Partition(0)
	w.commitAt(p, "slow", 0)
	w.commitAt(p, "within", 45)
	w.commitAt(p, "fast", 90)
	w.commitAt(topic.Partition(1), "elsewhere", 1)
	w.giveUp(p, Gap{40, 50})
	w.wantLoss(p, "within", Loss{5, w.now})
	w.wantLoss(p, "elsewhere", Loss{10, w.now})
	w.cutAt(p, 20)
	w.giveUp(p, Gap{10, 60}) // around the first, and below the floor
	w.wantLoss(p, "slow", Loss{60, w.now})
	givenUp := w.now
	w.cutAt(p, 60)
	w.wantLoss(p, "slow", Loss{60, givenUp})
	w.wantLoss(p, "within", Loss{15, givenUp})
	w.wantLoss(p, "fast", Loss{})
	if err := p.GiveUp(w.open[p.Shard()], Gap{99, 101}); !errors.Is(err, ErrOffsetAbove) {
		t.Error(err)
	}
}

// Without the gap, the pipeline's replay would wait for messages that the file lacks.
func TestAGapStaysWhileAPipelineHoldsIt(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	w.topic("out", 1)
	in := w.topic("in", 1).Partition(0)
	p := w.createPipeline(w.patternSpec())
	w.many(in, "", "a", "b", "c")
	w.commit()
	w.journal(p, true, 1, PipelinePage{Topic: 2, To: 1})
	w.journal(p, false, 1, PipelinePage{Topic: 2, From: 1, To: 3})
	w.giveUp(in, Gap{0, 1})
	w.giveUp(in, Gap{1, 2})
	w.cutAt(in, 3)
	restored := w.recovered(Config{}, w.checkpoint(), len(w.frames))
	if got := restored.Gaps(in.stream, 0); !slices.Equal(got, []Gap{{1, 2}}) {
		t.Errorf("the checkpoint has the gaps %v", got)
	}
}

func TestAskingForGapsAllocatesNothing(t *testing.T) {
	w, topic := lossWorld(t)
	w.giveUp(topic.Partition(0), Gap{1, 2})
	for _, p := range topic.partitions {
		if n := testing.AllocsPerRun(10, func() { w.e.SkipGaps(p.stream, 1) }); n > 0 {
			t.Errorf("%v allocations", n)
		}
	}
}
