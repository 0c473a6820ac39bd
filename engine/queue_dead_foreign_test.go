package engine

import (
	"math"
	"testing"

	"ayder/test/testkit"
)

// beginUnflaggedMove is BeginMove as 0.2.0 logged it.
func (d *Dispatcher) beginUnflaggedMove(p *Partition) {
	d.change(queueChange{kind: changeMove, ref: QueueRef{p.stream, p.Next()}})
}

// bury moves the group's next message to a dead-letter topic, behind so many messages of others.
func (w *world) bury(q *Queue, dead *Partition, others int, allFlag bool) {
	r, _ := w.take(q, "", 0)
	w.applyVerdict(q, r, Verdict{Kind: Reject})
	w.decide(q, func(d *Dispatcher) {
		if allFlag {
			d.BeginMove(dead)
		} else {
			d.beginUnflaggedMove(dead)
		}
	})
	for range others + 1 {
		w.produce(dead, "v", "")
	}
	w.decide(q, func(d *Dispatcher) { d.EndMove([]Receipt{r}, dead.assigned-1, dead.assigned) })
}

// sampleForeign has letters at the offsets 0, 3, 7 and 10. An earlier version has moved the first two.
func sampleForeign(t testing.TB) (*world, *Queue, *Partition) {
	w := newWorld(t, Config{})
	dead, q := w.topic("dead", 1).Partition(0), w.queueOf("t", 4, nil)
	w.bury(q, dead, 0, false)
	w.bury(q, dead, 2, false)
	w.bury(q, dead, 3, true)
	w.bury(q, dead, 2, true)
	w.commit()
	return w, q, dead
}

func TestForeignSpansOfVersion3(t *testing.T) {
	w, _, _ := sampleForeign(t)
	goldenLog(t, "foreign", w)
}

func TestOnlyLettersOfAnEarlierVersionNeedNoFlag(t *testing.T) {
	_, q, dead := sampleForeign(t)
	for offset := range dead.Next() {
		if got := q.Dispatcher().NeedsFlag(QueueRef{dead.stream, offset}); got != (offset > 3) {
			t.Errorf("offset %d: %v", offset, got)
		}
	}
}

// A group with a topic of its own for its letters writes nothing that 0.2.0 refuses.
func TestLettersInARowNeedNoNewFormat(t *testing.T) {
	w := newWorld(t, Config{})
	dead, q := w.topic("dead", 1).Partition(0), w.queueOf("t", 3, nil)
	for range 3 {
		w.bury(q, dead, 0, true)
	}
	w.commit()
	if spans := w.e.Shard(0).Capture().appendForeign(nil); len(spans) > 0 {
		t.Error(spans)
	}
	again := w.recovered(Config{}, w.checkpoint(), len(w.frames))
	if !again.TopicByID(2).Partition(0).Queue(groupG).state.flagged {
		t.Error("the checkpoint has lost the flag")
	}
}

func TestFiguresLeaveOutForeignMessages(t *testing.T) {
	w := newWorld(t, Config{})
	dead, q := w.topic("dead", 1).Partition(0), w.queueOf("t", 5, nil)
	cut := func(offset uint64) {
		dead.owner.Floors().CutBefore(w.open[0], dead, Mark{Offset: offset})
		w.commit()
	}
	check := func(when string, waiting, letters, expired uint64) {
		t.Helper()
		w.commit()
		c := q.state.Counts(w.e, w.now, 0)
		if c.Waiting != waiting || c.DeadLetters != letters || q.state.Totals.Expired != expired {
			t.Errorf("%s: %+v, %+v", when, c, q.state.Totals)
		}
	}
	sweep := func(d *Dispatcher) { d.Drop(d.Gone(1)[0]) }
	for range 5 { // offsets 10, 21, 32, 43, 54
		w.bury(q, dead, 10, true)
	}
	w.commit()
	cut(25)
	check("after a cut", 0, 3, 0)
	w.decide(q, sweep)
	check("after a sweep", 0, 3, 0)
	w.decide(q, func(d *Dispatcher) { d.Redrive() })
	check("after a redrive", 3, 0, 0)
	cut(50)
	w.decide(q, sweep)
	check("after a second cut", 1, 0, 2)
	if ref, _, _ := q.Dispatcher().Next(w.now); ref.Offset != 54 {
		t.Errorf("the group reads %v", ref)
	}
}

func TestInterleavedLettersTakeBoundedState(t *testing.T) {
	letters := testkit.BriefOrLong(5000, 500_000)
	w := newWorld(t, Config{})
	dead, q := w.topic("dead", 1).Partition(0), w.queueOf("t", letters, nil)
	for i := range letters {
		w.bury(q, dead, 1, true)
		if i%100 == 99 {
			w.commit()
		}
	}
	w.decide(q, func(d *Dispatcher) { d.Redrive() })
	w.commit()
	l := &q.state.dead[0]
	if c := q.state.Counts(w.e, w.now, 0); len(l.foreign) != queueForeignMax || c.Waiting != uint64(letters) {
		t.Errorf("%d spans, %+v", len(l.foreign), c)
	}
	for offset := uint64(1); offset < l.written; offset += 2 {
		left := float64(l.written-offset+1) / 2
		if l.skipForeign(offset) != offset || math.Abs(float64(l.own(offset, l.written))-left) > 1 {
			t.Fatalf("from the letter at %d on, %d are counted", offset, l.own(offset, l.written))
		}
	}
	sameState(t, w.e, w.recovered(Config{}, w.checkpoint(), len(w.frames)))
}

// A member may go back to 0.2.0 until the first span is written, even in the middle of a move.
func TestFirstSpanWaitsForAMemberThatWasRolledBack(t *testing.T) {
	w := newWorld(t, Config{})
	dead, q := w.topic("dead", 1).Partition(0), w.queueOf("t", 3, nil)
	w.bury(q, dead, 0, true)
	w.bury(q, dead, 1, false)
	w.decide(q, func(d *Dispatcher) { d.BeginMove(dead) })
	w.bury(q, dead, 1, false)
	w.commit()
	if spans := q.state.dead[0].foreign; len(spans) > 0 {
		t.Error(spans)
	}
}
