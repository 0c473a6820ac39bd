package eval

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const (
	enriching = `SELECT r.id, t.v FROM l r LEFT JOIN TABLE t ON t._key = r.id`
	summing   = `SELECT r.id, window_end, sum(t.v) AS v, max(length(t.pad)) AS pad
		FROM l r JOIN TABLE t ON t._key = r.id GROUP BY r.id, TUMBLE(r.ts, INTERVAL '1 second')`
)

func statement(sql string) string { return fmt.Sprintf(`"into":"out","sql":%q`, sql) }

// tableStore has the stream "l", and the table "t", which it can compact.
type tableStore struct {
	*store
	written map[record.Stream][]tableWrite // by offset, each in its own section
	read    int                            // messages of the table
	onRead  func()                         // nil, or called once after the next read of it
	damaged bool
}

type tableWrite struct {
	key                string
	tombstone, removed bool
}

func newTableStore(t *testing.T) *tableStore {
	f := &tableStore{store: newStore(t, 1, "l", "dead"), written: map[record.Stream][]tableWrite{}}
	f.env.Produced = func() uint64 { return 0 }
	f.env.Patiently = func(r Reader, _ func() bool) Reader { return r }
	f.createTable()
	return f
}

func (f *tableStore) createTable() {
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		spec := engine.TopicSpec{Name: "t", Partitions: 1, Compaction: engine.DefaultCompaction()}
		return s.Catalogue().CreateTopic(b, spec)
	})
}

func (f *tableStore) lookingUp(sql string, topics ...string) *stepper {
	s := f.pipeline("p", statement(sql), append(topics, "l")...)
	s.worker.readers[0] = f
	return s
}

// put writes a tombstone for an empty value.
func (f *tableStore) put(key any, value string) { f.putInto(0, key, value) }

func (f *tableStore) putInto(partition uint32, key any, value string) {
	p := f.topic("t").Partition(partition)
	m := record.Record{HasKey: true, Key: fmt.Append(nil, key), Value: []byte(value), Null: value == ""}
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Produce(b, p, &m, engine.ProduceOptions{})
	})
	f.written[p.Stream()] = append(f.written[p.Stream()], tableWrite{key: string(m.Key), tombstone: m.Null})
}

func padded(v, bytes int) string {
	return fmt.Sprintf(`{"v":%d,"pad":%q}`, v, strings.Repeat("x", bytes))
}

// compact removes the replaced messages. It removes tombstones too if their time has passed, as it then has.
func (f *tableStore) compact(tombstones bool) {
	for _, writes := range f.written {
		seen := map[string]bool{}
		for i, w := range slices.Backward(writes) {
			writes[i].removed = w.removed || seen[w.key] || (w.tombstone && tombstones)
			seen[w.key] = true
		}
	}
	if tombstones {
		later := f.env.Now() + engine.DefaultCompaction().TombstoneMs
		f.env.Now = func() uint64 { return later }
	}
}

// Read implements Reader.
func (f *tableStore) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	writes := f.written[s]
	if writes == nil {
		return f.log.Read(s, offset, end, block, visit)
	}
	if f.damaged {
		return offset, errors.New("a bad checksum")
	}
	if then := f.onRead; then != nil {
		f.onRead = nil
		defer then()
	}
	return f.log.Read(s, offset, end, block, func(sec record.Section) bool {
		if writes[sec.Base].removed {
			return visit(record.Section{Stream: s, Base: sec.Base + 1})
		}
		f.read++
		return visit(sec)
	})
}

// ReadSince implements Reader.
func (f *tableStore) ReadSince(
	s record.Stream, offset, end, _ uint64, visit func(record.Section) bool,
) (uint64, error) {
	return f.Read(s, offset, end, true, visit)
}

// wantLookups sends a message for each id from 0 on, and wants these values, where "-" is none.
func (s *stepper) wantLookups(values string) {
	s.f.t.Helper()
	var want []string
	for id, v := range strings.Fields(strings.ReplaceAll(values, "-", "null")) {
		s.f.produceTo("l", 0, timed(id, id+1)...)
		want = append(want, fmt.Sprintf(`{"id":%d,"v":%s}`, id, v))
	}
	s.rows = nil
	s.drain()
	if !slices.Equal(s.rows, want) {
		s.f.t.Fatalf("got %q, want %q", s.rows, want)
	}
}

func TestALookupSeesEveryEarlierChange(t *testing.T) {
	f := newTableStore(t)
	for id := range 4 {
		f.put(id, padded(id, pipeTableBytes/3))
	}
	s := f.lookingUp(enriching)
	s.wantLookups("0 1 2 3 -")
	f.put(0, "")
	f.put(1, "no JSON")
	f.put(2, `{"v":20}`)
	s.wantLookups("- - 20 3")
	report, _ := s.Report()
	if got := report.Tables[0]; got.Topic != "t" || got.Rows != 3 || got.Skipped != 1 || got.FirstSkipped.Offset != 5 {
		t.Errorf("%+v", got)
	}

	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Floors().CutBefore(b, f.topic("t").Partition(0), engine.Mark{Offset: 4})
	})
	s.wantLookups("- - 20 -")

	f.put(3, `{"v":3}`)
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) { return s.Catalogue().GrowTopic(b, []byte("t"), 2) })
	f.putInto(1, 2, `{"v":21}`)
	f.putInto(1, 3, "")
	f.putInto(1, 0, `{"v":1}`)
	later := f.env.Stamp() + 1
	f.env.Stamp = func() uint64 { return later }
	f.put(0, `{"v":2}`)
	s.wantLookups("2 - 21 -")
	s.restart()
	s.wantLookups("2 - 21 -")
}

func TestATableIsLoadedAgainOnlyIfItMayHaveMissedATombstone(t *testing.T) {
	f := newTableStore(t)
	for id := range 100 {
		f.put(id, `{"v":1}`)
	}
	s := f.lookingUp(enriching)
	s.wantLookups("1 1")
	f.put(0, `{"v":2}`)
	f.put(0, `{"v":3}`)
	f.compact(false)
	s.wantLookups("3 1")
	if f.read > 110 {
		t.Errorf("%d messages of the table were read", f.read)
	}
	f.put(1, "")
	f.compact(true)
	s.wantLookups("3 - 1")
}

func TestAKeyThatIsReplacedWhileItsTableLoadsIsFound(t *testing.T) {
	f := newTableStore(t)
	f.put(0, padded(1, scanPageBytes))
	f.put(1, `{"v":1}`)
	f.onRead = func() {
		f.put(1, `{"v":2}`)
		f.compact(false)
	}
	f.lookingUp(enriching).wantLookups("1 2")
}

func TestABusyTableCostsNoWriteAndStarvesNoMessage(t *testing.T) {
	f := newTableStore(t)
	change := func() {
		for range 3 {
			f.put(0, padded(1, pipeTableBytes/2))
		}
	}
	change()
	s := f.lookingUp(enriching)
	s.drain()
	if s.steps > 0 {
		t.Errorf("loading has taken %d steps", s.steps)
	}
	f.produceTo("l", 0, timed(0, 1)...)
	for works := 0; len(s.rows) == 0; works++ {
		change()
		if works > 3 || !s.once().More {
			t.Fatal("the message is not read")
		}
	}
	if s.logged > pipeSaveHeadBytes {
		t.Errorf("the journal has %d bytes", s.logged)
	}
}

// It does not look at its input while it loads, which is no silence of the input.
func TestLoadingATableMakesNoMessageLate(t *testing.T) {
	f := newTableStore(t)
	f.put(0, `{"v":1}`)
	s := f.lookingUp(`CREATE PIPELINE p INTO out WITH (idle_timeout = INTERVAL '1 hour') AS ` + summing)
	f.produceTo("l", 0, `{"id":0,"ts":1}`)
	s.drain()
	for range 3 {
		f.put(1, padded(1, pipeTableBytes/2))
	}
	s.once()
	if !s.loading {
		t.Fatal("the table was loaded at once")
	}
	f.produceTo("l", 0, `{"id":0,"ts":2}`)
	s.age(2 * time.Hour)
	s.scannedAt -= int64(2 * time.Hour)
	if read := s.drain(); read != 2 || s.counts.Late > 0 {
		t.Errorf("%+v", s.counts)
	}
}

// The table changes and is compacted between a step and its replay. Some rows are larger than a step.
func TestLookupsReplayAsTheyWere(t *testing.T) {
	testkit.Slow(t)
	const joining = `SELECT a.id, window_end, sum(t.v) AS v, max(length(t.pad)) AS pad FROM l a
		LEFT JOIN l b ON a.id = b.id AND b.ts BETWEEN a.ts + INTERVAL '1 millisecond' AND a.ts + INTERVAL '1 second'
		JOIN TABLE t ON t._key = a.id GROUP BY a.id, TUMBLE(a.ts, INTERVAL '1 second')`
	for sql, more := range map[string][]string{summing: nil, joining: {"l"}} {
		var want []string
		for _, restartEvery := range []int{1 << 30, 1, 7} {
			f := newTableStore(t)
			f.env.StepBytesMax = 96 << 10
			s := f.lookingUp(sql, more...)
			s.sendLettersTo("dead") // so that steps are not replaced by saves
			rng := rand.New(rand.NewPCG(5, 6))
			steps, pieces := 0, 0
			for round := range 30 {
				for range 5 {
					f.put(rng.IntN(20), []string{"", padded(round, 1), padded(round, 1), padded(round, 1)}[rng.IntN(4)])
				}
				if round%10 == 0 {
					f.put(0, padded(round, f.env.StepBytesMax))
				}
				f.compact(round%3 == 0)
				lines := []string{"no JSON"}
				for id := range 20 {
					lines = append(lines, fmt.Sprintf(`{"id":%d,"ts":%d}`, id, 300*round))
				}
				f.produceTo("l", 0, lines...)
				interrupted := restartEvery > 1
				for r := s.once(); r.More; r = s.once() {
					if r.Step == nil {
						continue
					} else if r.Step.Size > f.env.StepBytesMax {
						t.Fatalf("a step has %d bytes", r.Step.Size)
					}
					if s.found != nil {
						pieces++
						if !interrupted {
							s.restart()
						}
						interrupted = true
						continue
					}
					steps++
					if steps%restartEvery == 0 && s.saving == nil { // or no save of several pieces would end
						s.restart()
						s.mustReplayWithout(f)
					}
				}
				testkit.Must(t, s.run().Err)
			}
			got := append(s.rows, fmt.Sprint(s.counts))
			if want == nil {
				want = got
			}
			if !slices.Equal(got, want) || len(got) < 50 || pieces < 10 {
				t.Errorf("restarts every %d steps, %d pieces: got %q, want %q", restartEvery, pieces, got, want)
			}
		}
	}
}

func (s *stepper) mustReplayWithout(table *tableStore) {
	before := table.read
	for s.recovery != nil {
		testkit.Must(s.f.t, s.once().Err)
	}
	if table.read != before {
		s.f.t.Fatal("the replay has read the table")
	}
}

func TestAPipelineWaitsForATableThatWasDeleted(t *testing.T) {
	f := newTableStore(t)
	f.put(0, `{"v":1}`)
	s := f.lookingUp(enriching)
	s.wantLookups("1")
	deleteTable := func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Catalogue().DeleteTopic(b, []byte("t"))
	}
	f.commit(deleteTable)
	f.createTable()
	f.put(1, `{"v":2}`)
	s.wantLookups("- 2")
	f.commit(deleteTable)
	for range 2 {
		if err := s.run().Err; !errors.As(err, new(*MissingTable)) {
			t.Fatal(err)
		}
		s.restart()
	}
	f.createTable()
	f.put(0, `{"v":3}`)
	s.wantLookups("3 -")
}

func TestPipelinesShareTheKeysOfATable(t *testing.T) {
	const keys = 1000
	f := newTableStore(t)
	for id := range keys {
		f.put(id, padded(1, 1000))
	}
	var pipelines []*stepper
	for i := range 10 {
		s := f.pipeline(fmt.Sprint("p", i), statement(enriching), "l")
		s.worker.readers[0] = f
		pipelines = append(pipelines, s)
	}
	f.produceTo("l", 0, timed(0, 1)...)
	for _, s := range pipelines {
		s.drain()
		if len(s.rows) != 1 || s.rows[0] != `{"id":0,"v":1}` {
			t.Errorf("%q", s.rows)
		}
	}
	used, _ := f.env.StateMemory.Use()
	if used < 30*keys || used > 60*keys || f.read > keys+20 || f.env.QueryMemory.Used() > 0 {
		t.Errorf("they have reserved %d bytes, and read %d messages", used, f.read)
	}
	for _, s := range pipelines {
		s.Close()
	}
	if left, _ := f.env.StateMemory.Use(); left > 0 || f.env.QueryMemory.Used() < used {
		t.Errorf("afterwards the pipelines have %d bytes, and the queries %d", left, f.env.QueryMemory.Used())
	}
}

func TestAPipelineWaitsUntilTheKeysOfItsTableFit(t *testing.T) {
	f := newTableStore(t)
	f.env.StateMemory = NewStateMemory(60 << 10)
	other := memoryClaim{budget: f.env.StateMemory}
	other.resize(40 << 10)
	s := f.lookingUp(enriching)
	f.put(0, `{"v":1}`)
	s.wantLookups("1")
	for id := range 1000 {
		f.put(id, `{"v":2}`)
	}
	f.produceTo("l", 0, timed(1, 2)...)
	err := s.run().Err
	shortage, _ := errors.AsType[*MemoryShortage](err)
	if shortage == nil || !strings.Contains(err.Error(), "tables") || s.counts.Scanned != 1 {
		t.Fatalf("%v, after %d messages", err, s.counts.Scanned)
	}
	other.resize(0)
	s.restart()
	s.WantedBytes = shortage.Bytes
	if read := s.drain(); read != 2 || s.rows[len(s.rows)-1] != `{"id":1,"v":2}` {
		t.Errorf("%d messages were read: %q", read, s.rows)
	}
}

// The budget has room for the index only once.
func TestAPipelineDoesNotWaitForKeysThatAnotherHolds(t *testing.T) {
	const twice = enriching + " LEFT JOIN TABLE t u ON u._key = r.id"
	f := newTableStore(t)
	f.env.StateMemory = NewStateMemory(60 << 10)
	other := memoryClaim{budget: f.env.StateMemory}
	other.resize(40 << 10)
	f.putKeys(1000)
	f.produceTo("l", 0, timed(0, 1)...)
	var waiting []*stepper
	for i, sql := range []string{twice, enriching} {
		s := f.pipeline(fmt.Sprint("p", i), statement(sql), "l")
		shortage, _ := errors.AsType[*MemoryShortage](s.run().Err)
		if shortage == nil || shortage.Bytes < 30<<10 || shortage.Bytes > 60<<10 {
			t.Fatalf("%s: %v", sql, shortage)
		}
		s.restart()
		s.WantedBytes, waiting = shortage.Bytes, append(waiting, s)
	}
	other.resize(0)
	for _, s := range waiting {
		s.drain()
		if len(s.rows) != 1 {
			t.Errorf("%q", s.rows)
		}
	}
}

func TestAReplacementKeepsTheKeysOfItsTable(t *testing.T) {
	f := newTableStore(t)
	for id := range 100 {
		f.put(id, `{"v":1,"w":2}`)
	}
	s := f.lookingUp(enriching)
	s.wantLookups("1")
	sql := strings.Replace(enriching, "t.v", "t.w AS v", 1)
	s.update(engine.PipelineUpdate{Text: []byte("{" + statement(sql) + "}")})
	s.wantLookups("2")
	if f.read > 110 {
		t.Errorf("%d messages of the table were read", f.read)
	}
}

// Compaction removes the row after the index has named it.
func TestAKeyThatIsReplacedWhileItIsLookedUpIsFound(t *testing.T) {
	f := newTableStore(t)
	f.put(0, `{"v":1}`)
	f.put(1, `{"v":1}`)
	s := f.lookingUp(enriching)
	s.wantLookups("1")
	f.onRead = func() {
		f.put(1, `{"v":2}`)
		f.compact(false)
	}
	f.put(2, `{"v":1}`)
	s.wantLookups("1 2")
}

// The rows of a subquery's windows take several steps, and each of those looks some of them up.
func TestLookupsAfterAWindowReplayAsTheyWere(t *testing.T) {
	const ids = 600
	const sql = `SELECT w.id, t.v FROM (SELECT id FROM l GROUP BY id, TUMBLE(ts, INTERVAL '1 second')) w
		JOIN TABLE t ON t._key = w.id`
	for _, restarts := range []bool{false, true} {
		f := newTableStore(t)
		f.env.StepBytesMax = 96 << 10
		var lines []string
		for id := range ids {
			f.put(id, `{"v":1}`)
			lines = append(lines, fmt.Sprintf(`{"id":%d,"ts":%d}`, id, id/300*1000))
		}
		s := f.lookingUp(sql)
		f.produceTo("l", 0, append(lines, `{"id":0,"ts":9000}`)...)
		paused := 0
		for r := s.once(); r.More; r = s.once() {
			if r.Step != nil && s.pending() && s.found == nil {
				paused++
				if restarts {
					s.restart()
				}
			}
		}
		if paused < 2 || len(s.rows) != ids {
			t.Errorf("restarts: %v, %d pauses: %d rows", restarts, paused, len(s.rows))
		}
	}
}
