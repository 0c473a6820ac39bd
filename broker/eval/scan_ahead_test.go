package eval

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/netpoll"
	"ayder/test/testkit"
)

// Each of two partitions has the same sections, which are more than a scan reads before it calls helpers.
const (
	dirtySections = 45
	dirtyEach     = 24
	dirtyMessages = dirtySections * dirtyEach
)

// dirtyValue is a message of about 6 KB, or one of the odd ones. Schema 1 may be read, and schema 2 may not.
func dirtyValue(i int, r *rand.Rand) []byte {
	avro := func(id byte) []byte { return []byte{0, 0, 0, 0, id, byte(2 * (i % 60)), 2, 'a'} }
	switch r.IntN(40) {
	case 0:
		return []byte(`{"n":1,"k":`)
	case 1:
		return fmt.Append(nil, i, ".5")
	case 2:
		return []byte(`{"n":"many","k":null,"x":[],"tags":7}`)
	case 3, 4:
		return avro(1)
	case 5:
		return avro(2)
	case 6:
		return nil
	}
	return fmt.Appendf(nil, `{"n":%d,"k":"\u00e9%d","x":%.16e,"tags":["a\n",%d],"pad":"%s"}`,
		r.IntN(1000), r.IntN(7), r.NormFloat64()*float64(int64(1)<<r.IntN(60)), i%3, strings.Repeat("x", 6000))
}

// dirtyLog has compressed sections, and a few plain ones between them.
var dirtyLog = sync.OnceValue(func() (sections []record.Section) {
	r := rand.New(rand.NewPCG(1, 2))
	for n := range dirtySections {
		sec := record.Section{Type: record.SectionRecords, Base: uint64(n * dirtyEach), Count: dirtyEach}
		var messages []*record.Record
		for i := n * dirtyEach; len(messages) < dirtyEach; i++ {
			value := dirtyValue(i, r)
			messages = append(messages, &record.Record{
				TimeMs: 1_780_000_000_000 + uint64(i), HasKey: true, Key: fmt.Append(nil, i%9), Value: value,
				Null: value == nil,
			})
		}
		c, _ := recordbatch.Compress(recordbatch.Snappy, dirtyEach, func(i int) *record.Record { return messages[i] })
		sec.Flags, sec.Body = record.FlagSectionCompressed, c.AppendTo(nil)
		sec.FrameMs = messages[dirtyEach-1].TimeMs
		if n%7 == 3 {
			sec, _ = recordbatch.Expand(sec, nil)
		}
		sections = append(sections, sec)
	}
	return sections
})

// aheadRun runs statements over the dirty log, and is their Reader.
type aheadRun struct {
	*store
	pool     *Pool
	cores    atomic.Int64
	produced atomic.Uint64
	budget   int64
	damaged  int    // the number of a section of partition 1; 0: none
	floor    uint64 // of partition 1, from the first read on
	onRead   func() // may be nil
	send     func([]byte) <-chan struct{}

	// Of the last run.
	task   *Task
	reads  int
	helped map[uint64]bool // the pages that helpers have taken, by their place
	peak   int64           // of the memory
}

func newAheadRun(t *testing.T) *aheadRun {
	f := &aheadRun{store: newStore(t, 2, "t"), budget: queryMemoryDefault}
	for _, name := range []string{"Open", "Secret"} {
		f.registerAvro(`{"type":"record","name":"` + name +
			`","fields":[{"name":"n","type":"long"},{"name":"k","type":"string"}]}`)
	}
	f.env.Produced, f.env.QueryMemory = f.produced.Load, NewQueryMemory(func() int64 { return f.budget })
	f.env.Patiently = func(r Reader, _ func() bool) Reader { return r }
	f.pool = NewPool(PoolOptions{
		Parallel: 1, Started: 4, Queued: 1, NewReader: func() Reader { return f },
		Cores: func() int { return int(f.cores.Load()) },
	})
	t.Cleanup(f.pool.Close)
	return f
}

// Read lets the helpers finish now and then, so that they get pages however busy the machine is.
func (f *aheadRun) Read(s record.Stream, at, end uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	f.reads, f.peak = f.reads+1, max(f.peak, f.env.QueryMemory.Used())
	for a, waits := f.task.ahead, true; a != nil && waits; runtime.Gosched() {
		a.mu.Lock()
		for _, p := range a.queue {
			if p.taken && !p.busy && p.err == nil {
				f.helped[uint64(p.of.stream.Partition)<<32|p.before.next] = true
			}
		}
		waits = a.helpers > 0 && f.reads%3 == 0
		a.mu.Unlock()
	}
	if f.onRead != nil {
		f.onRead()
	}
	if s.Partition == 1 && at < f.floor {
		return at, nil
	}
	for more := true; more && at < end; {
		sec := dirtyLog()[at/dirtyEach]
		if s.Partition == 1 && f.damaged > 0 && int(at/dirtyEach) == f.damaged {
			sec.Body = sec.Body[:len(sec.Body)-1]
		}
		at, more = sec.Base+dirtyEach, visit(sec)
	}
	return at, nil
}

func (f *aheadRun) ReadSince(
	s record.Stream, at, end, _ uint64, visit func(record.Section) bool,
) (uint64, error) {
	return f.Read(s, at, end, true, func(sec record.Section) bool {
		if sec.IsCompressed() {
			sec, _ = recordbatch.Expand(sec, nil)
		}
		return visit(sec)
	})
}

// run returns the whole answer, or the error's text.
func (f *aheadRun) run(ctx context.Context, cores int, text string) string {
	f.t.Helper()
	statement, err := ParseStatement(text, nil, 0)
	testkit.Must(f.t, err)
	f.task = &Task{
		Evaluation: &SQLQuery{Statement: statement, Format: RowsAsJSON, Send: f.send},
		Began:      netpoll.Now(), Timeout: time.Hour, Progress: func(_, _ uint64) {},
		CheckSchema: func(s *engine.Schema) error {
			if s.ID == 2 {
				return errors.New("the schema is secret")
			}
			return nil
		},
	}
	for _, source := range statement.Sources() {
		in, err := NewInput(source, f.topic("t"))
		testkit.Must(f.t, err)
		for i := range in.extents {
			in.extents[i].first, in.extents[i].next = 5, 5
			in.extents[i].end = dirtyMessages - 5
		}
		f.task.Inputs = append(f.task.Inputs, in)
	}
	f.cores.Store(int64(cores))
	f.reads, f.peak = 0, 0
	f.helped = map[uint64]bool{}
	var answer []byte
	err = f.pool.Do(f.t.Context(), nil, func(w *Worker) (err error) {
		answer, err = f.task.Run(ctx, &f.env, w)
		return err
	})
	testkit.Eventually(f.t, "the helpers to leave", func() bool { return f.pool.lent.Load() == 0 })
	if used := f.env.QueryMemory.Used(); used != 0 {
		f.t.Errorf("%s: %d bytes are still held", text, used)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return string(answer)
}

// wantSame runs a statement on one core and on several, and wants an answer that has a certain text.
func (f *aheadRun) wantSame(cores int, text, has string) {
	f.t.Helper()
	want := f.run(f.t.Context(), 1, text)
	if len(f.helped) > 0 || !strings.Contains(want, has) {
		f.t.Errorf("%s on one core: helpers took %d pages, and the answer is %.2000s", text, len(f.helped), want)
	}
	if got := f.run(f.t.Context(), cores, text); got != want || len(f.helped) == 0 {
		f.t.Errorf("%s: helpers took %d pages\n got %.2000s\nwant %.2000s", text, len(f.helped), got, want)
	}
}

const sumDirty = "SELECT k, sum(x) AS s, count(*) AS n FROM t GROUP BY k"

func TestMoreCoresGiveTheSameAnswer(t *testing.T) {
	f := newAheadRun(t)
	for i, c := range [][2]string{
		{sumDirty, `"first_skipped"`},
		{"SELECT k, first(x), last(n), list(n), median(x), arg_max(_offset, n), stddev(n) FROM t GROUP BY k", "secret"},
		{"SELECT n, k, tags, value, _key, _offset, kk FROM t", "did you mean"},
		{"SELECT * FROM t WHERE n < 30 OR n IS NULL", `"value":`},
		{"SELECT n, x FROM t WHERE _offset > 900 LIMIT 190", `"truncated":false`},
		{"SELECT n, x FROM t ORDER BY n DESC LIMIT 50", `"n":998`},
		{"SELECT tag, count(*) FROM t, unnest(tags) AS u(tag) GROUP BY tag", `"a\n"`},
		{"SELECT sum(n) FROM t WHERE _time >= epoch_ms(1780000000100) AND _time < epoch_ms(1780000001000)", "rows"},
		{"SELECT max(k) FROM (SELECT k FROM t WHERE n > 5 UNION ALL SELECT tags[1] AS k FROM t)", "é6"},
		{"SELECT sum(k) FROM t", "no value of k is usable"},
	} {
		f.wantSame(2+2*(i%2), c[0], c[1])
	}
}

func TestDamageCountsOnlyIfTheQueryComesToIt(t *testing.T) {
	f := newAheadRun(t)
	f.damaged = 12
	f.wantSame(4, sumDirty, fmt.Sprint("at offset ", f.damaged*dirtyEach))
	f.wantSame(4, fmt.Sprint("SELECT n FROM t LIMIT ", dirtyMessages), `"truncated":false`)
}

func TestDeletedMessagesCountOnlyIfTheQueryComesToThem(t *testing.T) {
	f := newAheadRun(t)
	f.floor = 2 * dirtyEach
	f.produceTo("t", 1, slices.Repeat([]string{"{}"}, 3*dirtyEach)...)
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Floors().CutBefore(b, f.topic("t").Partition(1), engine.Mark{Offset: f.floor})
	})
	f.wantSame(4, sumDirty, "deleted while the query ran")
	f.wantSame(4, fmt.Sprint("SELECT _offset FROM t LIMIT ", dirtyMessages*9/10), `"truncated":false`)
}

func TestAShortQueryCallsNoHelper(t *testing.T) {
	f := newAheadRun(t)
	f.onRead = func() {
		if f.task.ahead != nil {
			t.Error("it reads ahead")
		}
	}
	f.run(t.Context(), 4, "SELECT n FROM t LIMIT 500")
}

func TestHelpersGiveWay(t *testing.T) {
	f := newAheadRun(t)
	want := f.run(t.Context(), 1, sumDirty)
	for name, arrive := range map[string]func(){
		"producers":  func() { f.produced.Add(1) },
		"a pipeline": func() { f.cores.Store(1) },
	} {
		before := -1
		f.onRead = func() {
			if before < 0 && len(f.helped) > 0 {
				before = len(f.helped)
			}
			if before >= 0 {
				arrive()
			}
		}
		got := f.run(t.Context(), 2, sumDirty)
		if got != want || before < 0 || len(f.helped) > before+aheadPagesEach {
			t.Errorf("after %d pages came %s; helpers took %d: %.300s", before, name, len(f.helped), got)
		}
	}
}

func TestACancelledQueryLeavesNoHelperAndNoMemory(t *testing.T) {
	f := newAheadRun(t)
	f.run(t.Context(), 1, sumDirty)
	all := f.reads
	ctx, cancel := context.WithCancel(t.Context())
	f.onRead = func() {
		if len(f.helped) > 0 {
			cancel()
		}
	}
	got := f.run(ctx, 2, sumDirty)
	if !strings.Contains(got, "time limit") || f.reads >= all {
		t.Errorf("after %d of %d reads: %.300s", f.reads, all, got)
	}
}

func TestPagesAheadTakeOnlySpareMemory(t *testing.T) {
	f := newAheadRun(t)
	const pageBytes = 4 * scanPageBytes // at most, with what was decoded of it
	for _, budget := range []int64{4 << 20, 12 << 20, 1 << 30} {
		f.budget = budget
		want := f.run(t.Context(), 1, sumDirty)
		alone := f.peak
		got := f.run(t.Context(), 64, sumDirty)
		most := min(max(alone, budget/2), alone+(aheadHelpersMax*aheadPagesEach+1)*pageBytes)
		if got != want || f.peak > most || (f.peak > alone) != (budget > 4<<20) {
			t.Errorf("of %d bytes it took %d, and %d on one core: %.300s", budget, f.peak, alone, got)
		}
	}
}

// The budget leaves space for pages at first. Then one row takes nearly all of it.
func TestPagesAheadAreGivenBackBeforeAQueryIsRefused(t *testing.T) {
	testkit.Slow(t)
	f := newAheadRun(t)
	const growing = "SELECT length(lpad('x', CASE WHEN _partition = 1 AND _offset = 300 THEN 12000000 END, 'y')) FROM t"
	f.run(t.Context(), 1, growing)
	f.budget = (f.peak + 3<<20) / 7 * 8
	f.wantSame(4, growing, ":12000000}")
}

func TestAQueryThatWaitsForItsClientKeepsNoPagesAhead(t *testing.T) {
	f := newAheadRun(t)
	var sent [2][]byte
	for i := range sent {
		f.send = func(chunk []byte) <-chan struct{} {
			if a := f.task.ahead; a != nil && len(a.queue)+len(a.spare) > 0 {
				t.Error("it keeps pages")
			}
			sent[i] = append(sent[i], chunk...)
			taken := make(chan struct{})
			close(taken)
			return taken
		}
		f.run(t.Context(), 1+i, "SELECT _offset, pad, pad AS again FROM t")
	}
	if len(sent[0]) < queryOutputMax || string(sent[0]) != string(sent[1]) || len(f.helped) == 0 {
		t.Errorf("%d and %d bytes were sent, and helpers took %d pages", len(sent[0]), len(sent[1]), len(f.helped))
	}
}

func TestNoWorkerIsLentWhileAJobWaits(t *testing.T) {
	p := smallPool()
	p.options.Cores = func() int { return 4 }
	defer p.Close()
	defer occupy(p)()
	idle := p.idleCores()
	p.Add(func(*Worker) {})
	if idle != 3 || p.idleCores() >= 0 {
		t.Errorf("%d cores were idle, and then %d", idle, p.idleCores())
	}
}
