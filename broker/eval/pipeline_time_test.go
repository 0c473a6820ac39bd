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

const startMs = 1_800_000_000_000

// stopClock gives the store a clock that only the test moves.
func (f *store) stopClock() *uint64 {
	now := new(uint64(startMs))
	f.env.Stamp = func() uint64 { return *now }
	f.env.Now, f.env.VisibleBeforeMs = f.env.Stamp, f.env.Stamp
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
	f.topic("l").Partition(0).NoteStamps(engine.OwnStamps)
	f.produceTo("l", 0, `{}`)
	*now += 3600e3
	if r := s.run(); r.RetryAt != 0 || s.rows != nil || !strings.Contains(s.waits(), "idle_timeout_ms") {
		t.Errorf("%+v, %q; it waits for %s", r, s.rows, s.waits())
	}
	again := NewExecutor(s.env, s.pipe, s.progress())
	for again.recovery != nil {
		again.work(s.worker)
	}
	if !again.sources[0].hasOwnTimes() {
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

// Programs close their last window with a message from the future.
func TestATimeAheadIsBelievedAfterASilence(t *testing.T) {
	for option, rows := range map[string]int{``: 1, `,"max_ahead_ms":1000`: 0} {
		f := newStore(t, 1, "l")
		now := f.stopClock()
		s := f.pipeline("p", counting(`"size_ms":600000,"ts_field":"ts"`+option), "l")
		report(f, now, s, 1)
		f.produceTo("l", 0, timed(int(*now)+900e3, int(*now)+900e3+1)...)
		if r := s.run(); s.rows != nil || (r.RetryAt != 0) != (rows == 1) {
			t.Fatalf("%s: %+v, %q", option, r, s.rows)
		}
		*now += trustPauseMsMin
		s.age(time.Minute)
		s.drain()
		if len(s.rows) != rows {
			t.Errorf("%s: %q", option, s.rows)
		}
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
	if len(s.rows) != 26 || s.counts.Late != 0 {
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

// A program writes its data, and then times ahead that close the windows. In whichever partitions they are, the highest
// one counts, and nothing that was written before it contradicts it.
func TestTimesAheadCloseTheWindowsOfAllPartitions(t *testing.T) {
	const minute = 60_000
	var simulation []string
	for i := range 100 {
		simulation = append(simulation, timed(startMs+i*5*minute+1, startMs+i*5*minute+2)...)
	}
	flush, soon := timed(startMs+10*minute, startMs+10*minute+1), timed(startMs+2000, startMs+2001)
	for name, c := range map[string]struct {
		ahead [2][]string
		rows  int
	}{
		"in the partition that ends first": {[2][]string{flush}, 1},
		"before a lower one":               {[2][]string{flush, soon}, 2},
		"for many hours":                   {[2][]string{nil, simulation}, 100},
	} {
		f := newStore(t, 2, "l")
		now := f.stopClock()
		s := f.pipeline("p", counting(`"size_ms":60000,"ts_field":"ts"`), "l")
		for p := range 2 {
			f.produceTo("l", p, timed(startMs-200+100*p, startMs-100+100*p)...)
		}
		for p, lines := range c.ahead {
			f.produceTo("l", p, lines...)
		}
		for range 3 {
			s.drain()
			*now += trustPauseMsMin
			s.age(time.Minute)
		}
		if len(s.rows) != c.rows || s.counts.Late != 0 {
			t.Errorf("%s: %d rows, %d late; it waits for %s", name, len(s.rows), s.counts.Late, s.waits())
		}
	}
}

// Two topics are imported one after the other, with their old timestamps.
func TestAnEmptySideWaitsForItsImport(t *testing.T) {
	f := newStore(t, 1, "l", "r")
	f.stopClock()
	s := f.pipeline("p", joining(`"size_ms":1000`), "l", "r")
	for _, topic := range []string{"l", "r"} {
		f.topic(topic).Partition(0).NoteStamps(engine.OwnStamps)
		for ms := uint64(10_000); ms < 100_000; ms += 10_000 {
			f.produceRecord(topic, record.Record{TimeMs: ms, Value: []byte(`{"id":1}`)})
		}
		s.drain()
	}
	if len(s.rows) != 9 || s.counts.Late != 0 || strings.Contains(strings.Join(s.rows, ""), "null") {
		t.Errorf("%d late, %q", s.counts.Late, s.rows)
	}
}

// Steps of the old format do not say whose timestamps the messages had, so the last message must.
func TestAnImportGoesOnAfterAnUpgrade(t *testing.T) {
	for timeMs, rows := range map[uint64]int{1000: 0, startMs: 1} {
		f := newStore(t, 1, "l")
		now := f.stopClock()
		s := f.pipeline("p", counting(`"size_ms":1000`), "l")
		f.produceRecord("l", record.Record{TimeMs: timeMs, Value: []byte(`{}`)})
		s.commitOldStep([]engine.PipelinePage{{To: 1}}, nil)
		s.restart()
		*now += 3600e3
		s.age(time.Hour)
		s.drain()
		if len(s.rows) != rows {
			t.Errorf("a message of %d: %q", timeMs, s.rows)
		}
	}
}

// A simulation writes one partition and then the other, and is believed only in the middle of the second.
func TestBelievingATimeAheadForgetsNoneBeforeIt(t *testing.T) {
	f := newStore(t, 2, "l")
	f.stopClock()
	s := f.pipeline("p", counting(`"size_ms":100,"ts_field":"ts"`), "l")
	s.age(time.Minute)
	f.produceTo("l", 0, append(timed(startMs-20, startMs), timed(startMs+1000, startMs+1001)...)...)
	for from := startMs + 1; from < startMs+500; from += 100 {
		s.neverIdle()
		f.produceTo("l", 1, timed(from, from+100)...)
		s.drain()
	}
	s.restart()
	s.age(time.Minute)
	s.drain()
	if len(s.rows) != 7 || s.counts.Late != 0 {
		t.Errorf("%d rows, %d late; it waits for %s", len(s.rows), s.counts.Late, s.waits())
	}
}
