package eval

import (
	"errors"
	"testing"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// slowStore stands for the tier store behind one stream.
type slowStore struct {
	Reader
	stream record.Stream
	delay  time.Duration
	err    error
}

func (d slowStore) Read(s record.Stream, from, end uint64, block bool, v func(record.Section) bool) (uint64, error) {
	if s == d.stream {
		time.Sleep(d.delay)
		if d.err != nil {
			return from, d.err
		}
	}
	return d.Reader.Read(s, from, end, block, v)
}

// evict raises the local floor of a topic's only partition to its end.
func (f *store) evict(name string) {
	t := f.topic(name)
	end := t.Partition(0).End()
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Catalogue().TierTopic(func(int) (*record.Batch, error) { return b, nil }, t, &engine.TierSettings{})
	})
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		head := &engine.Manifest{
			Topic: t.ID(), Name: name, Folder: "f", Branch: "b",
			Ends: []engine.TierEnd{{Mark: end}}, Local: []engine.Mark{end},
		}
		open := func(int) (*record.Batch, error) { return b, nil }
		_, _, err := s.Catalogue().PutManifest(open, t.ID(), nil, head, nil)
		return nil, err
	})
}

func TestWaitingForTheStoreIsNoSilence(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", counting(`"size_ms":20,"ts_field":"ts","idle_timeout_ms":1`), "l")
	s.run()
	f.produceTo("l", 0, timed(0, 10)...)
	f.evict("l")
	stream := f.topic("l").Partition(0).Stream()
	s.worker.readers[0] = slowStore{Reader: &f.log, stream: stream, delay: 20 * time.Millisecond}
	s.once()
	if s.counts.Scanned != 10 || s.rows != nil {
		t.Errorf("%+v, %q", s.counts, s.rows)
	}
}

// Waiting heals this, unlike damage, so the last dead letters need not be lost.
func TestDiscardingWaitsForTheStore(t *testing.T) {
	f := newStore(t, 1, "l", "dead")
	s := f.pipeline("p", countByID, "l")
	s.sendLettersTo("dead")
	f.produceTo("l", 0, timed(0, 100)...)
	s.drain()
	f.produceTo("l", 0, "no JSON")
	s.once()
	f.evict("l")
	spec, input := s.pipe.Spec(), f.topic("l").Partition(0).Stream()
	s.update(engine.PipelineUpdate{Text: spec.Text, Discard: true, DeadLetters: spec.DeadLetters})
	s.worker.readers[0] = slowStore{Reader: &f.log, stream: input, err: problem.TierUnavailable}
	s.restart()
	err := s.run().Err
	if e, ok := errors.AsType[*Unreadable](err); !ok || e.Stream != input || !errors.Is(err, problem.TierUnavailable) {
		t.Fatalf("with the store down: %v", err)
	}
	s.worker.readers[0], s.letters = &f.log, nil
	s.restart()
	if err := s.run().Err; err != nil || len(s.letters) != 1 {
		t.Errorf("%v; letters: %v", err, s.letters)
	}
}

func TestAStateIsSavedOnceItsReplayWouldNeedTheStore(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, timed(0, 100)...)
	s.drain()
	f.produceTo("l", 0, timed(100, 101)...)
	s.drain()
	f.evict("l")
	s.drain()
	s.worker.readers[0] = slowStore{
		Reader: &f.log, stream: f.topic("l").Partition(0).Stream(), err: problem.TierUnavailable,
	}
	s.restart()
	if err := s.run().Err; err != nil {
		t.Errorf("with the store down: %v", err)
	}
}
