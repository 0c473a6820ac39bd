package eval

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
)

// stage creates a pipeline of a SELECT.
func (f *store) stage(into, sql string, topics ...string) *stepper {
	return f.pipelineOf(&engine.PipelineSpec{
		Name: into, Text: []byte("{" + statement(sql) + "}"), Into: f.topic(into).Partition(0).Stream(),
	}, topics...)
}

// drainAll works until a chain rests: a reader asks for a frontier, and gets it in the next round.
func drainAll(all ...*stepper) {
	for range len(all) + 1 {
		for _, s := range all {
			s.drain()
		}
	}
}

const perTenMs = "SELECT count(*) AS n FROM mid GROUP BY TUMBLE(ts, INTERVAL '10 milliseconds')"

// The filter writes one partition's rows after the other's.
func TestAWindowBehindAFilterWaitsForItsBacklog(t *testing.T) {
	const messages = 3 * pipeStepMessages
	f := newStore(t, 2, "l", "mid")
	now := f.stopClock()
	for partition := range 2 {
		f.produceTo("l", partition, timed(0, messages)...)
		*now += 60e3
	}
	filter, counts := f.stage("mid", "SELECT * FROM l", "l"), f.stage("out", perTenMs, "mid")
	for filter.once().More {
		*now += 10e3
		counts.drain()
		if counts.rows != nil && filter.counts.Scanned < 2*messages {
			t.Fatalf("a window has closed after %d messages", filter.counts.Scanned)
		}
		counts.restart()
	}
	*now += pipeSilenceMs
	drainAll(filter, counts)
	if counts.counts.Late != 0 || len(counts.rows) != messages/10 ||
		strings.Count(fmt.Sprint(counts.rows), ":20}") != messages/10 {
		t.Errorf("%+v, %d rows; it waits for %s", counts.counts, len(counts.rows), counts.waits())
	}
}

// Costs follow the disorder, and not the length of the backlog.
func TestAReaderClosesWindowsWhileItReadsABacklog(t *testing.T) {
	const messages = 10 * pipeStepMessages
	f := newStore(t, 2, "l", "mid")
	now := f.stopClock()
	for from := 0; from < messages; from += 512 {
		for partition := range 2 {
			f.produceTo("l", partition, timed(from, from+512)...)
			*now++
		}
	}
	filter, counts := f.stage("mid", "SELECT * FROM l", "l"), f.stage("out", perTenMs, "mid")
	drainAll(filter, counts)
	*now += pipeSilenceMs
	filter.drain()
	for counts.once().More {
		if open := int(counts.counts.Scanned)/20 - len(counts.rows); open > 100 {
			t.Fatalf("%d windows are open", open)
		}
	}
	if counts.counts.Late != 0 || counts.counts.Scanned != 2*messages {
		t.Errorf("%+v", counts.counts)
	}
}

func TestAReaderWaitsForAPausedWriterAndSaysSo(t *testing.T) {
	f := newStore(t, 1, "l", "mid")
	now := f.stopClock()
	filter := f.stage("mid", "SELECT * FROM l", "l")
	counts := f.stage("out", "SELECT count(*) AS n FROM mid GROUP BY TUMBLE(_time, INTERVAL '1 second')", "mid")
	f.produceTo("l", 0, `{}`)
	drainAll(filter, counts)
	f.produceTo("l", 0, `{}`) // which the filter does not read for now
	*now += 3600e3
	counts.age(time.Hour)
	counts.drain()
	if counts.rows != nil || !strings.Contains(counts.waits(), `pipeline "mid"`) {
		t.Fatalf("%q; it waits for %s", counts.rows, counts.waits())
	}
	filter.restart()
	drainAll(filter, counts)
	if fmt.Sprint(counts.rows) != `[{"n":2}]` {
		t.Errorf("%q; it waits for %s", counts.rows, counts.waits())
	}
}

// The last stage closes with the first, whichever of its times it goes by, and without a further row.
func TestTheClockReachesTheEndOfAChain(t *testing.T) {
	for _, by := range []string{"_time", "began"} {
		f := newStore(t, 8, "l", "mid", "last")
		now := f.stopClock()
		chain := []*stepper{
			f.stage("mid", "SELECT window_start, count(*) AS n FROM l "+
				"GROUP BY TUMBLE(_time, INTERVAL '1 second')", "l"),
			f.stage("last", "SELECT window_start AS began, n FROM mid", "mid"),
			f.stage("out", "SELECT sum(n) AS n FROM last GROUP BY TUMBLE("+by+", INTERVAL '1 minute')", "last"),
		}
		f.produceTo("l", 3, `{}`, `{}`)
		for _, c := range []struct {
			afterMs uint64
			rows    string
		}{{0, `[]`}, {60e3 - 1, `[]`}, {clockGraceMs + 1, `[{"n":2}]`}} {
			*now += c.afterMs
			drainAll(chain...)
			if fmt.Sprint(chain[2].rows) != c.rows {
				t.Errorf("by %s, %+v: %q; it waits for %s", by, c, chain[2].rows, chain[2].waits())
			}
		}
		for _, s := range chain {
			*now += 3600e3
			if s.run().RetryAt != 0 {
				t.Errorf("by %s: %s has a timer, though no window is open", by, s.pipe.Spec().Name)
			}
		}
	}
}

// The rows are those of another writer, or of an earlier one.
func TestAReaderRestsWhileItsWriterHasNoWatermark(t *testing.T) {
	for _, by := range []string{"_time", "window_start", "ts"} {
		f := newStore(t, 1, "l", "mid")
		now := f.stopClock()
		f.produceTo("mid", 0, `{"window_start":1,"ts":1}`, `{"window_start":2,"ts":2}`)
		writer := f.stage("mid", "SELECT window_start, count(*) AS n FROM l "+
			"GROUP BY TUMBLE(ts, INTERVAL '7 seconds')", "l")
		reader := f.stage("out", "SELECT count(*) AS n FROM mid GROUP BY TUMBLE("+by+", INTERVAL '1 second')", "mid")
		*now += pipeSilenceMs
		reader.drain()
		writer.drain()
		for reader.steps < 100 && reader.once().More {
		}
		if reader.counts.Scanned != 2 || !strings.Contains(reader.waits(), `pipeline "mid"`) {
			t.Errorf("by %s: %d steps, %+v; it waits for %s", by, reader.steps, reader.counts, reader.waits())
		}
	}
}

// passing lets time pass for a chain, which works every second.
func passing(now *uint64, seconds int, chain ...*stepper) {
	for range seconds {
		drainAll(chain...)
		*now += 1000
		for _, s := range chain {
			s.age(time.Second)
			s.f.agedMs = 0
			if at := &s.sources[0].askedAt; *at != 0 {
				*at -= int64(time.Second)
			}
		}
	}
	drainAll(chain...)
}

// As in one statement, the clock goes on without an input that has never had a message.
func TestTheClockPassesAWriterWithoutMessages(t *testing.T) {
	const (
		second = " GROUP BY TUMBLE(_time, INTERVAL '1 second')"
		on     = " ON b.id = a.id AND b._time BETWEEN a._time AND a._time + INTERVAL '2 seconds'"
	)
	for _, writer := range []string{"SELECT id FROM %s", "SELECT max(id) AS id FROM %s" + second} {
		for _, c := range []struct {
			into, reader, rows string
			stamps             record.Stamps
		}{
			{"a", "SELECT max(id) AS id FROM a" + second, `[{"id":1}]`, record.ServerStamps},
			{"b", "SELECT a.id FROM a LEFT JOIN b" + on + " WHERE b.id IS NULL", `[{"id":1}]`, record.ServerStamps},
			{"b", "SELECT a.id FROM b RIGHT JOIN a" + on + " WHERE b.id IS NULL", `[{"id":1}]`, record.ServerStamps},
			{"a", "SELECT max(id) AS id FROM a" + second, `[]`, record.OwnStamps},
			{"b", "SELECT a.id FROM a LEFT JOIN b" + on + " WHERE b.id IS NULL", `[]`, record.OwnStamps},
		} {
			f := newStore(t, 2, "l", "r", "passed", "a", "b")
			now := f.stopClock()
			f.stamps = c.stamps
			inputs := []string{"a", c.into}
			if c.into == "a" {
				inputs = inputs[:1]
			} else if strings.Contains(c.reader, "RIGHT") {
				slices.Reverse(inputs)
			}
			chain := []*stepper{
				f.stage("a", fmt.Sprintf(writer, "l"), "l"),
				f.stage("passed", "SELECT * FROM r", "r"),
				f.pipelineOf(&engine.PipelineSpec{
					Name: "blank", Text: []byte("{" + statement(fmt.Sprintf(writer, "passed")) + "}"),
					Into: f.topic(c.into).Partition(0).Stream(),
				}, "passed"),
				f.stage("out", c.reader, inputs...),
			}
			f.produceTo("l", 1, `{"id":1}`)
			passing(now, 8, chain...)
			reader := chain[3]
			if fmt.Sprint(reader.rows) != c.rows {
				t.Errorf("%s, %+v: %q; it waits for %s", writer, c, reader.rows, reader.waits())
			}
			f.produceTo("r", 0, `{"id":2}`)
			passing(now, 8, chain...)
			if reader.counts.Late != 0 {
				t.Errorf("%s, %+v: the first message is late", writer, c)
			}
		}
	}
}

// A writer that has read nothing learns from its input's last messages that the server stamps them.
func TestTheClockPassesAWriterThatStartsAtTheEnd(t *testing.T) {
	f := newStore(t, 1, "l", "r", "mid")
	now := f.stopClock()
	f.produceTo("r", 0, `{"id":0}`)
	writer := f.pipelineOf(&engine.PipelineSpec{
		Name: "mid", Text: []byte("{" + statement("SELECT * FROM r") + "}"), Into: f.topic("mid").Partition(0).Stream(),
		Inputs: []engine.PipelineInput{{All: true, Topic: f.topic("r").ID(), Start: []uint64{1}}},
	})
	reader := f.stage("out", "SELECT l.id FROM l LEFT JOIN mid ON mid.id = l.id "+
		"AND mid._time BETWEEN l._time AND l._time + INTERVAL '2 seconds'", "l", "mid")
	f.produceTo("l", 0, `{"id":1}`)
	passing(now, 4, writer, reader)
	if fmt.Sprint(reader.rows) != `[{"id":1}]` {
		t.Errorf("%q; it waits for %s", reader.rows, reader.waits())
	}
}

// A pattern matches the output of a pipeline, and a topic that producers write to.
func TestTheClockClosesWindowsOverRowsAndMessages(t *testing.T) {
	for stamps, rows := range map[record.Stamps]string{record.ServerStamps: `[{"n":3}]`, record.OwnStamps: `[]`} {
		f := newStore(t, 2, "l", "in.rows", "in.messages")
		now := f.stopClock()
		writer := f.stage("in.rows", "SELECT * FROM l", "l")
		reader := f.stage("out", `SELECT count(*) AS n FROM "in.*" GROUP BY TUMBLE(_time, INTERVAL '5 seconds')`,
			"in.*")
		f.produceTo("l", 0, `{}`)
		f.stamps = stamps
		f.produceTo("in.messages", 1, `{}`)
		passing(now, 3, writer, reader)
		f.stamps = record.ServerStamps
		f.produceTo("l", 0, `{}`)
		passing(now, 1, writer, reader)
		reader.restart()
		passing(now, 2, writer, reader)
		if fmt.Sprint(reader.rows) != rows {
			t.Errorf("%v: %q; it waits for %s", stamps, reader.rows, reader.waits())
		}
	}
}

func TestAnIdleTimeoutEndsTheWaitForAWriter(t *testing.T) {
	for _, by := range []string{"_time", "ts"} {
		for _, restart := range []bool{false, true} {
			f := newStore(t, 1, "l", "mid")
			now := f.stopClock()
			writer := f.stage("mid", "SELECT * FROM l", "l")
			reader := f.stage("out", "CREATE PIPELINE p INTO out WITH (idle_timeout = INTERVAL '5 seconds') AS "+
				"SELECT count(*) AS n FROM mid GROUP BY TUMBLE("+by+", INTERVAL '10 seconds')", "mid")
			f.produceTo("l", 0, fmt.Sprintf(`{"ts":%d}`, *now))
			drainAll(writer, reader)
			if restart { // with the writer paused, so that it gives no frontier at all
				f.env.Chains.Forget(writer.pipe.ID())
				reader.restart()
			}
			passing(now, pipeHoldMsMin/1000-1, reader)
			if reader.rows != nil {
				t.Errorf("by %s, %t: %q, before a writer has had the time to recover", by, restart, reader.rows)
			}
			passing(now, 15, reader)
			if fmt.Sprint(reader.rows) != `[{"n":1}]` {
				t.Errorf("by %s, %t: %q; it waits for %s", by, restart, reader.rows, reader.waits())
			}
			f.produceTo("l", 0, fmt.Sprintf(`{"ts":%d}`, *now+10e3))
			passing(now, 30, writer, reader)
			if len(reader.rows) != 2 || reader.counts.Late != 0 {
				t.Errorf("by %s, %t: %q and %+v, after the writer is back", by, restart, reader.rows, reader.counts)
			}
		}
	}
}
