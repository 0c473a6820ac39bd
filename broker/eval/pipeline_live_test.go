package eval

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/test/testkit"
)

// tableStepper keeps the table that its steps write, and decides itself when changes are due.
type tableStepper struct {
	*stepper
	table   map[string]string
	written int
}

func (f *store) liveTable(options, statement string, topics ...string) *tableStepper {
	s := f.statement("CREATE PIPELINE p INTO out "+options+" AS "+statement, topics...)
	return &tableStepper{stepper: s, table: map[string]string{}}
}

func (s *tableStepper) step(due bool) Result {
	s.updateAfter = math.MaxInt64
	if due {
		s.updateAfter = 0
	}
	r := s.once()
	if r.Err != nil && r.Err != ErrPaused {
		s.f.t.Fatal(r.Err)
	}
	seen := map[string]bool{}
	for i := 0; r.Step != nil && i < len(r.Step.Rows); i++ {
		row := &r.Step.Rows[i]
		key := string(row.Key)
		if _, has := s.table[key]; seen[key] || (row.Null && !has) || s.table[key] == string(row.Value) {
			s.f.t.Fatalf("the row of %s is written without need: %q", key, row.Value)
		}
		seen[key], s.table[key] = true, string(row.Value)
		if row.Null {
			delete(s.table, key)
		}
		s.written++
	}
	return r
}

func (s *tableStepper) steps(due bool) (r Result) {
	for r = s.step(due); r.More; {
		r = s.step(due)
	}
	return r
}

func TestChangesGatherLongerBehindABacklog(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.liveTable("", "SELECT count(*) AS n FROM l", "l")
	for range 4 {
		f.produceTo("l", 0, make([]string, pipeBacklogMessages/3)...)
	}
	for s.counts.Scanned == 0 {
		s.step(false)
	}
	s.updateAfter = 0
	if wait := time.Duration(s.updateAt()); wait+pipeUpdateEvery != pipeBacklogUpdateEvery {
		t.Errorf("behind a backlog, changes wait %v longer", wait)
	}
	s.steps(false)
	s.updateAfter = 0
	if s.updateAt() != 0 {
		t.Error("they still do at its end")
	}
}

func TestChangesGatherUntilTheyAreDue(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.liveTable("", "SELECT id % 100 AS _key, count(*) AS n FROM l GROUP BY 1", "l")
	f.produceTo("l", 0, timed(0, 5000)...)
	if r := s.steps(false); s.written > 0 || r.RetryAt == 0 {
		t.Fatalf("%d rows are written early; it goes on at %d", s.written, r.RetryAt)
	}
	s.restart()
	if r := s.steps(true); s.written != 100 || s.table["17"] != `{"_key":17,"n":50}` || r.RetryAt != 0 {
		t.Fatalf("%d rows, such as %s; it goes on at %d", s.written, s.table["17"], r.RetryAt)
	}
	f.produceTo("l", 0, timed(17, 18)...)
	s.steps(false)
	s.update(engine.PipelineUpdate{Paused: true})
	if r := s.steps(false); r.Err != ErrPaused || s.table["17"] != `{"_key":17,"n":51}` {
		t.Errorf("%v, with the row %s", r.Err, s.table["17"])
	}
}

// The changes need several steps, and the state several pieces.
func TestALargeTableIsTakenUpBetweenSteps(t *testing.T) {
	const groups = 1500
	for _, restartEvery := range []int{1 << 30, 3, 4} {
		f := newStore(t, 1, "l")
		f.env.Memory = 32 << 20 // for small pieces
		s := f.liveTable("", "SELECT id, count(*) AS n, max(lpad('', 200, 'x')) FROM l GROUP BY id", "l")
		for range 2 {
			f.produceTo("l", 0, timed(0, groups)...)
		}
		s.steps(false)
		s.mustSave = true
		steps := 0
		for r := s.step(true); r.More; r = s.step(true) {
			if r.Step != nil {
				steps++
				if steps%restartEvery == 0 {
					s.restart()
				}
			}
		}
		if s.written != groups || len(s.table) != groups || steps < 4 {
			t.Errorf("every %d: %d rows for %d keys in %d steps", restartEvery, s.written, len(s.table), steps)
		}
	}
}

func TestALiveTableReplaysToTheSameState(t *testing.T) {
	testkit.Slow(t)
	const list = "SELECT id, count(*) AS n FROM "
	const having = " HAVING count(*) % 3 > 0"
	for statement, options := range map[string]string{
		list + "l GROUP BY id": "",
		list + "(SELECT * FROM l QUALIFY row_number() OVER (PARTITION BY ts ORDER BY ts) = 1) GROUP BY id": "" +
			"WITH (group_expiry = INTERVAL 1 SECOND)",
		list + "l GROUP BY id, HOP(ts, INTERVAL 1 SECOND, INTERVAL 3 SECOND)": "WITH (emit = 'changes')",
	} {
		f := newStore(t, 1, "l")
		s := f.liveTable(options, statement+having, "l")
		rng, replayed := rand.New(rand.NewPCG(3, 4)), 0
		for round := range 100 {
			for range 1 + rng.IntN(2) {
				f.produceTo("l", 0, fmt.Sprintf(`{"id":%d,"ts":%d}`, rng.IntN(10), 100*round+rng.IntN(40)))
			}
			s.steps(rng.IntN(3) == 0)
			state := s.state()
			s.restart()
			for s.recovery != nil {
				s.step(false)
			}
			if s.state() != state {
				t.Fatalf("%s: round %d replays to another state", statement, round)
			}
			replayed += s.unsavedSteps
		}
		if replayed < 100 || s.written < 30 {
			t.Errorf("%s: %d steps were replayed, with %d rows", statement, replayed, s.written)
		}
	}
}

func TestTheFirstOpenWindowIsWholeAfterStartingAtTheLatest(t *testing.T) {
	f := newStore(t, 1, "l")
	f.produceTo("l", 0, timed(990, 1005)...)
	spec := &engine.PipelineSpec{Name: "p", Text: fmt.Appendf(nil, `{"into":"out","sql":%q}`,
		"CREATE PIPELINE p INTO out WITH (emit = 'changes', start = 'latest') AS "+
			"SELECT count(*) AS n FROM l GROUP BY TUMBLE(ts, INTERVAL 1 SECOND)")}
	spec.Inputs = []engine.PipelineInput{{All: true, Topic: f.topic("l").ID(), Start: []uint64{15}}}
	s := &tableStepper{stepper: f.pipelineOf(spec), table: map[string]string{}}
	f.produceTo("l", 0, timed(1005, 1006)...)
	s.steps(true)
	want := map[string]string{`{"window_start":"1970-01-01T00:00:01Z"}`: `{"n":6}`}
	if !maps.Equal(s.table, want) || s.written != 1 {
		t.Errorf("%v, of %d rows", s.table, s.written)
	}
}

func TestAReplacementKeepsTheGroupsOfATableOrIsRefused(t *testing.T) {
	f := newStore(t, 1, "l")
	plan := func(text string) *Plan {
		p, err := NewPlan(&f.env, Definition{Into: "out", SQL: text}, nil)
		testkit.Must(t, err)
		return p
	}
	old := plan("SELECT a, b, sum(v) FROM l GROUP BY a, b")
	for text, refusal := range map[string]string{
		"SELECT a, b, sum(v) * 2 AS s FROM l WHERE v > 0 GROUP BY a, b HAVING s > 1": "",
		"SELECT a, b, sum(v), count(*) FROM l GROUP BY a, b":                         "the aggregates",
		"SELECT a, sum(v) FROM l GROUP BY a":                                         "GROUP BY would change",
		"SELECT a AS c, b, sum(v) FROM l GROUP BY a, b":                              "the keys of the rows",
		"SELECT a FROM l": "whether it updates a table",
	} {
		err := plan(text).CanContinue(old)
		if err == nil {
			_, err = plan(text).Keeps(&f.env, old)
		}
		if errors.Is(err, problem.PipelineConflict) != (refusal != "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// No request can discard them, but a repair does so when it has lost a replacement.
func TestARepairDiscardsNoGroupsOfATable(t *testing.T) {
	for _, saved := range []bool{false, true} {
		f := newStore(t, 1, "l")
		s := f.liveTable("", "SELECT count(*) AS n FROM l", "l")
		f.produceTo("l", 0, timed(0, 5)...)
		s.steps(true)
		s.mustSave = saved
		s.steps(true)
		s.update(engine.PipelineUpdate{Text: s.pipe.Spec().Text, Discard: true})
		s.restart()
		f.produceTo("l", 0, timed(5, 6)...)
		s.steps(true)
		if s.table["all"] != `{"n":6}` {
			t.Errorf("saved is %v: %v", saved, s.table)
		}
	}
}
