package eval

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func (s *stepper) replaceBy(sql string) {
	s.update(engine.PipelineUpdate{Text: []byte("{" + statement(sql) + "}"), Discard: true})
}

// runWithRestarts begins again after each step that is no part of a save, and in the middle of the first rebuild.
func (s *stepper) runWithRestarts() {
	interrupted := false
	for r := s.once(); r.More; r = s.once() {
		if (r.Step != nil && s.saving == nil) || (s.rebuild != nil && !interrupted) {
			interrupted = interrupted || s.rebuild != nil
			s.restart()
		}
	}
}

// The rows after a replacement are those of a pipeline that has always had the new definition.
func TestAReplacementRebuildsItsOpenWindows(t *testing.T) {
	testkit.Slow(t)
	const join = " FROM l LEFT JOIN r ON r.id = l.id + 1 AND r.ts BETWEEN l.ts AND l.ts + INTERVAL '1 second'"
	for _, from := range []string{
		"sum(id) AS a FROM l GROUP BY TUMBLE(ts, INTERVAL '5 seconds')",
		"sum(id) AS a FROM l GROUP BY HOP(ts, INTERVAL '2 seconds', INTERVAL '6 seconds')",
		"sum(id) AS a FROM l GROUP BY id % 7, SESSION(ts, INTERVAL '100 milliseconds')",
		"l.id, r.id AS a" + join,
		"count(r.id) AS a" + join + " GROUP BY TUMBLE(l.ts, INTERVAL '5 seconds')",
	} {
		f := newStore(t, 2, "l", "r", "want")
		now := f.stopClock()
		topics := []string{"l", "r"}[:1+strings.Count(from, "JOIN")]
		produce := func(fromMs, toMs int) {
			for partition := range 2 {
				for i, topic := range topics {
					var lines []string
					for ms := fromMs + partition; ms < toMs; ms += 2 + 4*i {
						if ms/3000%4 != 3 { // which ends the sessions
							lines = append(lines, timed(ms, ms+1)...)
						}
					}
					f.produceTo(topic, partition, lines...)
				}
			}
			*now += pipeSilenceMs
		}
		extra := "max(l.ts) AS b, "
		if !strings.Contains(from, "GROUP BY") {
			extra = "l.extra, "
		}
		s, want := f.stage("out", "SELECT "+from, topics...), f.stage("want", "SELECT "+extra+from, topics...)
		drainAll(s, want)
		produce(0, 18_500)
		drainAll(s, want)
		counts := s.counts
		s.rows, want.rows = nil, nil
		s.replaceBy("SELECT " + extra + from)
		s.runWithRestarts()
		if s.rows != nil || s.counts != counts {
			t.Fatalf("%s: the rebuild has written %d rows, and counted %+v", from, len(s.rows), s.counts)
		}
		produce(18_500, 40_000)
		s.drain()
		*now += pipeSilenceMs
		drainAll(s, want)
		if want.rows == nil || fmt.Sprint(s.rows) != fmt.Sprint(want.rows) || s.lost+s.counts.Late != 0 {
			t.Errorf("%s: %d lost, %d late\n%.400s\nwant\n%.400s", from, s.lost, s.counts.Late,
				fmt.Sprint(s.rows), fmt.Sprint(want.rows))
		}
	}
}

const perSecond = "SELECT count(*) AS n FROM l GROUP BY TUMBLE(ts, INTERVAL '1 second')"

func (f *store) startAtLatest(sql string) *stepper {
	text := statement("CREATE PIPELINE p INTO out WITH (start = 'latest') AS " + sql)
	in := engine.PipelineInput{Topic: f.topic("l").ID(), All: true, Start: []uint64{f.topic("l").Partition(0).Next()}}
	return f.pipelineOf(&engine.PipelineSpec{
		Name: "p", Text: []byte("{" + text + "}"), Inputs: []engine.PipelineInput{in},
	})
}

func TestAFirstWindowIsWholeOrReported(t *testing.T) {
	const both = `[{"n":1000} {"n":1000}]`
	for _, replaced := range []bool{false, true} {
		for deleted, want := range map[uint64]string{0: both, 900: both, 1200: `[{"n":1000}]`} {
			f := newStore(t, 1, "l")
			f.produceTo("l", 0, timed(0, 1500)...)
			var s *stepper
			if replaced {
				s = f.stage("out", strings.Replace(perSecond, "count(*)", "sum(id)", 1), "l")
				s.drain()
				s.rows = nil
				s.replaceBy(perSecond)
			} else {
				s = f.startAtLatest(perSecond)
			}
			if deleted > 0 {
				f.deleteBefore("l", deleted)
			}
			f.produceTo("l", 0, timed(1500, 3001)...)
			s.runWithRestarts()
			report, _ := s.Report()
			if whole := deleted < 1000; fmt.Sprint(s.rows) != want || (s.progress().Lost == 0) != whole ||
				(report.Counts.Warnings == nil) != whole {
				t.Errorf("replaced %v, %d deleted: %q, %+v", replaced, deleted, s.rows, report)
			}
		}
	}
}

// tallyingReader counts the messages of sections that it is asked for.
type tallyingReader struct {
	Reader
	messages *int
}

func (c tallyingReader) Read(
	s record.Stream, from, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	return c.Reader.Read(s, from, end, block, func(sec record.Section) bool {
		*c.messages += int(sec.Count)
		return visit(sec)
	})
}

func TestARebuildReadsOnlyWhatMayBeInItsWindows(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	for range 1000 {
		*now += 10e3
		f.produceTo("l", 0, timed(int(*now), int(*now)+1)...)
	}
	s, read := f.startAtLatest(perSecond), 0
	s.worker.readers[0] = tallyingReader{&f.log, &read}
	for range 2 {
		f.produceTo("l", 0, timed(int(*now), int(*now)+1)...)
		s.drain()
		*now += 1000
	}
	if fmt.Sprint(s.rows) != `[{"n":2}]` || read > 30 {
		t.Errorf("%q after %d messages", s.rows, read)
	}
}

func TestAJoinWithALongerIntervalWritesNoWindowAgain(t *testing.T) {
	const sql = `SELECT epoch_ms(window_start) AS start FROM l JOIN r ON r.id = l.id AND r.ts BETWEEN l.ts AND
		l.ts + INTERVAL '%d seconds' GROUP BY TUMBLE(l.ts, INTERVAL '10 seconds')`
	for _, restart := range []bool{false, true} {
		f := newStore(t, 1, "l", "r")
		s := f.stage("out", fmt.Sprintf(sql, 1), "l", "r")
		produce := func(times ...int) {
			for _, ms := range times {
				f.produceTo("l", 0, timed(ms, ms+1)...)
				f.produceTo("r", 0, timed(ms, ms+1)...)
			}
			s.drain()
		}
		produce(1000, 30_000)
		s.replaceBy(fmt.Sprintf(sql, 60))
		if restart {
			s.restart()
		}
		produce(30_001, 300_000)
		if fmt.Sprint(s.rows) != `[{"start":0} {"start":30000}]` {
			t.Errorf("restart %v: %q", restart, s.rows)
		}
	}
}

// Local times without a zone are ahead of the clock for good.
func TestAReplacementKeepsAWatermarkThatMayBeAhead(t *testing.T) {
	const sql = "CREATE PIPELINE out INTO out WITH (max_ahead = INTERVAL '3 hours') AS " + perSecond
	f := newStore(t, 1, "l")
	localMs := int(*f.stopClock()) + 7200e3
	s := f.stage("out", sql, "l")
	f.produceTo("l", 0, timed(localMs, localMs+2500)...)
	s.drain()
	s.replaceBy(strings.Replace(sql, "AS n", "AS m", 1))
	f.produceTo("l", 0, timed(localMs+2500, localMs+3500)...)
	s.drain()
	if fmt.Sprint(s.rows) != `[{"n":1000} {"n":1000} {"m":1000}]` {
		t.Errorf("%q", s.rows)
	}
}

// Messages can be in windows before there is a watermark: if their times are ahead, or a join's other side is silent.
func TestTheFirstWatermarkClosesNoWindowBeforeItsRebuild(t *testing.T) {
	const join = `SELECT count(*) AS n FROM l LEFT JOIN r ON r.id = l.id AND r._time BETWEEN l._time AND
		l._time + INTERVAL '1 second' GROUP BY TUMBLE(l._time, INTERVAL '1 second')`
	for _, c := range []struct {
		sql     string
		aheadMs []int // of each message's time; the clock moves on before the third
		rows    int
	}{{perSecond, []int{500, 1500}, 1}, {perSecond, []int{500, 1500, 0}, 2}, {join, []int{0}, 1}} {
		f := newStore(t, 1, "l", "r")
		now := f.stopClock()
		topics := []string{"l", "r"}[:1+strings.Count(c.sql, "JOIN")]
		s := f.stage("out", "CREATE PIPELINE out INTO out WITH (start = 'latest') AS "+c.sql, topics...)
		for i, ms := range c.aheadMs {
			if i == 2 {
				*now += 10e3
			}
			f.produceTo("l", 0, timed(int(*now)+ms, int(*now)+ms+1)...)
		}
		for range 2 {
			s.runWithRestarts()
			*now += 10e3
			s.drain()
		}
		if len(s.rows) != c.rows || s.lost != 0 {
			t.Errorf("%+v: %q, %d lost", c, s.rows, s.lost)
		}
	}
}

func TestAReplacementRebuildsWindowsThatHaveNoWatermark(t *testing.T) {
	const join = `SELECT count(*) AS n FROM l LEFT JOIN r ON r.id = l.id AND r._time BETWEEN l._time AND
		l._time + INTERVAL '1 minute' GROUP BY TUMBLE(l._time, INTERVAL '1 second')`
	for sql, messages := range map[string]int{perSecond: 1001, join: 1} {
		for _, restart := range []bool{false, true} {
			f := newStore(t, 1, "l", "r")
			now := f.stopClock()
			s := f.stage("out", sql, []string{"l", "r"}[:1+strings.Count(sql, "JOIN")]...)
			f.produceTo("l", 0, timed(int(*now)+60e3, int(*now)+60e3+messages)...)
			s.drain()
			s.replaceBy(strings.Replace(sql, "AS n", "AS m", 1))
			if restart {
				s.restart()
			}
			s.runWithRestarts()
			*now += 3600e3
			s.drain()
			if fmt.Sprint(s.rows) != fmt.Sprintf(`[{"m":%d}]`, min(messages, 1000)) || s.lost != 0 {
				t.Errorf("%s, restart %v: %q, %d lost", sql, restart, s.rows, s.lost)
			}
		}
	}
}

// The rows of one watermark take several steps.
func TestAJoinWritesItsDueRowsBeforeItIsReplaced(t *testing.T) {
	testkit.Slow(t)
	const (
		messages = 500
		from     = " FROM l LEFT JOIN r ON r.id = l.id AND r.ts BETWEEN l.ts AND l.ts + INTERVAL '10 seconds'"
	)
	for _, paused := range []bool{false, true} {
		f := newStore(t, 1, "l", "r")
		f.env.StepBytesMax = 8 << 20
		s := f.stage("out", "SELECT l.pad"+from, "l", "r")
		for ms := range messages {
			f.produceTo("l", 0, fmt.Sprintf(`{"id":1,"ts":%d,"pad":%q}`, ms, strings.Repeat("x", 10e3)))
		}
		f.produceTo("l", 0, `{"id":2,"ts":1e5}`)
		f.produceTo("r", 0, `{"id":3,"ts":1}`, `{"id":3,"ts":1e5}`)
		for s.rows == nil && s.once().More {
		}
		if paused {
			s.update(engine.PipelineUpdate{Paused: true})
			s.run()
		}
		s.replaceBy("SELECT l.pad, l.extra" + from)
		if paused {
			s.restart()
		}
		s.drain()
		if len(s.rows) != messages || s.revision != 1 {
			t.Errorf("paused %v: %d rows, revision %d", paused, len(s.rows), s.revision)
		}
	}
}

func TestARebuildWaitsForADamagedTable(t *testing.T) {
	f := newTableStore(t)
	f.put(1, padded(7, 1))
	s := f.lookingUp(summing)
	f.produceTo("l", 0, timed(1, 2)...)
	s.drain()
	s.replaceBy(summing)
	s.restart()
	s.worker.readers[0] = damagedAt{f, f.topic("t").Partition(0).Stream(), 0}
	r := s.once()
	for i := 0; r.More && i < 100; i++ {
		r = s.once()
	}
	if !errors.Is(r.Err, problem.Damaged) {
		t.Fatalf("%+v", r)
	}
	s.restart()
	s.worker.readers[0] = f
	f.produceTo("l", 0, timed(1000, 1001)...)
	s.drain()
	if len(s.rows) != 1 || s.lost != 0 {
		t.Errorf("%q, %d lost", s.rows, s.lost)
	}
}

func TestRetentionOvertakesARebuild(t *testing.T) {
	const sql = "SELECT count(*) AS n FROM l GROUP BY TUMBLE(ts, INTERVAL '10 seconds')"
	f := newStore(t, 1, "l")
	s := f.stage("out", sql, "l")
	f.produceTo("l", 0, timed(0, 9000)...)
	s.drain()
	s.replaceBy(sql)
	for s.rebuild == nil && s.once().More {
	}
	s.once()
	f.deleteBefore("l", 8000)
	f.produceTo("l", 0, timed(9000, 20_001)...)
	s.drain()
	if fmt.Sprint(s.rows) != `[{"n":10000}]` || s.lost == 0 {
		t.Errorf("%q, %d lost", s.rows, s.lost)
	}
}

func TestAReplacementWritesNoRowAgainAfterTheClockWasSetBackALittle(t *testing.T) {
	const sql = "CREATE PIPELINE out INTO out AS " + perSecond
	f := newStore(t, 1, "l")
	now := f.stopClock()
	fromMs := int(*now) - 5000
	s := f.stage("out", sql, "l")
	f.produceTo("l", 0, timed(fromMs, fromMs+2500)...)
	s.drain()
	*now -= 30_000
	s.replaceBy(strings.Replace(sql, "AS n", "AS m", 1))
	s.drain()
	*now += 30_000
	f.produceTo("l", 0, timed(fromMs+2500, fromMs+3500)...)
	s.drain()
	if fmt.Sprint(s.rows) != `[{"n":1000} {"n":1000} {"m":1000}]` {
		t.Errorf("%q", s.rows)
	}
}

// A message without a time or a key has no partner, whatever the pipeline has not read.
func TestARowThatNeedsNoOtherMessageIsNotWithheld(t *testing.T) {
	const sql = "CREATE PIPELINE p INTO out WITH (start = 'latest') AS SELECT l.n FROM l LEFT JOIN r " +
		"ON r.id = l.id AND r.ts BETWEEN l.ts AND l.ts + INTERVAL '2 seconds'"
	f := newStore(t, 1, "l", "r")
	now := f.stopClock()
	s := f.stage("out", sql, "l", "r")
	s.drain()
	s.replaceBy(sql)
	f.produceTo("l", 0, `{"n":1,"id":1}`, fmt.Sprintf(`{"n":2,"ts":%d}`, *now+60e3))
	passing(now, 3, s)
	if fmt.Sprint(s.rows) != `[{"n":1} {"n":2}]` || s.lost != 0 {
		t.Errorf("%q, %d lost", s.rows, s.lost)
	}
}
