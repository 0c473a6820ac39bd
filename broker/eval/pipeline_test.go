package eval

import (
	"bytes"
	"cmp"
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
	"ayder/test/testkit"
)

// store is an engine and its log, where every change is committed at once.
type store struct {
	t   *testing.T
	log brokertest.Log
	env Env

	agedMs uint64        // by which the log's time is ahead of the clock
	stamps record.Stamps // of what produceTo writes
}

func newStore(t *testing.T, partitions uint32, topics ...string) *store {
	clock := func() uint64 { return uint64(time.Now().UnixMilli()) }
	f := &store{t: t, stamps: record.ServerStamps, env: Env{
		Engine: engine.New(engine.Config{Shards: 1}), Logger: slog.Default(), StepBytesMax: 1 << 20,
		Stamp: clock, VisibleBeforeMs: func() uint64 { return clock() + 1 },
		StateMemory: NewStateMemory(0), BufferMemory: NewStateMemory(0),
		QueryMemory: NewQueryMemory(nil), Cached: func(r Reader) Reader { return r },
		KeepCompressed: func(r Reader, _ func(record.Section) bool) Reader { return r },

		Chains: &Chains{Wake: func(uint32) {}}, Upgraded: func() bool { return true },
		MayReadSchema: func(engine.PipelineCreator, uint32) bool { return true },
	}}
	t.Cleanup(f.env.Tables.Close)
	f.env.Now = func() uint64 { return f.env.Stamp() + f.agedMs }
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
	b.TimeMs = f.env.Now()
	if _, err := change(s, b); err != nil {
		f.t.Fatal(err)
	}
	f.log.Set(func(l *brokertest.Log) {
		l.Index++
		l.Frames = append(l.Frames, bytes.Clone(b.Seal(record.Header{Index: l.Index, Term: 1, TimeMs: b.TimeMs}, 1)))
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
			m := record.Record{TimeMs: f.env.Stamp(), Stamps: f.stamps, Value: []byte(lines[i])}
			_, err = s.Produce(b, p, &m, engine.ProduceOptions{})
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

// stepper makes a pipeline's steps by hand, and commits them.
type stepper struct {
	*Executor
	f      *store
	worker *Worker

	rows    []string
	letters []string
	logged  int // bytes of the journal
}

// pipeline creates one that reads topics from their beginning. A name with a star is a pattern.
func (f *store) pipeline(name, what string, topics ...string) *stepper {
	return f.pipelineOf(&engine.PipelineSpec{Name: name, Text: []byte("{" + what + "}")}, topics...)
}

func (f *store) pipelineOf(spec *engine.PipelineSpec, topics ...string) *stepper {
	spec.Into = cmp.Or(spec.Into, f.topic("out").Partition(0).Stream())
	for _, topic := range topics {
		in := engine.PipelineInput{All: true}
		if t := f.topic(topic); t != nil {
			in.Topic, in.Start = t.ID(), make([]uint64, t.Partitions())
		} else {
			in.Pattern = &engine.Pattern{Glob: topic, Within: []string{"*"}}
		}
		spec.Inputs = append(spec.Inputs, in)
	}
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Pipelines().Create(func(int) (*record.Batch, error) { return b, nil }, spec)
	})
	s := &stepper{f: f, worker: &Worker{readers: [2]Reader{&f.log}}}
	s.Executor = NewExecutor(&f.env, f.env.Engine.Pipeline([]byte(spec.Name)), engine.PipelineProgress{})
	return s
}

func (s *stepper) progress() engine.PipelineProgress {
	return s.f.env.Engine.Shard(0).Steps().Progress(s.into(), s.pipe.ID())
}

func (s *stepper) into() *engine.Partition { return s.env.Engine.Partition(s.pipe.Spec().Into) }

// restart replaces the executor, as a crash does.
func (s *stepper) restart() {
	s.Close()
	s.f.env.Tables.Close()
	s.Executor = NewExecutor(s.env, s.env.Engine.PipelineByID(s.pipe.ID()), s.progress())
}

func (s *stepper) update(u engine.PipelineUpdate) {
	s.f.commit(func(shard *engine.Shard, b *record.Batch) (any, error) {
		open := func(int) (*record.Batch, error) { return b, nil }
		return shard.Pipelines().Update(open, []byte(s.pipe.Spec().Name), u)
	})
}

// once does one piece of work.
func (s *stepper) once() Result {
	s.scanAfter = 0
	if s.savedAt <= netpoll.Now() { // so the machine's speed decides no save
		s.savedAt = 0
	}
	r := s.work(s.worker)
	if step := r.Step; step != nil {
		s.f.commit(func(shard *engine.Shard, b *record.Batch) (any, error) {
			return nil, shard.Steps().Add(b, s.into(), &step.PipelineStep, step.Rows)
		})
		for _, row := range step.Rows {
			s.rows = append(s.rows, string(row.Value))
		}
		for _, value := range step.Records {
			s.logged += len(value)
		}
	}
	if r.Frontier != nil {
		s.env.Chains.Publish(s.pipe.ID(), r.Frontier)
	}
	for i := 0; r.Letters != nil && i < len(r.Letters.Records); i++ {
		s.letters = append(s.letters, fmt.Sprint(r.Letters.Serial, " ", string(r.Letters.Records[i].Value)))
	}
	return r
}

// run works until there is nothing to do, and returns the last result.
func (s *stepper) run() Result {
	for {
		if r := s.once(); !r.More {
			return r
		}
	}
}

// drain makes all the steps that can be made now, and returns the number of messages read so far.
func (s *stepper) drain() uint64 {
	s.f.t.Helper()
	testkit.Must(s.f.t, s.run().Err)
	return s.counts.Scanned
}

// state is what an executor would save.
func (r *Executor) state() string {
	piece, _ := r.op.Save()(r.appendNotes([]byte{0}, true), math.MaxInt32)
	return string(piece)
}

// neverIdle keeps the partitions from becoming idle, however slow the machine is.
func (s *stepper) neverIdle() { s.startedMs = s.env.Now() + 3600e3 }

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

// One producer's clock is fast, and max_ahead lets it move the watermark. That is no reason to open windows again,
// whatever lead the log's time has.
func TestAFastProducerRewindsNothing(t *testing.T) {
	const now = 1_800_000_000_000
	for _, c := range []struct{ leadMs, fastMs int }{{800, 60_500}, {86_400_000, 300_000}} {
		f := newStore(t, 1, "l")
		f.env.Stamp, f.env.Now = func() uint64 { return now }, func() uint64 { return now + uint64(c.leadMs) }
		s := f.pipeline("counts", `"query":{"source":{"topic":"l"},"window":{"size_ms":1000,"ts_field":"ts",
			"max_ahead_ms":300000},"aggregate":{"measures":[{"op":"count"}]}}`, "l")
		for _, ms := range []int{now, now + c.fastMs, now} {
			f.produceTo("l", 0, timed(ms, ms+1)...)
			s.drain()
		}
		if s.counts.Late != 1 {
			t.Errorf("%+v: %d messages are late, so a window has a second row", c, s.counts.Late)
		}
	}
}

// Whatever order the steps chose and however time moved, the journal gives what the executor remembers.
func TestPipelineStepsReplayToTheSameState(t *testing.T) {
	f := newStore(t, 3, "l", "r")
	const window = `"ts_field":"ts","idle_timeout_ms":1000`
	counts := f.pipeline("counts", `"query":{"source":{"topic":"l"},
		"window":{"type":"hopping","size_ms":30,"advance_ms":10,`+window+`},
		"aggregate":{"group_by":["pad"],"measures":[{"op":"count"}]}}`, "l")
	pairs := f.pipeline("pairs", `"join":{"left":{"topic":"l"},"right":{"topic":"r"},"join":{"type":"full"},
		"on":{"left_key":"id","right_key":"id"},"window":{"size_ms":5,`+window+`}}`, "l", "r")
	large := fmt.Sprintf(`{"id":0,"ts":9e13,"pad":%q}`, strings.Repeat("x", 1000)) // and stays in the state
	f.produceTo("l", 0, large)
	rng, replayed := rand.New(rand.NewPCG(3, 4)), 0
	for round := range 100 {
		for range 1 + rng.IntN(4) {
			line := fmt.Sprintf(`{"id":%d,"ts":%d}`, rng.IntN(3), 500*round+rng.IntN(40))
			f.produceTo([]string{"l", "r"}[rng.IntN(2)], rng.IntN(3), line)
		}
		for _, s := range []*stepper{counts, pairs} {
			if round%7 == 0 { // a replay does not know where memory was released
				s.usedBytes, s.releaseAfter = math.MaxInt32, 0
			}
			s.drain()
			s.age(time.Duration(rng.IntN(3)) * 1100 * time.Millisecond)
			s.drain()
			again := NewExecutor(s.env, s.pipe, s.progress())
			for again.recovery != nil {
				testkit.Must(t, again.work(s.worker).Err)
			}
			if again.state() != s.state() || again.counts != s.counts {
				t.Fatalf("round %d: %s replays to another state", round, s.pipe.Spec().Name)
			}
			replayed += again.unsavedSteps
		}
	}
	if replayed < 200 || len(counts.rows) < 50 || len(pairs.rows) < 50 {
		t.Errorf("%d steps were replayed, with %d and %d rows", replayed, len(counts.rows), len(pairs.rows))
	}
}

// age makes the executor believe that it has been silent for longer.
func (s *stepper) age(d time.Duration) {
	s.f.agedMs += uint64(d.Milliseconds())
	s.startedAt -= int64(d)
	for i := range s.sources {
		s.sources[i].grewAt -= int64(d)
		if s.sources[i].heldSince != 0 {
			s.sources[i].heldSince -= int64(d)
		}
	}
}

// The state takes several pieces, and a window's rows several batches. The rows come once, wherever the executor
// changes.
func TestPipelineIsTakenUpBetweenPieces(t *testing.T) {
	const groups = 3000
	text := fmt.Sprintf(`"query":{"source":{"topic":"l"},"window":{"size_ms":100000,"ts_field":"ts"},
		"aggregate":{"group_by":["id",%q],"measures":[{"op":"count"}]}}`, strings.Repeat("x", 250))
	var want []string
	for _, restartEvery := range []int{1 << 30, 5, 4} {
		f := newStore(t, 1, "l")
		f.env.Memory = 32 << 20 // for small pieces
		lines := append(timed(0, groups), timed(0, groups)...)
		for chunk := range slices.Chunk(append(lines, `{"ts":1e6}`), 500) {
			f.produceTo("l", 0, chunk...)
		}
		s, steps := f.pipeline("p", text, "l"), 0
		for r := s.once(); r.More; r = s.once() {
			if r.Step != nil {
				steps++
				if steps%restartEvery == 0 {
					s.restart()
				}
			}
		}
		if want == nil {
			want = s.rows
		}
		if !slices.Equal(s.rows, want) || len(slices.Compact(s.rows)) != groups || s.counts.Scanned != 2*groups+1 {
			t.Errorf("every %d: %d rows of %d messages in %d steps", restartEvery, len(s.rows), s.counts.Scanned, steps)
		}
	}
}

// A topic grows at any moment, also between two looks of a pipeline that reads it.
func TestPipelineSourceGrows(t *testing.T) {
	for range 10 {
		f := newStore(t, 1, "in")
		s := f.pipeline("p", `"query":{"source":{"topic":"in"}}`, "in")
		s.drain()
		var reading sync.WaitGroup
		reading.Go(func() {
			for len(s.sources[0].cursors) < 100 && !t.Failed() {
				if err := s.work(s.worker).Err; err != nil {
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

func TestAPipelineAllocatesNothingForAMessage(t *testing.T) {
	const messages = 2000
	f := newStore(t, 1, "l")
	s := f.pipeline("p", `"query":{"source":{"topic":"l"},"filter":[{"field":"id","op":"eq","value":7}]}`, "l")
	lines := timed(0, messages)
	produced := testing.AllocsPerRun(3, func() { f.produceTo("l", 0, lines...) })
	s.drain()
	read := testing.AllocsPerRun(3, func() {
		f.produceTo("l", 0, lines...)
		s.drain()
	})
	if read-produced > messages/2 {
		t.Errorf("%.0f allocations for %d messages", read-produced, messages)
	}
}

func TestAStepOfAStatementEndsByItsWorkEvenWithoutRows(t *testing.T) {
	testkit.Slow(t)
	const join = " FROM l a JOIN r b ON a.k = b.k AND b._time BETWEEN a._time - INTERVAL '1 day' AND a._time + " +
		"INTERVAL '1 day'"
	for _, statement := range []string{
		"SELECT a.k" + join + " AND a.k < b.k",
		"SELECT count(*)" + join + " GROUP BY TUMBLE(a._time, INTERVAL '1 day')",
		"SELECT k FROM l WHERE k || '" + strings.Repeat("x", 100_000) + "' = 'y'",
	} {
		f := newStore(t, 1, "l", "r")
		topics := []string{"l", "r"}[:1+strings.Count(statement, "JOIN")]
		for _, topic := range topics {
			f.produceTo(topic, 0, slices.Repeat([]string{`{"k":1}`}, 600)...)
		}
		s := f.pipeline("p", `"sql":"CREATE PIPELINE p INTO out AS `+statement+`"`, topics...)
		for s.counts.Scanned == 0 {
			testkit.Must(t, s.once().Err)
		}
		first := s.counts.Scanned
		if all := s.drain(); first == all || all != uint64(600*len(topics)) {
			t.Errorf("%.40s: the first step took %d of %d messages", statement, first, all)
		}
	}
}
