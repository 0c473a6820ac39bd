package engine

import (
	"maps"
	"slices"
	"strconv"
	"testing"

	"ayder/internal/record"
)

func TestJobsThatFailTogetherComeBackApart(t *testing.T) {
	for most, want := range map[uint64][2]uint64{300_000: {1000, 1250}, 1000: {800, 1000}} {
		w := newWorld(t, Config{})
		q := w.queueOf("t", 200, func(s *QueueSettings) { s.BackoffMaxMs = most })
		seen := map[uint64]bool{}
		for r, ok := w.take(q, "", 0); ok; r, ok = w.take(q, "", 0) {
			w.applyVerdict(q, r, Verdict{Kind: Nack})
			seen[q.dispatcher.state.job(r.QueueRef).atMs-w.now] = true
		}
		if all := slices.Sorted(maps.Keys(seen)); len(all) < 100 || all[0] < want[0] || all[len(all)-1] > want[1] {
			t.Errorf("with a maximum of %d: %v", most, all)
		}
	}
}

func TestDelayedJobLetsOtherPartitionsOfItsKeyGoAhead(t *testing.T) {
	w := newWorld(t, Config{})
	topic, s := w.topic("t", 2), DefaultQueueSettings("t", "g")
	s.Ordered = true
	w.produce(topic.Partition(0), "next month", "")
	q := w.configureQueue(topic, "g", s)
	w.take(q, "k", w.now+1e9)
	for _, n := range []uint32{0, 1, 1, 1} {
		w.produce(topic.Partition(n), "now", "")
	}
	w.commit()
	for offset := range uint64(3) {
		r, leased := w.take(q, "k", 0)
		if _, second := w.take(q, "k", 0); !leased || second || r.Stream.Partition != 1 || r.Offset != offset {
			t.Fatal(offset, r, leased, second)
		}
		w.applyVerdict(q, r, Verdict{})
		w.commit()
		if offset == 1 {
			q.host.owner.Rollback() // a new leader comes to the same result
		}
	}
	if r, leased := w.take(q, "k", 0); leased {
		t.Errorf("%+v has overtaken a job of its own partition", r)
	}
}

func TestPurgeCostsTheSameForAnyBacklog(t *testing.T) {
	w := newWorld(t, Config{})
	q := w.queueOf("t", 0, func(s *QueueSettings) { s.Ordered = true })
	w.pile(q, 10_000, strconv.Itoa)
	q.host.next.Add(1e9)
	w.decide(q, func(d *Dispatcher) {
		if n := d.Purge(w.e.TopicByID(1)); n != 1e9+10_000 || len(d.body) > 40 {
			t.Errorf("%d messages, with %d bytes", n, len(d.body))
		}
	})
	w.commit()
	if w.e.JobBytes() != 0 {
		t.Errorf("%d bytes are left", w.e.JobBytes())
	}
}

func TestCancellingAheadOfTheCursorHasALimit(t *testing.T) {
	w := newWorld(t, Config{})
	q := w.queueOf("t", 0, nil)
	q.host.next.Add(2 * queuePassedMax)
	d, at := q.Dispatcher(), func(offset uint64) QueueRef { return QueueRef{record.Stream{Topic: 1}, offset} }
	l := d.state.lane(q.host.stream)
	for offset := range uint64(queuePassedMax) {
		l.passed = append(l.passed, 1+offset)
	}
	last := at(2*queuePassedMax - 1)
	errs := []error{d.Cancel(last), d.Cancel(at(0)), d.Cancel(last)}
	if errs[0] != ErrPassedLimit || errs[1] != nil || errs[2] != nil {
		t.Error(errs)
	}
}

// A cursor that stayed behind would hold a shared topic's floor, and use up queuePassedMax.
func TestLettersThatWereCancelledOneByOneLeaveNothing(t *testing.T) {
	for _, letters := range []uint64{3, 2 * queueForeignMax} {
		w := newWorld(t, Config{})
		dead, q := w.topic("dead", 1).Partition(0), w.queueOf("t", int(letters), nil)
		for range letters {
			w.bury(q, dead, 1, true)
		}
		w.commit()
		for i := range letters {
			w.decide(q, func(d *Dispatcher) { d.Cancel(QueueRef{dead.stream, 2*i + 1}) })
		}
		w.commit()
		if q.needs(dead) != dead.Next() || q.state.passedCount() > 0 {
			t.Errorf("of %d letters, %d are remembered", letters, q.state.passedCount())
		}
	}
}

func TestCancelFreesTheJobBehindItInAnotherPartition(t *testing.T) {
	w := newWorld(t, Config{})
	topic, s := w.topic("t", 2), DefaultQueueSettings("t", "g")
	s.Ordered = true
	q := w.configureQueue(topic, "g", s)
	for i, dueMs := range []uint64{w.now + 1e9, w.now + 2e9, 0} {
		w.produce(topic.Partition(uint32(min(i, 1))), "v", "")
		w.commit()
		w.take(q, "k", dueMs)
	}
	w.decide(q, func(d *Dispatcher) { d.Cancel(QueueRef{topic.Partition(1).stream, 0}) })
	if r, leased := w.take(q, "k", 0); !leased || r.Offset != 1 {
		t.Error(r, leased)
	}
}

func TestRedriveDoesNotGoByAnEstimate(t *testing.T) {
	w, q, dead := sampleForeign(t)
	q.Dispatcher().state.lane(dead.stream).letters = 0 // too few, as after retention has cut a merged span
	w.decide(q, func(d *Dispatcher) { d.Redrive() })
	if _, leased := w.take(q, "", 0); !leased {
		t.Error("the letters are still dead")
	}
}
