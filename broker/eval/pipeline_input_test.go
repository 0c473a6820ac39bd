package eval

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// send writes keys and values in turn. An empty value is a tombstone.
func (f *store) send(topic string, keysAndValues ...string) {
	for kv := range slices.Chunk(keysAndValues, 2) {
		m := record.Record{HasKey: true, Key: []byte(kv[0]), Value: []byte(kv[1]), Null: kv[1] == ""}
		m.TimeMs = f.env.Stamp()
		f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
			return s.Produce(b, f.topic(topic).Partition(0), &m, engine.ProduceOptions{})
		})
	}
}

func (s *stepper) inputReport() string {
	s.f.t.Helper()
	s.drain()
	r, _ := s.Report()
	return fmt.Sprint(r.Counts.InputReport)
}

func TestTheCountsOfAnInputOutlastARestartAtAnyStep(t *testing.T) {
	const from = ` FROM l LEFT JOIN TABLE t ON t._key = id`
	for text, missed := range map[string]string{
		statement(`SELECT v + 1` + from):                                                "t:216",
		statement(`SELECT sum(v)` + from + ` GROUP BY pad, TUMBLE(ts, INTERVAL '1s')`):  "t:216",
		`"query":{"source":{"topic":"l"},"filter":[{"field":"v","op":"gt","value":0}]}`: "",
	} {
		want := "{6 map[v:6] [map[v:60] map[]] map[" + missed + "] [the field v was a number, and is now text] []}"
		f := newTableStore(t)
		s := f.pipeline("p", text, "l")
		line := func(v string) string { return `{"id":1,"ts":1,"pad":"x"` + v + `}` }
		f.produceTo("l", 0, slices.Repeat([]string{line(`,"v":1`)}, 149)...)
		f.produceTo("l", 0, `{"id":1,"ts":1,"v":1,"pad":"`+strings.Repeat("x", 5000)+`"}`) // so that saves are rare
		for range 6 {
			f.produceTo("l", 0, append(slices.Repeat([]string{line(`,"v":"1"`)}, 10), line(""))...)
			f.send("l", "k", "")
			before := s.inputReport()
			s.restart()
			if s.inputReport() != before {
				t.Fatalf("%s: %s after a restart, and %s before", text, s.inputReport(), before)
			}
		}
		if got := s.inputReport(); got != want || s.counts.Skipped > 0 {
			t.Errorf("%s: got %s with %d skipped, want %s", text, got, s.counts.Skipped, want)
		}
		s.update(engine.PipelineUpdate{Text: s.pipe.Spec().Text, Discard: true})
		const anew = "{0 map[] [map[] map[]] map[] [] []}"
		if got := s.inputReport(); got != anew {
			t.Errorf("%s: %s after a replacement, which has read the messages again", text, got)
		}
		s.restart()
		if s.inputReport() != anew {
			t.Errorf("%s: %s after a replacement and a restart", text, s.inputReport())
		}
	}
}

func TestAPipelineKeepsKeysAndPassesDeletionsToACompactedTopic(t *testing.T) {
	const key, other = `{"schema":null, "payload":{"id":7}}`, `{"id":8}`
	for _, c := range []struct{ text, into, want, warning string }{
		{statement(`SELECT v FROM l WHERE v IS NOT NULL`), "t", key + "=row " + key + "=null " + other + "=null", ""},
		{statement(`SELECT _key, v FROM l WHERE v > 0 AND _key.id = 7`), "t", key + "=row " + key + "=null", ""},
		{statement(`SELECT _key.id AS _key FROM l`), "t", "7=row 7=null 8=null", ""},
		{statement(`SELECT v AS _key FROM l`), "t", "1=row", "tombstones delete no rows of its output"},
		{statement(`SELECT v AS _key FROM l`), "out", "1=row", ""},
		{statement(`SELECT * FROM l`), "out", key + "=row", ""},
		{`"query":{"source":{"topic":"l"},"filter":[{"field":"v","op":"eq","value":1},
			{"part":"key","op":"contains","value":"7"}]}`, "t", key + "=row " + key + "=null", ""},
		{
			`"query":{"source":{"topic":"l"},"filter":[{"not":{"part":"key","op":"contains","value":"8"}}]}`,
			"t", key + "=row " + key + "=null", "",
		},
	} {
		f := newTableStore(t)
		spec := engine.PipelineSpec{Name: "p", Text: []byte("{" + c.text + "}")}
		spec.Into = f.topic(c.into).Partition(0).Stream()
		s := f.pipelineOf(&spec, "l")
		f.send("l", key, `{"v":1}`, key, "", other, "")
		var got []string
		for r := s.once(); r.More; r = s.once() {
			for i := 0; r.Step != nil && i < len(r.Step.Rows); i++ {
				row := r.Step.Rows[i]
				got = append(got, string(row.Key)+map[bool]string{false: "=row", true: "=null"}[row.Null])
			}
		}
		report, _ := s.Report()
		warning, _, _ := strings.Cut(strings.Join(report.Counts.Warnings, ""), ",")
		if strings.Join(got, " ") != c.want || s.counts.Skipped > 0 || warning != c.warning {
			t.Errorf("%s: %q, %d skipped, %q", c.text, got, s.counts.Skipped, report.Counts.Warnings)
		}
	}
}

func TestADeletionReachesACompactedTopicThroughAnyBranchOfAUnion(t *testing.T) {
	f := newTableStore(t)
	first := f.stage("out", "SELECT * FROM l", "l")
	second := f.stage("t", "SELECT * FROM dead UNION ALL SELECT * FROM out", "dead", "out")
	f.send("l", "k", `{"v":1}`, "k", "")
	drainAll(first, second)
	if want := []string{`{"v":1}`, ""}; !slices.Equal(second.rows, want) {
		t.Errorf("%q", second.rows)
	}
}

func TestLookupsDecodeKeysFromALoggedStepOn(t *testing.T) {
	f, upgraded := newTableStore(t), false
	f.env.Upgraded = func() bool { return upgraded }
	f.put(`{"id":1}`, `{"v":1}`)
	f.put(`"a"`, `{"v":10}`)
	s := f.lookingUp(`SELECT pad, sum(t.v) AS v FROM l JOIN TABLE t ON t._key = id GROUP BY pad, TUMBLE(ts, '1s')`)
	f.produceTo("l", 0, `{"id":"\"a\"","ts":1,"pad":"`+strings.Repeat("x", 5000)+`"}`) // so that saves are rare
	for _, upgraded = range []bool{false, true} {
		s.drain()
		f.produceTo("l", 0, `{"id":1,"ts":1}`, `{"id":"\"a\"","ts":1}`)
		f.send("l", "k", "")
		s.drain()
		again := NewExecutor(s.env, s.pipe, s.progress())
		for again.recovery != nil {
			if err := again.work(s.worker).Err; err != nil {
				t.Fatal(err)
			}
		}
		if again.state() != s.state() || again.unsavedSteps == 0 {
			t.Errorf("upgraded %t: %d steps replay to another state", upgraded, again.unsavedSteps)
		}
	}
	f.produceTo("l", 0, `{"id":1,"ts":5000}`)
	s.drain()
	if !slices.Contains(s.rows, `{"pad":null,"v":21}`) || s.counts.Skipped != 1 {
		t.Errorf("%.40q, with %d skipped", s.rows, s.counts.Skipped)
	}
}

func TestABurstOfOtherEventsIsNoChangeInTheJSONForm(t *testing.T) {
	f := newTableStore(t)
	s := f.pipeline("p", `"query":{"source":{"topic":"l"},
		"filter":[{"field":"v","op":"gt","value":80},{"field":"k","op":"eq","value":1}]}`, "l")
	for _, line := range []string{`{"k":1,"v":1}`, `{"k":2}`, `{"k":1}`} {
		f.produceTo("l", 0, slices.Repeat([]string{line}, 100)...)
		if got := s.inputReport(); strings.Contains(got, "the field v") != (line == `{"k":1}`) {
			t.Errorf("after %s: %s", line, got)
		}
	}
}

func TestALookupThatNeverMatchesIsReportedWithoutItsTable(t *testing.T) {
	f := newTableStore(t)
	f.put("\x00\x00\x00\x07", `{"v":1}`)
	s := f.pipeline("p", statement(`SELECT t.v FROM l JOIN TABLE t ON t._key = id`), "l")
	f.produceTo("l", 0, `{"id":7}`)
	s.drain()
	s.update(engine.PipelineUpdate{Paused: true})
	s.restart()
	if err := s.run().Err; !errors.Is(err, ErrPaused) {
		t.Fatal(err)
	}
	if r, _ := s.Report(); fmt.Sprint(r.Counts.Changes) != "[the lookup in t has never matched]" {
		t.Errorf("%q", r.Counts.Changes)
	}
}

func TestAPipelineNamesKeyFormatsOnlyOnceEveryNodeKnowsThem(t *testing.T) {
	f := newTableStore(t)
	f.env.Upgraded = func() bool { return false }
	for text, refused := range map[string]bool{
		`SELECT l._key FROM l JOIN TABLE t ON t._key = id`:    false,
		`SELECT _key.id FROM l`:                               true,
		`SELECT v FROM l WITH (key_format = 'integer')`:       true,
		`SELECT l.id FROM l JOIN TABLE t ON t._key.id = l.id`: true,
	} {
		_, err := NewPlan(&f.env, Definition{Into: "out", SQL: text}, nil)
		if errors.Is(err, problem.NotUpgraded) != refused {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestAChainPassesDeletionsToACompactedTopic(t *testing.T) {
	for text, want := range map[string]string{
		`SELECT v FROM out`: `["{\"v\":1}" ""]`,
		`SELECT v, count(*) FROM out GROUP BY v, TUMBLE(_time, '1s')`: `["{\"v\":1}"]`,
	} {
		f := newTableStore(t)
		first := f.stage("out", `SELECT v FROM l`, "l")
		f.stage("t", text, "out")
		f.send("l", "k", `{"v":1}`, "k", "")
		first.drain()
		if got := fmt.Sprintf("%q", first.rows); got != want {
			t.Errorf("before %s: got %s, want %s", text, got, want)
		}
	}
}
