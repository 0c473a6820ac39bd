package api

// Pipelines and joins over messages as they really come: imported partition by partition, with wrong clocks, large, or
// while a batch waits for the disk. Nothing may be late that was in order in its own partition, and a pipeline that
// is taken up again must come to the same state.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
)

const (
	countByTs = `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"measures":[{"op":"count"}]}}`
	joinByTs = `"left":{"topic":"l"},"right":{"topic":"r"},"on":{"left_key":"id","right_key":"id"},
		"window":{"size_ms":5,"ts_field":"ts"}`
	year9999 = `{"ts":"9999-12-31T00:00:00Z"}`
)

// timed are messages whose id is their time.
func timed(from, to, step int) (lines []string) {
	for i := from; i < to; i += step {
		lines = append(lines, fmt.Sprintf(`{"id":%d,"ts":%d}`, i, i))
	}
	return lines
}

func (f *fixture) topicsOf(partitions int, names ...string) {
	for _, name := range names {
		f.call("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d}`, name, partitions))
	}
}

// wantRows waits for a pipeline, and wants so many rows of it and nothing late.
func (f *fixture) wantRows(name string, rows int) {
	f.t.Helper()
	if m := f.caughtUp(name); m["rows"] != float64(rows) || m["late"] != 0.0 {
		f.t.Errorf("%s: %v rows, want %d; %v late", name, m["rows"], rows, m["late"])
	}
}

func TestImportedHistoryIsNotLate(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "auto")
	f.topicsOf(3, "l", "r")
	for p := range 3 {
		f.produceTo("r", 2-p, timed(p, 3000, 3)...)
		f.call("POST", fmt.Sprintf("/broker/topics/l/produce?partition=%d&ts_ms=4102444800000", p), year9999)
		f.produceTo("l", p, slices.Insert(timed(p, 3000, 3), 100*p+50, `{"ts":1700000000000}`, `{}`)...)
	}
	_, m := f.call("POST", "/broker/join", `{`+joinByTs+`,"emit":{"max_rows":5000}}`)
	wantAt(t, m, `3000`, "stats", "rows")
	wantAt(t, m, `52`, "stats", "left_first_skipped", "offset")
	f.pipeline("counts", countByTs, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	f.wantRows("counts", 299)
	f.wantRows("pairs", 3000)
	_, m = f.call("GET", "/broker/pipelines", "")
	for i, member := range []string{"first_skipped", "left_first_skipped"} {
		listed := m["pipelines"].([]any)[i]
		wantAt(t, listed, `3`, "skipped")
		wantAt(t, listed, `{"offset":52,"partition":0,"reason":"the message has no value for ts_field"}`, member)
	}
}

// Most of such a history is late, but the pipelines must live to see what follows it.
func TestPipelinesOutliveAHistoryStoredNewestFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "auto")
	f.topicsOf(1, "l", "r")
	var history []string
	for i := 1200; i > 0; i-- {
		history = append(history, fmt.Sprintf(`{"id":%d,"ts":%[1]d,"pad":%q}`, 10*i, strings.Repeat("x", 4000)))
	}
	for lines := range slices.Chunk(append(history, timed(2e4, 2e4+20, 10)...), 200) {
		f.produceTo("l", 0, lines...)
		f.produceTo("r", 0, lines...)
	}
	f.pipeline("counts", `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"group_by":["pad"],"measures":[{"op":"count"}]}}`, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	for _, name := range []string{"counts", "pairs"} {
		if m := f.caughtUp(name); m["rows"] == 0.0 || m["late"] == 0.0 {
			t.Error(m)
		}
	}
}

func TestJoinPagesOverPartitions(t *testing.T) {
	for _, shuffled := range []bool{false, true} {
		f := newFixture(t, "auto")
		f.topicsOf(2, "l", "r")
		rng := rand.New(rand.NewPCG(1, 2))
		for i := range 4 {
			lines := timed(i%2, 1000, 2)
			if shuffled {
				rng.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
			}
			f.produceTo([]string{"l", "r"}[i/2], i%2, lines...)
		}
		var keys []string
		for left, right := []byte(`{}`), []byte(`{}`); len(keys) <= 1000; {
			_, m := f.call("POST", "/broker/join", fmt.Sprintf(`{"on":{"left_key":"id","right_key":"id"},
				"left":{"topic":"l","offsets":%s},"right":{"topic":"r","offsets":%s},
				"window":{"size_ms":300,"ts_field":"ts"}}`, left, right))
			for _, row := range m["rows"].([]any) {
				keys = append(keys, at(row, "key").(string))
			}
			if m["resume"] != "exact" {
				break
			}
			left, _ = json.Marshal(at(m, "resume_offsets", "left"))
			right, _ = json.Marshal(at(m, "resume_offsets", "right"))
		}
		if slices.Sort(keys); len(keys) != 1000 || len(slices.Compact(keys)) != 1000 {
			t.Errorf("shuffled %v: %d rows, or some twice", shuffled, len(keys))
		}
	}
}

// Each message is read before the next one comes, so only the clock can tell which is wrong.
func TestPipelinesOutliveAWrongClock(t *testing.T) {
	for _, from := range []int{0, 4e12} { // a stream that is all in the future is not wrong
		f := newFixture(t, "auto")
		f.topicsOf(1, "l", "r")
		f.pipeline("counts", countByTs, "counts")
		f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
		for i, line := range timed(from, from+100, 10) {
			if i == 0 || i == 5 {
				f.produceTo("l", 0, year9999)
				f.caughtUp("counts")
			}
			f.produceTo("l", 0, line)
			f.produceTo("r", 0, line)
			f.wantRows("pairs", i+1)
		}
		f.wantRows("counts", 9)
	}
}

// Local times without a zone may be hours ahead. Neither an old history nor skipped messages keep them from counting.
func TestPipelineComesToBelieveFutureTimes(t *testing.T) {
	present := int(time.Now().UnixMilli())
	for name, c := range map[string]struct {
		first   int
		between []string
	}{"history": {0, nil}, "skipped": {present, []string{`{}`}}} {
		f := newFixture(t, "auto")
		f.topicsOf(1, "l")
		lines := timed(c.first, c.first+1, 1)
		for _, line := range timed(present+9*3600e3, present+9*3600e3+300, 10) {
			lines = append(append(lines, line), c.between...)
		}
		f.produceTo("l", 0, lines...)
		f.pipeline(name, countByTs, "counts")
		f.wantRows(name, 30)
	}
}

// A wrong time in the past cannot be told when it comes. Its side then seems far ahead, and must be read all the same.
func TestJoinPipelineReadsASideThatFellBack(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "l", "r")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	f.produceTo("r", 0, `{"ts":1700000000000}`)
	f.caughtUp("pairs")
	f.produceTo("r", 0, timed(0, 100, 10)...)
	f.produceTo("l", 0, timed(0, 100, 10)...)
	f.wantRows("pairs", 10)
}

// stepper makes a pipeline's steps by hand, and keeps of them what the engine would.
type stepper struct {
	*pipeRun
	t    *testing.T
	kept engine.PipelineProgress
}

func (f *fixture) stepper(name string) *stepper {
	return &stepper{t: f.t, pipeRun: &pipeRun{server: f.server, pipe: f.server.options.Engine.Pipeline([]byte(name))}}
}

// work has r do one piece of work.
func (s *stepper) work(r *pipeRun) *pipeStep {
	step, _, err := r.work(&worker{readers: [2]Reader{s.server.options.NewReader()}})
	if err != nil {
		s.t.Fatal(err)
	}
	return step
}

// drain makes all the steps that can be made now, and returns the number of messages read so far.
func (s *stepper) drain() uint64 {
	for {
		s.restUntil = 0
		step := s.work(s.pipeRun)
		if step == nil {
			counts, _ := s.counts()
			return counts.Scanned
		}
		if s.kept.Journal = append(s.kept.Journal, step.PipelineRead); step.HasState {
			s.kept.State, s.kept.Journal = step.State, nil
		}
	}
}

// neverIdle keeps the partitions from becoming idle, however slow the machine is.
func (s *stepper) neverIdle() {
	for i := range s.sources {
		s.sources[i].heard, s.sources[i].woke = now()+int64(time.Hour), now()+int64(time.Hour)
	}
}

func TestPipelineWaitsForAPartitionThatIsBehind(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(2, "l")
	f.pipeline("counts", countByTs, "counts")
	s := f.stepper("counts")
	for _, c := range []struct{ partition, from, to, read int }{{0, 0, 100, 0}, {1, 0, 45, 95}, {1, 45, 100, 200}} {
		s.neverIdle()
		f.produceTo("l", c.partition, timed(c.from, c.to, 1)...)
		stamp := f.server.clock.stamp()
		waitFor(t, "older batches are visible", func() bool { return f.server.settled() >= stamp })
		if read := s.drain(); read != uint64(c.read) {
			t.Fatalf("%+v: %d were read", c, read)
		}
	}
}

// Whatever order the steps chose, their state and journal give what the run remembers.
func TestPipelineStepsReplayToTheSameState(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(3, "l", "r")
	f.pipeline("counts", `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"group_by":["pad"],"measures":[{"op":"count"}]}}`, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	large := fmt.Sprintf(`{"id":0,"ts":9e13,"pad":%q}`, strings.Repeat("x", pipeStateSmall)) // and stays in the state
	f.produceTo("l", 0, large)
	rng, replayed := rand.New(rand.NewPCG(3, 4)), 0
	steppers := []*stepper{f.stepper("counts"), f.stepper("pairs")}
	for round := range 150 {
		for range 1 + rng.IntN(4) {
			line := fmt.Sprintf(`{"id":%d,"ts":%d}`, rng.IntN(3), 5*round+rng.IntN(40))
			f.produceTo([]string{"l", "r"}[rng.IntN(2)], rng.IntN(3), line)
		}
		for _, s := range steppers {
			s.drain()
			again := &pipeRun{server: s.server, pipe: s.pipe, from: s.kept}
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

// One loop's batch waits for the disk while a newer one of another loop is visible.
func TestPipelineWaitsForOlderBatches(t *testing.T) {
	f := newFixture(t, "auto", func(o *Options) { o.Loops, o.CommitsInFlight = 2, 1 })
	f.topicsOf(8, "l")
	e, of := f.server.options.Engine, [2]uint32{}
	for n := range uint32(8) {
		of[e.ShardOf(record.Stream{Topic: e.Topic([]byte("l")).ID(), Partition: n})] = n
	}
	f.pipeline("p", `"query":{"source":{"topic":"l"},"window":{"size_ms":1},
		"aggregate":{"measures":[{"op":"count"}]}}`, "p")
	f.log.set(func(m *memLog) { m.hold = true })
	answered := make(chan struct{}, 3)
	for i, loop := range []int{0, 0, 1} {
		go func() {
			f.call("POST", fmt.Sprintf("/broker/topics/l/produce?partition=%d", of[loop]), `{}`)
			answered <- struct{}{}
		}()
		waitFor(t, "the message is in a batch", func() (ok bool) {
			f.log.set(func(m *memLog) { ok = len(m.held) == 1+loop })
			return ok && f.server.loops[0].counters.MessagesAppended.Load() >= uint64(min(i+1, 2))
		})
		time.Sleep(3 * time.Millisecond) // each in a window of its own
	}
	f.log.set(func(m *memLog) {
		m.held[0]()
		m.held[1]()
		m.held = nil
	})
	waitFor(t, "the first and the last are visible", func() bool {
		topic := e.Topic([]byte("l"))
		return topic.Partition(of[0]).Stats().Next+topic.Partition(of[1]).Stats().Next == 2
	})
	if read := f.stepper("p").drain(); read > 1 {
		t.Error("the last message was read before the second")
	}
	f.log.release()
	for range 3 {
		<-answered
	}
	f.wantRows("p", 2)
}

func TestStampsWaitForAClockThatWasSetBack(t *testing.T) {
	var by time.Duration
	c := logClock{correction: func() time.Duration { return by }}
	before := c.stamp()
	if by = -30 * time.Second; c.stamp() < before {
		t.Error("the time of messages fell")
	}
	next := logClock{correction: c.correction}
	next.reached(before)
	if next.resume(); next.stamp() < before {
		t.Error("it fell with a restart")
	}
	if by = -time.Hour; c.stamp() >= before {
		t.Error("a clock that was an hour ahead is waited for")
	}
}

func TestPipelinesOfLargeMessages(t *testing.T) {
	if testing.Short() {
		t.Skip("decodes 100 MB")
	}
	t.Parallel()
	f := newFixture(t, "auto")
	f.topicsOf(8, "l", "r")
	for i := range 12 {
		f.produceTo("l", (5*i+3)%8, fmt.Sprintf(`{"id":%d,"ts":%[1]d,"text":%q}`, 10*i, strings.Repeat("x", 2e6)))
	}
	f.produceTo("r", 0, timed(0, 120, 10)...)
	f.pipeline("counts", countByTs, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`,"emit":{"left_fields":["id"]}}`, "pairs")
	f.wantRows("counts", 11)
	f.wantRows("pairs", 12)
}

// A window has rows for several batches. They wait for old members, and come once also if the run changes between them.
func TestPipelineClosesAWindowInPieces(t *testing.T) {
	const groups = 3000
	var upgraded atomic.Bool
	f := newFixture(t, "auto", func(o *Options) { o.HTTP.BodyMax, o.AllKnowPieces = 64<<10, upgraded.Load })
	f.topicsOf(1, "l")
	for lines := range slices.Chunk(append(timed(0, groups, 1), `{"ts":1e6}`), 1000) {
		f.produceTo("l", 0, lines...)
	}
	long := strings.Repeat("x", 250)
	f.pipeline("copy", fmt.Sprintf(`"query":{"source":{"topic":"l"},
		"transform":{"left_fields":["a%s","b%[1]s","c%[1]s"]}}`, long), "copy")
	f.wantRows("copy", groups+1)
	f.pipeline("p", fmt.Sprintf(`"query":{"source":{"topic":"l"},"window":{"size_ms":100000,"ts_field":"ts"},
		"aggregate":{"group_by":["id",%q],"measures":[{"op":"count"}]}}`, long), "out")
	waitFor(t, "it waits", func() bool { return strings.Contains(fmt.Sprint(f.describePipe("p")["reason"]), "upgraded") })
	upgraded.Store(true)
	waitFor(t, "all rows", func() bool { return f.caughtUp("p")["rows"] == float64(groups) })
	want, _, _ := f.stored("out", 0)
	var got []string
	s := f.stepper("p")
	for step := s.work(s.pipeRun); step != nil; step = s.work(s.pipeRun) {
		for _, row := range step.rows {
			got = append(got, string(row.Value))
		}
		if step.piece {
			from := engine.PipelineProgress{State: step.State, Positions: []engine.PipelinePosition{{Offset: groups + 1}}}
			s.pipeRun = &pipeRun{server: s.server, pipe: s.pipe, from: from}
		}
	}
	if !slices.Equal(got, want) || len(slices.Compact(got)) != groups {
		t.Errorf("%d rows when it is taken up after each piece, else %d", len(got), len(want))
	}
}

func TestPipelineWithNewOptionsNeedsUpgradedMembers(t *testing.T) {
	var upgraded atomic.Bool
	f := newFixture(t, "auto", func(o *Options) { o.AllKnowPieces = upgraded.Load })
	f.topicsOf(1, "l")
	const text = `"query":{"source":{"topic":"l","decode":{"time_fields":["at"]}}}`
	f.refused("POST", "/broker/pipelines", `{"name":"p","into":"out",`+text+`}`).
		want(t, "beside an older member", 409, "node_conflict", "time_fields")
	for _, decode := range []string{`{"type":"avro","encoding":"container"}`, `{"encoding":"confluent"}`} {
		body := `{"name":"p","into":"out","query":{"source":{"topic":"l","decode":` + decode + `}}}`
		f.refused("POST", "/broker/pipelines", body).want(t, decode, 409, "node_conflict", "encoding")
	}
	upgraded.Store(true)
	f.pipeline("p", text, "out")
}
