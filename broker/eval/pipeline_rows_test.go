package eval

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

func TestARowKeepsTheHeadersOfItsMessage(t *testing.T) {
	header := func(name, value string) []byte { return record.AppendHeader(nil, []byte(name), []byte(value)) }
	kept := append(header("traceparent", "00-1"), header("content-type", "application/json")...)
	f := newStore(t, 1, "l")
	s := f.stage("out", "SELECT id FROM l", "l")
	f.produceRecord("l", record.Record{Value: []byte(`{}`), Headers: kept})
	f.produceRecord("l", record.Record{Value: []byte(`{}`), Headers: header("Content-Type", "application/avro")})
	var rows []record.Record
	for r := s.once(); r.More; r = s.once() {
		if r.Step != nil {
			rows = append(rows, r.Step.Rows...)
		}
	}
	if len(rows) != 2 || !bytes.Equal(rows[0].Headers, kept) || len(rows[1].Headers) != 0 {
		t.Errorf("%+v", rows)
	}
}

func TestARowThatCannotBeWrittenIsSkipped(t *testing.T) {
	const window = " FROM l GROUP BY id, TUMBLE(ts, INTERVAL '1 second')"
	const large = "SELECT id AS _key, CASE WHEN id IS NULL THEN lpad('', 2000000, 'x') END AS s"
	for _, c := range []struct{ sql, why, letter string }{
		{"SELECT id AS _key FROM l", "no key", `{"ts":2}`},
		{"SELECT id AS _key" + window, "no key", `{"_key":null}`},
		{"SELECT id AS _key" + window + " ORDER BY count(*)", "no key", `{"_key":null}`},
		{large + " FROM l", "too large", `{"ts":2}`},
		{large + window, "too large", ""},
	} {
		f := newTableStore(t)
		s := f.stage("t", c.sql, "l")
		s.sendLettersTo("dead")
		f.produceTo("l", 0, `{"id":1,"ts":1}`, `{"ts":2}`, `{"id":3,"ts":3}`, `{"id":4,"ts":5000}`)
		s.drain()
		if rows := fmt.Sprint(s.rows); !strings.Contains(rows, ":1") || !strings.Contains(rows, ":3") ||
			!strings.HasSuffix(strings.Join(s.letters, ""), c.letter) {
			t.Errorf("%s: the rows are %s, the dead letters %q", c.sql, rows, s.letters)
		}
		s.restart()
		s.drain()
		if r, _ := s.Report(); r.Counts.Skipped != 1 || !strings.Contains(r.Counts.FirstSkipped[0].Reason, c.why) {
			t.Errorf("%s: %+v", c.sql, r)
		}
	}
}

// Each fits a batch, but not together with the row before it.
func TestLargeRowsGetStepsOfTheirOwn(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.stage("out", "SELECT * FROM l", "l")
	for _, size := range []int{100 << 10, 1000 << 10, 100 << 10, 1000 << 10} {
		f.produceTo("l", 0, fmt.Sprintf(`{"s":%q}`, strings.Repeat("x", size)))
	}
	s.drain()
	if len(s.rows) != 4 {
		t.Errorf("%d rows, %+v", len(s.rows), s.counts)
	}
}

func TestTheFirstSkippedMessageSurvivesARestart(t *testing.T) {
	for _, sql := range []string{"SELECT * FROM l", perSecond} {
		f := newStore(t, 1, "l")
		s := f.stage("out", sql, "l")
		for _, lines := range [][]string{{`{"ts":1}`, "no JSON"}, timed(0, 100), {"nor this"}} {
			f.produceTo("l", 0, lines...)
			s.drain()
			s.restart()
			s.drain()
			if r, _ := s.Report(); r.Counts.FirstSkipped[0].Offset != 1 || r.Counts.FirstSkipped[0].Reason == "" {
				t.Errorf("%s: %+v", sql, r.Counts)
			}
		}
	}
}

// The verdict changes between a step and its replay.
func TestAReplayIsRefusedTheSameSchemas(t *testing.T) {
	f, allowed := newStore(t, 1, "l"), false
	f.env.MayReadSchema = func(engine.PipelineCreator, uint32) bool { return allowed }
	f.registerAvro(`{"type":"record","name":"R","fields":[{"name":"ts","type":"long"}]}`)
	s := f.stage("out", perSecond, "l")
	for _, allowed = range []bool{false, true, false} {
		s.restart()
		f.produceTo("l", 0, "\x00\x00\x00\x00\x01\x02")
		s.drain()
	}
	f.produceTo("l", 0, `{"ts":5000}`)
	s.drain()
	if s.counts.Skipped == 0 || fmt.Sprint(s.rows) != fmt.Sprintf(`[{"n":%d}]`, 3-s.counts.Skipped) {
		t.Errorf("%q, %+v", s.rows, s.counts)
	}
}

// Until every node can read them, a journal has only what the last release wrote.
func TestNewRulesWaitForTheClustersVersion(t *testing.T) {
	f, upgraded := newStore(t, 1, "l", "r"), false
	f.env.Upgraded = func() bool { return upgraded }
	s := f.pipeline("p", joining(`"size_ms":1000,"ts_field":"ts"`), "l", "r")
	f.produceTo("l", 0, `{"id":1,"ts":0}`, "no JSON", `{"id":2,"ts":9e13}`, `{"id":3,"ts":1500}`)
	f.produceTo("r", 0, `{"id":4,"ts":1500}`)
	for r := s.once(); r.More; r = s.once() {
		for i := 0; r.Step != nil && i < len(r.Step.Records); i++ {
			if r.Step.Records[i][0]&recordNoted != 0 || s.rows != nil {
				t.Fatalf("%q, %q", r.Step.Records[i], s.rows)
			}
		}
	}
	upgraded = true
	s.restart()
	s.drain()
	s.restart()
	s.drain()
	if len(s.rows) != 1 {
		t.Errorf("%q", s.rows)
	}
}
