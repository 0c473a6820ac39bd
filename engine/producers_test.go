package engine

import (
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// sequenced writes a producer's batch, unless it is refused or a duplicate.
func (w *world) sequenced(p *Partition, q Sequence) (Append, error) {
	if dup, err := p.CheckSequence(q); err != nil || dup.Duplicate {
		return dup, err
	}
	b := w.open[p.Shard()]
	m, _, err := p.owner.BeginProduce(b, p, q.Count, nil, false, ProduceOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	for i := range q.Count {
		m.Add(&record.Record{Null: i == 0})
	}
	p.NoteSequence(b, q)
	return m.End(), nil
}

func (w *world) wantSequenced(p *Partition, q Sequence, offset uint64, duplicate bool) {
	w.t.Helper()
	if got, err := w.sequenced(p, q); err != nil || got.Offset != offset || got.Duplicate != duplicate {
		w.t.Fatalf("%+v: %+v, %v; want offset %d, duplicate %v", q, got, err, offset, duplicate)
	}
}

func wantRefused(t testing.TB, p *Partition, q Sequence, want error) {
	t.Helper()
	if dup, err := p.CheckSequence(q); err != want || dup.Duplicate {
		t.Fatalf("%+v: %+v, %v; want %v", q, dup, err, want)
	}
}

func sampleProducers(t testing.TB, shards int) *world {
	w := newWorld(t, Config{Shards: shards})
	a, gone := w.topic("a", 3), w.topic("gone", 1)
	for i := range uint32(7) {
		w.wantSequenced(a.Partition(0), Sequence{9, 0, 2 * i, 2}, uint64(2*i), false)
	}
	w.wantSequenced(gone.Partition(0), Sequence{9, 0, 0, 1}, 0, false)
	w.commit()
	w.wantSequenced(a.Partition(0), Sequence{4, 3, 0, 1}, 14, false)
	w.wantSequenced(a.Partition(1), Sequence{4, 0, 0, 1}, 0, false)
	w.open[a.Partition(2).Shard()].AppendCommand(record.SectionProducer, a.Partition(2).stream, 0, nil) // an old mark
	w.commit()
	w.drop("gone")
	return w
}

func TestProducersOfVersion2(t *testing.T) { goldenLog(t, "producers", sampleProducers(t, 1)) }

func TestProducersSurviveRecovery(t *testing.T) {
	w := sampleProducers(t, 2)
	checkpoint := w.checkpoint()
	w.wantSequenced(w.e.Topic([]byte("a")).Partition(0), Sequence{9, 0, 14, 1}, 15, false)
	w.commit()
	for _, from := range [][]byte{nil, checkpoint} {
		e := w.recovered(Config{Shards: 3}, from, 0)
		sameState(t, w.e, e)
		p := e.Topic([]byte("a")).Partition(0)
		if dup, err := p.CheckSequence(Sequence{9, 0, 6, 2}); err != nil || !dup.Duplicate || dup.Offset != 6 {
			t.Errorf("the fifth-last batch: %+v, %v", dup, err)
		}
		wantRefused(t, p, Sequence{9, 0, 4, 2}, ErrSequence)
		wantRefused(t, p, Sequence{9, 0, 15, 1}, nil)
	}
}

func TestSequences(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("a", 1).Partition(0)
	wantRefused(t, p, Sequence{1, 0, 3, 1}, ErrNoProducer)
	w.wantSequenced(p, Sequence{1, 0, 0, 3}, 0, false)
	if dup, _ := w.sequenced(p, Sequence{1, 0, 0, 3}); !dup.Duplicate || dup.Pending == nil {
		t.Fatalf("a retry of what is in flight: %+v", dup)
	}
	w.commit()
	if dup, _ := w.sequenced(p, Sequence{1, 0, 0, 3}); !dup.Duplicate || dup.Pending != nil {
		t.Fatalf("a retry of what is applied: %+v", dup)
	}
	wantRefused(t, p, Sequence{1, 0, 0, 2}, ErrSequence)
	wantRefused(t, p, Sequence{1, 0, 4, 1}, ErrSequence)
	wantRefused(t, p, Sequence{1, 1, 3, 1}, ErrSequence)
	w.wantSequenced(p, Sequence{1, 1, 0, 3}, 3, false)
	wantRefused(t, p, Sequence{1, 0, 3, 1}, ErrStaleEpoch)

	w.lose()
	w.wantSequenced(p, Sequence{1, 0, 3, 1}, 3, false)
	w.append(p.Shard())
	w.come(w.lose()...) // committed after all
	w.wantSequenced(p, Sequence{1, 0, 3, 1}, 3, true)
}

func TestProducersAreForgotten(t *testing.T) {
	testkit.Slow(t)
	notInShortRun(t)
	w := newWorld(t, Config{})
	p := w.topic("a", 1).Partition(0)
	w.wantSequenced(p, Sequence{5, 0, 0, 1}, 0, false)
	w.commit()
	w.later(producerSilenceMs + 1000)
	w.wantSequenced(p, Sequence{6, 0, 0, 1}, 1, false)
	w.commit()
	wantRefused(t, p, Sequence{7, 0, 1, 1}, ErrNoProducer)
	w.wantSequenced(p, Sequence{5, 0, sequenceMask, 2}, 2, false) // it may go on anywhere, and its numbers wrap
	w.wantSequenced(p, Sequence{5, 0, 1, 1}, 4, false)
	w.commit()

	capture := p.owner.Capture()
	before := EncodeCaptures([]*Capture{capture})
	for id := range uint64(producersMax) {
		w.wantSequenced(p, Sequence{100 + id, 0, 0, 1}, 5+id, false)
	}
	w.commit()
	if list := p.producers.list; len(list) != producersMax || list[0].id != 100 {
		t.Errorf("%d producers from id %d on", len(list), list[0].id)
	}
	if string(EncodeCaptures([]*Capture{capture})) != string(before) {
		t.Error("a capture has changed with the state")
	}
}
