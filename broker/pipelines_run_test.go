package broker

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ayder/broker/brokertest"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/congestion"
	"ayder/test/testkit"
)

// createPipeline creates one that writes into a topic of its own name.
func createPipeline(name, query string) func(*Call) error {
	return func(c *Call) error {
		_, _, err := c.CreatePipeline(name, eval.Definition{Into: name, Query: []byte(query)})
		return err
	}
}

func (f *fixture) pipeline(name, query string) {
	f.t.Helper()
	testkit.Must(f.t, createPipeline(name, query)(f.call()))
}

// caughtUp waits until a pipeline has read everything.
func (f *fixture) caughtUp(name string) (s PipelineStatus) {
	f.t.Helper()
	c := f.call()
	testkit.Eventually(f.t, "pipeline "+name, func() bool {
		var err error
		if s, err = c.Pipeline(name); err != nil || s.State == stateFailed {
			f.t.Fatal(s.Reason, err)
		}
		return s.Lag == 0 && s.State == stateRunning
	})
	return s
}

// rows are what a pipeline has written when it has read everything.
func (f *fixture) rows(name string) []string {
	f.t.Helper()
	s := f.caughtUp(name)
	into := s.Spec().Into
	rows := f.read(into, 0, f.Engine().Partition(into).Next())
	if s.Progress.Rows != uint64(len(rows)) {
		f.t.Errorf("%s counts %d rows and has written %d", name, s.Progress.Rows, len(rows))
	}
	return rows
}

func numbered(from, to int) (lines []string) {
	for i := from; i < to; i++ {
		lines = append(lines, fmt.Sprintf(`{"n":%d}`, i))
	}
	return lines
}

// A run that is thrown away at any time is followed by one that goes on exactly there: steps are refused, workers come
// back to nothing, and the rows are those of one that was left alone.
func TestPipelineIsTakenUpAgain(t *testing.T) {
	t.Parallel() // it waits for idle partitions
	f := newFixture(t, 2)
	in := f.create("in", 3)
	window := `"window":{"type":"session","gap_ms":40,"ts_field":"ts","allowed_lateness_ms":200000},
		"aggregate":{"group_by":["g"],"measures":[{"op":"count"},{"op":"avg","field":"n"}]}`
	for _, name := range []string{"disturbed", "alone"} {
		f.pipeline(name, `{"source":{"topic":"in"},`+window+`}`)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	drop := func() {
		f.onLoops([]*Loop{f.loops[rng.IntN(2)]}, func(l *Loop) {
			for _, p := range l.pipelines.running {
				if p.Spec().Name == "disturbed" {
					switch rng.IntN(3) {
					case 0:
						l.pipelines.stop(p)
					case 1:
						p.wait("as a test")
					default:
						p.executor = nil // and its step is written, or comes back
					}
				}
			}
			l.pipelines.reconcile()
		})
	}
	ts, produced := 0, 0
	for range testkit.BriefOrLong(20, 60) {
		lines := make([]string, 0, 3000)
		for range 1 + rng.IntN(3000) {
			ts += rng.IntN(20)
			lines = append(lines,
				fmt.Sprintf(`{"g":%d,"n":%d,"ts":%d}`, rng.IntN(200), rng.IntN(1000), ts-rng.IntN(100)))
		}
		testkit.Must(f.t, <-f.append(in.Partition(uint32(rng.IntN(3))), lines...))
		produced += len(lines)
		for range rng.IntN(4) {
			drop()
		}
	}
	got, want := f.rows("disturbed"), f.rows("alone")
	slices.Sort(got) // sessions that close together may do so at another message
	slices.Sort(want)
	if len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("%d rows, of one that was left alone %d", len(got), len(want))
	}
	if n := f.producedMessages(); n != uint64(produced) { // or pipelines would take themselves for producers, and rest
		t.Errorf("producers have brought %d messages, not %d", produced, n)
	}
}

// What was lost is counted once, however often the pipeline is taken up again.
func TestPipelineCountsALossOnce(t *testing.T) {
	f := newFixture(t, 1)
	in := f.create("in", 1).Partition(0)
	f.pipeline("p", `{"source":{"topic":"in"},"window":{"size_ms":1000000,"ts_field":"n"},
		"aggregate":{"group_by":["n"],"measures":[{"op":"count"}]}}`)
	// So much to remember that steps are read again after a restart.
	testkit.Must(f.t, <-f.append(in, numbered(0, 1000)...))
	f.caughtUp("p")
	// This is the only worker, so nothing is read meanwhile.
	testkit.Must(f.t, f.pipelineWorkers.Do(t.Context(), nil, func(*eval.Worker) error {
		appended := <-f.append(in, numbered(1000, 1050)...)
		_, _, err := f.call().DeleteBefore("in", 0, 1020)
		return errors.Join(appended, err)
	}))
	lost := f.caughtUp("p").Progress.Lost
	if lost < 20 {
		t.Fatal("lost: ", lost)
	}
	for n := 1051; n <= 1053; n++ {
		f.on(Catalogue, func(l *Loop) {
			for _, p := range l.pipelines.running {
				p.wait("a test says so")
			}
		})
		testkit.Must(f.t, <-f.append(in, numbered(n-1, n)...))
		testkit.Eventually(f.t, "one more", func() bool { return f.caughtUp("p").Counts.Scanned == uint64(n)-lost })
		if now := f.caughtUp("p").Progress.Lost; now != lost {
			t.Fatalf("%d lost, and %d when it was taken up again", lost, now)
		}
	}
}

// One loop's batch waits for the disk while a newer one of another loop is visible.
func TestPipelineWaitsForOlderBatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2, func(o *Options) { o.Window = congestion.New(1, 1) })
	var of [2]*engine.Partition
	for _, p := range Partitions(f.create("l", 8)) {
		of[p.Shard()] = p
	}
	f.pipeline("p", `{"source":{"topic":"l"},"window":{"size_ms":1},"aggregate":{"measures":[{"op":"count"}]}}`)
	f.hold()
	var answers []<-chan error
	for _, loop := range []int{0, 0, 1} {
		answers = append(answers, f.append(of[loop], `{}`))
		f.awaitCommits(1 + loop)
		time.Sleep(3 * time.Millisecond) // each in a window of its own
	}
	f.log.Set(func(l *brokertest.Log) {
		l.Held[0]()
		l.Held[1]()
		l.Held = nil
	})
	testkit.Must(f.t, errors.Join(<-answers[0], <-answers[2]))
	run := eval.NewExecutor(&f.env, f.Engine().Pipeline([]byte("p")), engine.PipelineProgress{})
	testkit.Must(f.t, f.pipelineWorkers.Do(t.Context(), nil, func(w *eval.Worker) (err error) {
		for more := true; more; {
			run.Work(w, func(r eval.Result) { more, err = r.More, r.Err })
		}
		return err
	}))
	if report, _ := run.Report(); report.Counts.Scanned > 1 {
		t.Error("the last message was read before the second")
	}
	f.log.Release()
	testkit.Must(f.t, <-answers[1])
	if s := f.caughtUp("p"); s.Counts.Scanned != 3 || s.Counts.Late != 0 {
		t.Errorf("%d of %d messages were late", s.Counts.Late, s.Counts.Scanned)
	}
}

// The pause comes while no executor runs, as in a failover.
func TestAPausedPipelineSavesItsStateAfterARestart(t *testing.T) {
	f := newFixture(t, 1)
	in := f.create("in", 1).Partition(0)
	f.pipeline("p", `{"source":{"topic":"in"},"window":{"size_ms":1000000,"ts_field":"n"},
		"aggregate":{"group_by":["n"],"measures":[{"op":"count"}]}}`)
	for _, lines := range [][]string{numbered(0, 1000), numbered(1000, 1001)} {
		testkit.Must(t, <-f.append(in, lines...))
		f.caughtUp("p")
	}
	if f.caughtUp("p").Progress.Positions[0].Saved == 1001 {
		t.Fatal("it is saved already")
	}
	f.on(Catalogue, func(l *Loop) {
		for _, p := range l.pipelines.running {
			p.wait("")
			p.startAfter = math.MaxInt64
		}
	})
	_, err := f.call().PausePipeline("p")
	testkit.Must(t, err)
	testkit.Eventually(t, "the save", func() bool {
		s, err := f.call().Pipeline("p")
		return err == nil && s.Progress.Positions[0].Saved == 1001
	})
}
