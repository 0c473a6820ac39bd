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
			w.settle(q, r, Verdict{Kind: Nack})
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
		w.settle(q, r, Verdict{})
		if w.commit(); offset == 1 {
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
	if w.commit(); w.e.JobBytes() != 0 {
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
	if a, b, c := d.Cancel(last), d.Cancel(at(0)), d.Cancel(last); a != ErrPassedLimit || b != nil || c != nil {
		t.Error(a, b, c)
	}
}
