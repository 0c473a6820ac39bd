package eval

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const startMs = 1_800_000_000_000

// stopClock gives the store a clock that only the test moves.
func (f *store) stopClock() *uint64 {
	now := new(uint64(startMs))
	f.env.Stamp = func() uint64 { return *now }
	f.env.VisibleBeforeMs = f.env.Stamp
	return now
}

func counting(window string) string {
	return `"query":{"source":{"topic":"l"},"window":{` + window + `},"aggregate":{"measures":[{"op":"count"}]}}`
}

func (s *stepper) waits() string { return s.waitsFor.String() }

func TestTheClockClosesQuietWindows(t *testing.T) {
	for _, window := range []string{
		`"size_ms":1000`, `"type":"hopping","size_ms":1000,"advance_ms":1000`, `"type":"session","gap_ms":1000`,
	} {
		f := newStore(t, 1, "l")
		now := f.stopClock()
		s := f.pipeline("p", counting(window), "l")
		f.produceTo("l", 0, `{}`, `{}`)
		*now += 1000
		if r := s.run(); r.RetryAt == 0 || s.rows != nil || !strings.Contains(s.waits(), "to reach") {
			t.Fatalf("%s: %+v, %q; it waits for %s", window, r, s.rows, s.waits())
		}
		s.restart()
		*now += clockGraceMs
		s.drain()
		steps := s.steps
		*now += 3600e3
		if r := s.run(); r.RetryAt != 0 || len(s.rows) != 1 || s.steps != steps {
			t.Errorf("%s: %+v, %q, %d steps without a window", window, r, s.rows, s.steps-steps)
		}
	}
}

func TestTheClockWaitsForABatchThatIsNotVisible(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":1000`), "l")
	f.produceTo("l", 0, `{}`)
	*now += 5000
	f.env.VisibleBeforeMs = func() uint64 { return startMs + 999 }
	s.drain()
	if s.rows != nil {
		t.Error(s.rows)
	}
}

// A Kafka producer's timestamps look like the server's, until it sends what it has buffered during an outage.
func TestTheClockLeavesOwnTimestampsAlone(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":1000`), "l")
	f.stamps = record.OwnStamps
	f.produceTo("l", 0, `{}`)
	f.stamps = record.ServerStamps
	f.produceTo("l", 0, `{}`)
	*now += 3600e3
	if r := s.run(); r.RetryAt != 0 || s.rows != nil || !strings.Contains(s.waits(), "idle_timeout_ms") {
		t.Errorf("%+v, %q; it waits for %s", r, s.rows, s.waits())
	}
	s.restart()
	s.drain()
	if s.rows != nil {
		t.Error("a restart forgets whose timestamps they are")
	}
}

func joining(window string) string {
	return `"join":{"left":{"topic":"l"},"right":{"topic":"r"},"on":{"left_key":"id","right_key":"id"},
		"join":{"type":"left"},"window":{` + window + `}}`
}

func TestASilentSideHoldsNoJoinBack(t *testing.T) {
	f := newStore(t, 1, "l", "r")
	now := f.stopClock()
	s := f.pipeline("p", joining(`"size_ms":1000`), "l", "r")
	for i := range 10 {
		f.produceTo("l", 0, timed(i, i+1)...)
		*now += 1000
		if read := s.drain(); read != uint64(i+1) {
			t.Fatalf("%d of %d were read; it waits for %s", read, i+1, s.waits())
		}
	}
	*now += 2000
	if r := s.run(); len(s.rows) != 10 || r.RetryAt != 0 {
		t.Errorf("%+v, %d rows; it waits for %s", r, len(s.rows), s.waits())
	}
}

func TestOnlyAnIdleTimeoutMovesEventTime(t *testing.T) {
	for _, c := range []struct {
		option string
		rows   [3]int
	}{{``, [3]int{0, 0, 0}}, {`,"idle_timeout_ms":3600000`, [3]int{0, 1, 2}}} {
		f := newStore(t, 1, "l", "r")
		const hour = 3600_000
		window := fmt.Sprintf(`"size_ms":%d,"ts_field":"ts"%s`, 3*hour, c.option)
		counts, pairs := f.pipeline("counts", counting(window), "l"), f.pipeline("pairs", joining(window), "l", "r")
		f.produceTo("l", 0, timed(hour, hour+1)...)
		counts.drain()
		pairs.drain()
		// A history goes on from where it was, and not from the present.
		for i, silence := range []time.Duration{90 * time.Minute, time.Hour, 5 * time.Hour} {
			for _, s := range []*stepper{counts, pairs} {
				s.age(silence)
				s.drain()
			}
			if rows := len(counts.rows) + len(pairs.rows); rows != c.rows[i] {
				t.Errorf("%s, %d: %d rows; they wait for %s and %s", c.option, i, rows, counts.waits(), pairs.waits())
			}
		}
	}
}

// report has 20 devices send the clock's time, once a second.
func report(f *store, now *uint64, s *stepper, seconds int) {
	for range seconds {
		*now += 1000
		f.produceTo("l", 0, slices.Repeat(timed(int(*now), int(*now)+1), 20)...)
		s.drain()
	}
}

func TestOneWrongClockMakesNobodyLate(t *testing.T) {
	for _, c := range []struct{ aheadMs, run int }{{1500, 1}, {3600e3, 1}, {3600e3, 200}, {9 * 3600e3, 200}} {
		for _, what := range []string{
			counting(`"size_ms":1000,"ts_field":"ts"`), counting(`"type":"session","gap_ms":10,"ts_field":"ts"`),
		} {
			f := newStore(t, 1, "l")
			now := f.stopClock()
			s := f.pipeline("p", what, "l")
			report(f, now, s, 5)
			f.produceTo("l", 0, timed(int(*now)+c.aheadMs, int(*now)+c.aheadMs+c.run)...)
			s.drain()
			s.restart()
			if c.aheadMs > 30e3 {
				*now += 30e3
			}
			s.age(time.Minute)
			s.drain()
			report(f, now, s, 5)
			if s.counts.Late != 0 || len(s.rows) < 9 {
				t.Errorf("%+v, %s: %d late, %d rows", c, what, s.counts.Late, len(s.rows))
			}
		}
	}
}

func TestATimeAheadCountsWhenTheClockReachesIt(t *testing.T) {
	for option, rows := range map[string][3]int{``: {0, 0, 1}, `,"max_ahead_ms":900000`: {1, 1, 1}} {
		f := newStore(t, 1, "l")
		now := f.stopClock()
		s := f.pipeline("p", counting(`"size_ms":600000,"ts_field":"ts"`+option), "l")
		report(f, now, s, 1)
		f.produceTo("l", 0, timed(int(*now)+900e3, int(*now)+900e3+1)...)
		for i, ms := range []uint64{0, 900e3, pipeSilenceMs} {
			*now += ms
			if r := s.run(); len(s.rows) != rows[i] || (rows[i] == 0 && r.RetryAt == 0) {
				t.Errorf("%s, %d: %+v, %q", option, i, r, s.rows)
			}
			s.restart()
			s.run()
		}
	}
}

// It needs no earlier messages to know that, and a history is not taken to the present by it.
func TestAnEarlyMessageFromTheFutureMakesNobodyLate(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":10,"ts_field":"ts"`), "l")
	for i := range 100 {
		ms := i
		if i == 0 || i == 5 {
			ms = int(*now) + 1800e3
		}
		f.produceTo("l", 0, timed(ms, ms+1)...)
		*now += 10e3
		s.drain()
	}
	if s.counts.Late != 0 || len(s.rows) != 9 {
		t.Errorf("%d late, %q", s.counts.Late, s.rows)
	}
}

// All clocks are a little fast. That must not keep the whole backlog in open windows.
func TestABacklogThatWasAheadClosesItsWindows(t *testing.T) {
	testkit.Slow(t)
	f := newStore(t, 2, "l")
	now := f.stopClock()
	for i := range 4 * pipeStepMessages {
		*now += 100
		f.produceTo("l", i%2, timed(int(*now)+50, int(*now)+51)...)
	}
	s := f.pipeline("p", counting(`"size_ms":1000,"ts_field":"ts"`), "l")
	for s.counts.Scanned < 2*pipeStepMessages && s.once().More {
	}
	if len(s.rows) < int(s.counts.Scanned)/10-10 || s.counts.Late != 0 {
		t.Errorf("%d rows of %+v", len(s.rows), s.counts)
	}
}

func TestAShiftedTimeIsNotAhead(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	s := f.pipeline("p", statement(`CREATE PIPELINE p INTO out AS
		SELECT count(*) FROM l GROUP BY TUMBLE(_time + INTERVAL '8 hours', INTERVAL '1 second')`), "l")
	report(f, now, s, 3)
	if len(s.rows) != 2 {
		t.Errorf("%q; it waits for %s", s.rows, s.waits())
	}
}

// If the server's clock is the wrong one, windows close when it gets there.
func TestTimesAheadComeTrue(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":1000,"ts_field":"ts"`), "l")
	report(f, now, s, 20)
	for range 10 {
		*now += 1000
		f.produceTo("l", 0, timed(int(*now)+3000, int(*now)+3001)...)
		s.drain()
	}
	if len(s.rows) != 24 || s.counts.Late != 0 {
		t.Errorf("%d rows, %d late", len(s.rows), s.counts.Late)
	}
}

// A follower continues the stamps of the records that it applies.
func TestAClockStepCarriesItsStamp(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":1000`), "l")
	f.produceTo("l", 0, `{}`)
	s.drain()
	*now += 5000
	s.drain()
	var last record.Record
	_, err := f.log.Read(s.pipe.Journal(), s.journalNext-1, s.journalNext, true, func(sec record.Section) bool {
		it := sec.Records()
		return it.Read(&last)
	})
	if err != nil || len(s.rows) != 1 || int64(last.TimeMs) < *s.watermark() {
		t.Errorf("%v, %q, stamped %d", err, s.rows, last.TimeMs)
	}
}

// The producers' times may be years old, so naming one of them alone would not say what ends the wait.
func TestAWaitNamesWhatEndsIt(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", counting(`"size_ms":1000,"ts_field":"ts","idle_timeout_ms":60000`), "l")
	f.produceTo("l", 0, `{"ts":1}`)
	s.drain()
	s.restart()
	s.drain()
	if !strings.Contains(s.waits(), "or its idle timeout") {
		t.Errorf("it waits for %s", s.waits())
	}
}

// A producer sends each partition's batch in turn, or only now and then has one for a partition.
func TestAMessageWaitsForSilentPartitions(t *testing.T) {
	f := newStore(t, 8, "l")
	now := f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":1000`), "l")
	send := func(partition int, ms uint64) {
		f.commit(func(shard *engine.Shard, b *record.Batch) (any, error) {
			m := record.Record{TimeMs: ms, Stamps: record.OwnStamps, Value: []byte(`{}`)}
			return shard.Produce(b, f.topic("l").Partition(uint32(partition)), &m, engine.ProduceOptions{})
		})
		s.drain()
	}
	for i := range 30 {
		*now += 1000
		send(0, *now)
		if i%5 == 4 {
			send(i%7+1, *now-1)
		}
	}
	*now += pipeSilenceMs
	s.drain()
	if s.counts.Late != 0 || s.counts.Scanned != 36 || len(s.rows) != 29 {
		t.Errorf("%+v, %d rows; it waits for %s", s.counts, len(s.rows), s.waits())
	}
}

func TestOnlyAnIdleTimeoutEndsTheWaitForAPartition(t *testing.T) {
	for option, waits := range map[string]bool{``: true, `,"idle_timeout_ms":5000`: false} {
		f := newStore(t, 2, "l")
		f.stopClock()
		s := f.pipeline("p", counting(`"size_ms":1000,"ts_field":"ts"`+option), "l")
		f.produceTo("l", 0, timed(1e6, 1e6+1)...)
		for i := range 100 {
			f.produceTo("l", 1, timed(1000*i, 1000*i+1)...)
			s.drain()
			s.age(time.Second)
		}
		if (s.counts.Late == 0) != waits || strings.Contains(s.waits(), `partition 1 of "l"`) != waits {
			t.Errorf("%s: %+v; it waits for %s", option, s.counts, s.waits())
		}
	}
}

// The importer of the other side may start later, and bring older times. An inner join gains no row from going on.
func TestAnInnerJoinWaitsForASideWithoutMessages(t *testing.T) {
	f := newStore(t, 1, "l", "r")
	now := f.stopClock()
	s := f.pipeline("p", strings.Replace(joining(`"size_ms":1000`), "left\"}", "inner\"}", 1), "l", "r")
	for i := range 10 {
		f.produceTo("l", 0, timed(i, i+1)...)
		*now += 5000
		s.drain()
	}
	for i := range 10 {
		f.produceRecord("r", record.Record{
			TimeMs: startMs + 5000*uint64(i), Stamps: record.OwnStamps, Value: []byte(timed(i, i+1)[0]),
		})
	}
	s.drain()
	if len(s.rows) != 10 {
		t.Errorf("%d rows, %+v", len(s.rows), s.counts)
	}
}

// Two topics are imported one after the other, with their old timestamps.
func TestAnEmptySideWaitsForItsImport(t *testing.T) {
	f := newStore(t, 1, "l", "r")
	f.stopClock()
	s := f.pipeline("p", joining(`"size_ms":1000`), "l", "r")
	for _, topic := range []string{"l", "r"} {
		for ms := uint64(10_000); ms < 100_000; ms += 10_000 {
			f.produceRecord(topic, record.Record{TimeMs: ms, Stamps: record.OwnStamps, Value: []byte(`{"id":1}`)})
		}
		s.drain()
	}
	if len(s.rows) != 9 || s.counts.Late != 0 || strings.Contains(strings.Join(s.rows, ""), "null") {
		t.Errorf("%d late, %q", s.counts.Late, s.rows)
	}
}

// However near its time is to its arrival, and however long the pipeline waits.
func TestAMessageOfAnOlderReleaseIsNotTakenForTheServers(t *testing.T) {
	f := newStore(t, 1, "l")
	now := f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":1000`), "l")
	f.stamps = 0
	f.produceTo("l", 0, `{}`)
	*now += 3600e3
	s.age(time.Hour)
	s.drain()
	if s.rows != nil || !strings.Contains(s.waits(), "who stamped") {
		t.Errorf("%q; it waits for %s", s.rows, s.waits())
	}
	f.stamps = record.ServerStamps
	f.produceTo("l", 0, `{}`)
	*now += 2000
	s.drain()
	if len(s.rows) != 2 {
		t.Errorf("%q; it waits for %s", s.rows, s.waits())
	}
}
