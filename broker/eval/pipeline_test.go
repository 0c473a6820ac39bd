package eval

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
)

// store is an engine and its log, where every change is committed at once.
type store struct {
	t   *testing.T
	log brokertest.Log
	env Env
}

func newStore(t *testing.T, partitions uint32, topics ...string) *store {
	clock := func() uint64 { return uint64(time.Now().UnixMilli()) }
	f := &store{t: t, env: Env{
		Engine: engine.New(engine.Config{Shards: 1}), Logger: slog.Default(), StepBytesMax: 1 << 20,
		Now: clock, Stamp: clock, VisibleBeforeMs: func() uint64 { return clock() + 1 },
	}}
	for _, name := range append(topics, "out") {
		f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
			return s.Catalogue().CreateTopic(b, engine.TopicSpec{Name: name, Partitions: partitions})
		})
	}
	return f
}

func (f *store) commit(change func(*engine.Shard, *record.Batch) (any, error)) {
	f.t.Helper()
	s, b := f.env.Engine.Shard(0), record.NewBatch()
	b.TimeMs = f.env.Stamp()
	if _, err := change(s, b); err != nil {
		f.t.Fatal(err)
	}
	f.log.Set(func(l *brokertest.Log) {
		l.Index++
		l.Frames = append(l.Frames, bytes.Clone(b.Seal(record.Header{Index: l.Index, Term: 1}, 1)))
	})
	if err := s.Apply(b.Frame()); err != nil {
		f.t.Fatal(err)
	}
}

func (f *store) topic(name string) *engine.Topic { return f.env.Engine.Topic([]byte(name)) }

func (f *store) produceTo(topic string, partition int, lines ...string) {
	p := f.topic(topic).Partition(uint32(partition))
	f.commit(func(s *engine.Shard, b *record.Batch) (_ any, err error) {
		for i := 0; i < len(lines) && err == nil; i++ {
			_, err = s.Produce(b, p, &record.Record{TimeMs: b.TimeMs, Value: []byte(lines[i])}, engine.ProduceOptions{})
		}
		return nil, err
	})
}

// timed are messages whose id is their time.
func timed(from, to int) (lines []string) {
	for i := from; i < to; i++ {
		lines = append(lines, fmt.Sprintf(`{"id":%d,"ts":%[1]d}`, i))
	}
	return lines
}

// stepper makes a pipeline's steps by hand, and keeps of them what the engine would.
type stepper struct {
	*Executor
	t      *testing.T
	worker *Worker
	kept   engine.PipelineProgress
}

// pipeline creates one that reads topics from their beginning.
func (f *store) pipeline(name, what string, topics ...string) *stepper {
	spec := &engine.PipelineSpec{Name: name, Text: []byte("{" + what + "}"), Into: f.topic("out").Partition(0).Stream()}
	for _, topic := range topics {
		t := f.topic(topic)
		in := engine.PipelineInput{Topic: t.ID(), All: true, Start: make([]uint64, t.Partitions())}
		spec.Inputs = append(spec.Inputs, in)
	}
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Pipelines().Create(func(int) (*record.Batch, error) { return b, nil }, spec)
	})
	executor := NewExecutor(&f.env, f.env.Engine.Pipeline([]byte(name)), engine.PipelineProgress{})
	return &stepper{Executor: executor, t: f.t, worker: &Worker{readers: [2]Reader{&f.log}}}
}

// work has r do one piece of work.
func (s *stepper) work(r *Executor) *Step {
	step, _, err := r.work(s.worker)
	if err != nil {
		s.t.Fatal(err)
	}
	return step
}

// drain makes all the steps that can be made now, and returns the number of messages read so far.
func (s *stepper) drain() uint64 {
	for {
		s.pauseUntil = 0
		step := s.work(s.Executor)
		if step == nil {
			counts, _ := s.Counts()
			return counts.Scanned
		}
		s.kept.Journal = append(s.kept.Journal, step.PipelineRead)
		if step.HasState {
			s.kept.State, s.kept.Journal = step.State, nil
		}
	}
}

// neverIdle keeps the partitions from becoming idle, however slow the machine is.
func (s *stepper) neverIdle() {
	later := netpoll.Now() + int64(time.Hour)
	for i := range s.sources {
		s.sources[i].grewAt, s.sources[i].wokeAt = later, later
	}
}

func TestPipelineWaitsForAPartitionThatIsBehind(t *testing.T) {
	f := newStore(t, 2, "l")
	s := f.pipeline("counts", `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"measures":[{"op":"count"}]}}`, "l")
	for _, c := range []struct{ partition, from, to, read int }{{0, 0, 100, 0}, {1, 0, 45, 95}, {1, 45, 100, 200}} {
		s.neverIdle()
		f.produceTo("l", c.partition, timed(c.from, c.to)...)
		if read := s.drain(); read != uint64(c.read) {
			t.Fatalf("%+v: %d were read", c, read)
		}
	}
}

// One producer's clock is fast. That is no reason to open windows again, whatever lead the log's time has.
func TestAFastProducerRewindsNothing(t *testing.T) {
	const now = 1_800_000_000_000
	for _, c := range []struct{ leadMs, fastMs int }{{800, 60_500}, {86_400_000, 300_000}} {
		f := newStore(t, 1, "l")
		f.env.Stamp, f.env.Now = func() uint64 { return now }, func() uint64 { return now + uint64(c.leadMs) }
		s := f.pipeline("counts", `"query":{"source":{"topic":"l"},"window":{"size_ms":1000,"ts_field":"ts"},
			"aggregate":{"measures":[{"op":"count"}]}}`, "l")
		for _, ms := range []int{now, now + c.fastMs, now} {
			f.produceTo("l", 0, timed(ms, ms+1)...)
			s.drain()
		}
		if counts, _ := s.Counts(); counts.Late != 1 {
			t.Errorf("%+v: %d messages are late, so a window has a second row", c, counts.Late)
		}
	}
}

// Whatever order the steps chose, their state and journal give what the executor remembers.
func TestPipelineStepsReplayToTheSameState(t *testing.T) {
	f := newStore(t, 3, "l", "r")
	counts := f.pipeline("counts", `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"group_by":["pad"],"measures":[{"op":"count"}]}}`, "l")
	pairs := f.pipeline("pairs", `"join":{"left":{"topic":"l"},"right":{"topic":"r"},
		"on":{"left_key":"id","right_key":"id"},"window":{"size_ms":5,"ts_field":"ts"}}`, "l", "r")
	large := fmt.Sprintf(`{"id":0,"ts":9e13,"pad":%q}`, strings.Repeat("x", pipeStateSmall)) // and stays in the state
	f.produceTo("l", 0, large)
	rng, replayed := rand.New(rand.NewPCG(3, 4)), 0
	steppers := []*stepper{counts, pairs}
	for round := range 150 {
		for range 1 + rng.IntN(4) {
			line := fmt.Sprintf(`{"id":%d,"ts":%d}`, rng.IntN(3), 5*round+rng.IntN(40))
			f.produceTo([]string{"l", "r"}[rng.IntN(2)], rng.IntN(3), line)
		}
		for _, s := range steppers {
			if round%7 == 0 { // a replay does not know where the operator was replaced
				s.usedBytes, s.releaseAfter = math.MaxInt32, 0
			}
			s.drain()
			again := NewExecutor(s.env, s.pipe, s.kept)
			for range s.kept.Journal {
				s.work(again)
				replayed++
			}
			if again.op != nil && !bytes.Equal(again.op.AppendState(nil), s.op.AppendState(nil)) {
				t.Fatalf("round %d: %s replays to another state", round, s.pipe.Spec().Name)
			}
		}
	}
	if replayed == 0 {
		t.Error("every step logged its state")
	}
}

// A window has rows for several batches. They come once, also if the executor changes between them.
func TestPipelineIsTakenUpBetweenPieces(t *testing.T) {
	const groups = 3000
	f := newStore(t, 1, "l")
	f.produceTo("l", 0, append(timed(0, groups), `{"ts":1e6}`)...)
	text := fmt.Sprintf(`"query":{"source":{"topic":"l"},"window":{"size_ms":100000,"ts_field":"ts"},
		"aggregate":{"group_by":["id",%q],"measures":[{"op":"count"}]}}`, strings.Repeat("x", 250))
	pieces := 0
	rows := func(takenUp bool) (all []string) {
		s := f.pipeline(fmt.Sprint(takenUp), text, "l")
		for step := s.work(s.Executor); step != nil; step = s.work(s.Executor) {
			for _, row := range step.Rows {
				all = append(all, string(row.Value))
			}
			if step.Piece && takenUp {
				at := []engine.PipelinePosition{{Offset: groups + 1}}
				s.Executor = NewExecutor(s.env, s.pipe, engine.PipelineProgress{State: step.State, Positions: at})
				pieces++
			}
		}
		return all
	}
	got, want := rows(true), rows(false)
	if pieces < 2 || !slices.Equal(got, want) || len(slices.Compact(got)) != groups {
		t.Errorf("%d rows when it is taken up after each of %d pieces, else %d", len(got), pieces, len(want))
	}
}

// A topic grows at any moment, also between two looks of a pipeline that reads it.
func TestPipelineSourceGrows(t *testing.T) {
	for range 10 {
		f := newStore(t, 1, "in")
		s := f.pipeline("p", `"query":{"source":{"topic":"in"}}`, "in")
		s.work(s.Executor)
		var reading sync.WaitGroup
		reading.Go(func() {
			for len(s.sources[0].cursors) < 100 && !t.Failed() {
				if _, _, err := s.Executor.work(s.worker); err != nil {
					t.Error(err)
				}
			}
		})
		for n := uint32(2); n <= 100; n++ {
			f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
				return s.Catalogue().GrowTopic(b, []byte("in"), n)
			})
		}
		reading.Wait()
	}
}
