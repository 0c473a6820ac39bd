package eval

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/engine"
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
