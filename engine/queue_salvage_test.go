package engine

import (
	"testing"

	"ayder/internal/record"
)

// cutOut goes on from what a repair makes of the log without one frame, and returns the group g of the topic t.
func (w *world) cutOut(lost int) *Queue {
	w.t.Helper()
	v := NewSalvager(New(Config{}))
	for index := 1; index <= len(w.frames); index++ {
		if index == lost {
			continue
		}
		if err := v.Apply(w.frame(index)); err != nil {
			w.t.Fatal(err)
		}
	}
	w.start(w.recovered(Config{}, checkpointOf(v.Engine), len(w.frames)))
	return w.e.Topic([]byte("t")).Partition(0).Queue([]byte("g"))
}

// The lost frame had passed over another group's letter in a shared topic, and the repair has made a job of it.
func TestLetterOfAnotherGroupIsSkippedAfterACut(t *testing.T) {
	w := newWorld(t, Config{})
	dead := w.topic("dead", 1).Partition(0)
	q := w.queueOf("t", 2, nil)
	for range 2 {
		r, _ := w.take(q, "", 0)
		w.applyVerdict(q, r, Verdict{Kind: Reject})
		w.decide(q, func(d *Dispatcher) { d.beginUnflaggedMove(dead) })
		w.produce(dead, "own", "")
		w.produce(dead, "another group's", "")
		w.commit()
		w.decide(q, func(d *Dispatcher) { d.EndMove([]Receipt{r}, dead.Next()-2, dead.Next()-1) })
	}
	w.decide(q, func(d *Dispatcher) { d.Redrive() })
	w.take(q, "", 0)
	w.commit()
	foreign := QueueRef{dead.stream, 1}
	w.decide(q, func(d *Dispatcher) { d.Skip(foreign) })
	w.commit()
	lost := len(w.frames)
	w.take(q, "", 0)
	w.commit()

	q = w.cutOut(lost)
	if ref, _, _ := q.Dispatcher().Next(w.now); ref != foreign {
		t.Fatalf("next is %v", ref)
	}
	w.decide(q, func(d *Dispatcher) { d.Skip(foreign) })
	w.commit()
	if ref, _, ok := q.Dispatcher().Next(w.now); ok {
		t.Errorf("next is %v", ref)
	}
}

// The lost frame had set the message aside until its time.
func TestDelayOutlastsACut(t *testing.T) {
	w := newWorld(t, Config{})
	q, dueMs := w.queueOf("t", 2, nil), w.now+5000
	w.decide(q, func(d *Dispatcher) {
		ref, _, _ := d.Next(w.now)
		d.Offer(ref, &record.Record{}, dueMs, w.now, w.now+1)
	})
	w.commit()
	lost := len(w.frames)
	w.take(q, "", 0)
	w.commit()

	q = w.cutOut(lost)
	if r, leased := w.take(q, "", dueMs); leased {
		t.Fatalf("%+v is handed out before its time", r)
	}
	w.commit()
	w.later(5000)
	if r, leased := w.take(q, "", dueMs); !leased || r.Offset != 0 || r.Delivery != 1 {
		t.Errorf("at its time: %+v, %v", r, leased)
	}
}

// The lost frame had given a letter back and leased it. Retention removed the letter before it was acknowledged.
func TestRedriveAfterACutHasFinishedALane(t *testing.T) {
	w := newWorld(t, Config{})
	first, second := w.topic("first", 1).Partition(0), w.topic("second", 1).Partition(0)
	q := w.queueOf("t", 2, nil)
	move := func(r Receipt, dead *Partition) {
		w.applyVerdict(q, r, Verdict{Kind: Reject})
		w.decide(q, func(d *Dispatcher) { d.beginUnflaggedMove(dead) })
		w.produce(dead, "v", "")
		w.commit()
		w.decide(q, func(d *Dispatcher) { d.EndMove([]Receipt{r}, 0, 1) })
		w.commit()
	}
	a, _ := w.take(q, "", 0)
	b, _ := w.take(q, "", 0)
	move(a, first)
	w.decide(q, func(d *Dispatcher) { d.Redrive() })
	a, _ = w.take(q, "", 0)
	w.commit()
	lost := len(w.frames)
	move(b, second)
	first.owner.Floors().CutBefore(w.open[0], first, Mark{Offset: 1, Bytes: first.Bytes()})
	w.commit()
	w.applyVerdict(q, a, Verdict{Kind: Ack})
	w.commit()

	w.decide(w.cutOut(lost), func(d *Dispatcher) {
		if n := d.Redrive(); n != 1 {
			t.Errorf("%d letters are given back", n)
		}
	})
}

// The lost frame had created the group at the end of a long topic. A job for each earlier message could take more
// memory than the machine has.
func TestCutMakesNoJobsOfALongHistory(t *testing.T) {
	const history = queueSalvagedMax + 1
	w := newWorld(t, Config{})
	topic := w.topic("t", 1)
	p := topic.Partition(0)
	p.next.Store(history)
	p.assigned = history
	if err := p.owner.Queues().Configure(w.open[0], topic, "g", DefaultQueueSettings("t", "g"), true); err != nil {
		t.Fatal(err)
	}
	w.commit()
	lost := len(w.frames)
	w.produce(p, "v", "")
	w.commit()
	r, _ := w.take(p.Queue([]byte("g")), "", 0)
	w.applyVerdict(p.Queue([]byte("g")), r, Verdict{Kind: Ack})
	w.commit()

	q := w.cutOut(lost)
	jobs, waiting := q.state.counts[jobWaiting], q.state.Counts(w.e, w.now, 0).Waiting
	if ref, _, ok := q.Dispatcher().Next(w.now); !ok || ref.Offset != 0 || jobs > 0 || waiting < history {
		t.Errorf("next is %v, %v; %d jobs for %d waiting messages", ref, ok, jobs, waiting)
	}
}
