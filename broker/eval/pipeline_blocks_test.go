package eval

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/test/testkit"
)

func (f *store) statement(text string, topics ...string) *stepper {
	return f.pipeline("p", fmt.Sprintf(`"into":"out","sql":%q`, text), topics...)
}

func TestAMessageWhoseRowsDoNotFitHasNone(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.statement("SELECT x, text FROM l, unnest(a) AS t(x)", "l")
	large := fmt.Sprintf(`{"a":[%s0],"text":%q}`, strings.Repeat("0,", 200), strings.Repeat("x", 10_000))
	f.produceTo("l", 0, `{"a":[1]}`, large, `{"a":[2]}`)
	s.drain()
	want := []string{`{"x":1,"text":null}`, `{"x":2,"text":null}`}
	if !slices.Equal(s.rows, want) || s.counts.Skipped != 1 {
		t.Errorf("%d rows, and %d skipped", len(s.rows), s.counts.Skipped)
	}
}

// One message releases more rows than a step can hold, and the pipeline crashes after each step.
func TestTheRowsOfOverGoOnInTheNextSteps(t *testing.T) {
	const peers = 3000
	f := newStore(t, 1, "l")
	s := f.statement("SELECT id, count(*) OVER (ORDER BY ts) AS n, lpad('', 200, 'x') AS text FROM l", "l")
	var want []string
	for id := range peers {
		f.produceTo("l", 0, fmt.Sprintf(`{"id":%d,"ts":1}`, id))
		want = append(want, fmt.Sprintf(`{"id":%d,"n":%d,"text":%q}`, id, peers, strings.Repeat("x", 200)))
	}
	f.produceTo("l", 0, `{"ts":2}`)
	steps := 0
	for r := s.once(); r.More; r = s.once() {
		if r.Step != nil && len(r.Step.Rows) > 0 {
			steps++
			s.restart()
		}
	}
	if !slices.Equal(s.rows, want) || steps < 3 {
		t.Errorf("%d rows in %d steps", len(s.rows), steps)
	}
}

func TestAPipelineHasNewSQLOnlyOnceEveryNodeKnowsIt(t *testing.T) {
	f := newStore(t, 1, "l")
	f.env.Upgraded = func() bool { return false }
	const window = " FROM l GROUP BY TUMBLE(_time, INTERVAL 1 DAY"
	for text, refused := range map[string]bool{
		"SELECT a[1], l.*, unnest, header, qualify.over FROM l": false,
		"SELECT sum(a)" + window + ")":                          false,
		"SELECT sum(a)" + window + ", 'UTC')":                   true,
		"SELECT median(a)" + window + ")":                       true,
		"WITH x AS (SELECT a FROM l) SELECT b FROM l":           true,
		"SELECT a FROM (SELECT a FROM l)":                       true,
		"SELECT a FROM l UNION ALL SELECT b FROM l":             true,
		"SELECT x FROM l, unnest(a) x":                          true,
		"SELECT unnest(a) FROM l":                               true,
		"SELECT lag(a) OVER (ORDER BY _time) FROM l":            true,
		"SELECT * EXCLUDE a FROM l":                             true,
		"SELECT a.* FROM l":                                     true,
		"SELECT a[b] FROM l":                                    true,
		"SELECT header('a') FROM l":                             true,
		"SELECT count(*) FROM l":                                true,
		"SELECT [a] FROM l":                                     true,
	} {
		_, err := NewPlan(&f.env, Definition{Into: "out", SQL: text}, nil)
		if errors.Is(err, problem.NotUpgraded) != refused || (err != nil) != refused {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The messages before the replacement have had their rows, and count for the later ones.
func TestAFilterIsReplacedByAStatementWithOver(t *testing.T) {
	const (
		first = firstOfEachID
		total = "SELECT count(*) OVER (ORDER BY ts) AS id FROM l"
		late  = "CREATE PIPELINE out INTO out WITH (allowed_lateness = INTERVAL '1 second') AS "
	)
	for sql, want := range map[string]string{first: "3 4", late + first: "3", total: "4 5", late + total: "4 5"} {
		for variant := range 4 {
			f := newStore(t, 1, "l")
			s := f.stage("out", "SELECT id FROM l", "l")
			f.produceTo("l", 0, `{"id":1,"ts":100}`, `{"id":2,"ts":300}`, `{"id":2,"ts":200}`)
			s.drain()
			s.rows = nil
			s.update(engine.PipelineUpdate{Text: []byte("{" + statement(sql) + "}"), Discard: variant&1 != 0})
			f.produceTo("l", 0, `{"id":1,"ts":400}`, `{"id":3,"ts":500}`, `{"id":4,"ts":5000}`)
			if variant&2 != 0 {
				s.runWithRestarts()
			}
			s.drain()
			got := strings.NewReplacer(`{"id":`, "", "}", "").Replace(strings.Join(s.rows, " "))
			if got != want || s.lost != 0 {
				t.Errorf("%s, variant %d: %q, %d lost", sql, variant, got, s.lost)
			}
		}
	}
}

const firstOfEachID = "SELECT id FROM l QUALIFY row_number() OVER (PARTITION BY id ORDER BY ts) = 1"

// The old watermark says nothing about which of the new times have had their rows.
func TestOverGetsAnotherTimeAndRepeatsNoRow(t *testing.T) {
	for _, restart := range []bool{false, true} {
		f := newStore(t, 1, "l")
		s := f.stage("out", firstOfEachID, "l")
		f.produceTo("l", 0, timed(1, 3)...)
		s.drain()
		s.replaceBy(strings.Replace(firstOfEachID, "BY ts", "BY _time", 1))
		if restart {
			s.restart()
		}
		f.produceTo("l", 0, timed(2, 4)...)
		s.drain()
		if fmt.Sprint(s.rows) != `[{"id":1} {"id":2} {"id":3}]` {
			t.Errorf("restart %v: %q", restart, s.rows)
		}
	}
}

func TestNoReplacementDropsTheRowsThatWaitForOver(t *testing.T) {
	const (
		total   = "SELECT id, count(*) OVER (ORDER BY ts) AS n FROM l"
		pairs   = " FROM l JOIN l r ON r.id = l.id AND r.ts BETWEEN l.ts AND l.ts + INTERVAL '1 second'"
		windows = " FROM l GROUP BY TUMBLE(ts, INTERVAL '1 second')"
		counts  = "SELECT count(*) FROM (SELECT ts FROM l QUALIFY row_number() OVER (PARTITION BY id ORDER BY ts) " +
			"= 1) GROUP BY TUMBLE(ts, INTERVAL '1 second')"
	)
	f := newStore(t, 1, "l")
	plan := func(text string) *Plan {
		p, err := NewPlan(&f.env, Definition{Into: "out", SQL: text}, nil)
		testkit.Must(t, err)
		return p
	}
	for _, c := range []struct {
		old, now string
		refused  bool
	}{
		{firstOfEachID, "SELECT id FROM l", true},
		{firstOfEachID, strings.Replace(firstOfEachID, "BY ts", "BY _time", 1), true},
		{total, strings.Replace(total, "BY ts", "BY ts ROWS UNBOUNDED PRECEDING", 1), true},
		{"SELECT row_number() OVER (ORDER BY l.ts)" + pairs, "SELECT l.ts" + pairs, true},
		{"SELECT rank() OVER (ORDER BY window_start)" + windows, "SELECT count(*)" + windows, true},
		{total, total, false},
		{total, strings.Replace(total, "count(*)", "sum(id)", 1), false},
		{firstOfEachID, strings.Replace(firstOfEachID, "BY id", "BY other", 1), false},
		{"SELECT id FROM l", total, false},
		{counts, strings.Replace(counts, "1 second", "1 minute", 1), false},
	} {
		_, err := plan(c.now).Keeps(&f.env, plan(c.old))
		discarded := plan(c.now).CheckDiscard(&f.env, plan(c.old))
		if (err == errOverStays) != c.refused || (discarded != nil) != c.refused {
			t.Errorf("%s after %s: %v, and with a discard: %v", c.now, c.old, err, discarded)
		}
	}
}

func TestTheRowsThatWaitForOverOutlastARebuild(t *testing.T) {
	const late = "CREATE PIPELINE out INTO out WITH (allowed_lateness = INTERVAL '1 second') AS "
	for _, restart := range []bool{false, true} {
		f := newStore(t, 1, "l")
		s := f.stage("out", late+firstOfEachID, "l")
		f.produceTo("l", 0, `{"id":1,"ts":100}`, `{"id":2,"ts":2000}`, `{"id":3,"ts":2100}`)
		s.drain()
		s.replaceBy(late + strings.Replace(firstOfEachID, "BY id", "BY -id", 1))
		if restart {
			s.restart()
		}
		f.produceTo("l", 0, `{"id":4,"ts":9000}`)
		s.drain()
		if fmt.Sprint(s.rows) != `[{"id":1} {"id":2} {"id":3}]` {
			t.Errorf("restart %v: %q", restart, s.rows)
		}
	}
}

func TestARebuildSaysThatOverHasForgottenDeletedMessages(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.stage("out", firstOfEachID, "l")
	f.produceTo("l", 0, timed(1, 4)...)
	s.drain()
	f.deleteBefore("l", 1)
	s.replaceBy(firstOfEachID)
	f.produceTo("l", 0, timed(1, 4)...)
	s.drain()
	report, _ := s.Report()
	if len(s.rows) != 4 || !strings.Contains(fmt.Sprint(report.Counts.Warnings), "OVER has forgotten") {
		t.Errorf("%q, %q", s.rows, report.Counts.Warnings)
	}
}

// A pair waits for OVER until the watermark has passed the interval, and so is older than those that are to come.
func TestAWindowWaitsForThePairsThatOverHolds(t *testing.T) {
	for _, time := range []string{"_time", "paid", "ordered"} {
		f := newStore(t, 1, "l", "r", "mid")
		pairs := f.stage("mid", `SELECT l.ts AS ordered, r.ts AS paid, row_number() OVER (ORDER BY l.ts) AS n
			FROM l JOIN r ON r.id = l.id AND r.ts BETWEEN l.ts AND l.ts + INTERVAL '50 milliseconds'`, "l", "r")
		counts := f.stage("out", strings.Replace(perTenMs, "(ts", "("+time, 1), "mid")
		for ms := 0; ms < 200; ms += 5 {
			f.produceTo("l", 0, timed(ms, ms+5)...)
			f.produceTo("r", 0, timed(ms, ms+5)...)
			drainAll(pairs, counts)
		}
		if want := slices.Repeat([]string{`{"n":10}`}, 14); !slices.Equal(counts.rows, want) {
			t.Errorf("%s: %d late, %q", time, counts.counts.Late, counts.rows)
		}
	}
}
