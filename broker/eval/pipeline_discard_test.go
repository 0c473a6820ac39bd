package eval

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

func TestDiscardedWindowsLeaveTheGuardAgainstWrongClocks(t *testing.T) {
	for _, paused := range []bool{false, true} {
		f := newStore(t, 1, "l")
		now := f.stopClock()
		s := f.pipeline("p", counting(`"size_ms":1000,"ts_field":"ts"`), "l")
		report(f, now, s, 5)
		if paused {
			s.update(engine.PipelineUpdate{Paused: true})
			s.run()
		}
		s.update(engine.PipelineUpdate{Text: s.pipe.Spec().Text, Discard: true})
		s.restart()
		f.produceTo("l", 0, timed(int(*now)+600e3, int(*now)+600e3+1)...)
		s.drain()
		report(f, now, s, 5)
		if s.counts.Late != 0 {
			t.Errorf("paused: %v; %d messages are late", paused, s.counts.Late)
		}
	}
}

func TestDiscardedWindowsLeaveTheLastDeadLetters(t *testing.T) {
	f := newStore(t, 1, "l", "dead")
	spec := &engine.PipelineSpec{
		Name: "p", Text: []byte("{" + counting(`"size_ms":1000,"ts_field":"ts"`) + "}"),
		DeadLetters: f.topic("dead").Partition(0).Stream(),
	}
	s := f.pipelineOf(spec, "l")
	f.produceTo("l", 0, append(timed(1, 2), "no JSON")...)
	for s.letters == nil && s.once().More {
	}
	unwritten := s.letters // because the server has ended
	s.update(engine.PipelineUpdate{Text: spec.Text, Discard: true, DeadLetters: spec.DeadLetters})
	s.restart()
	s.letters = nil
	f.produceTo("l", 0, timed(5000, 5001)...)
	s.drain()
	if len(unwritten) != 1 || !slices.Equal(s.letters, unwritten) || len(s.rows) != 1 {
		t.Errorf("the dead letters are %q, want %q; the rows are %q", s.letters, unwritten, s.rows)
	}
}

// However the lateness changes before and after a discard, the watermark stays where it was.
func TestDiscardingMovesNoWatermark(t *testing.T) {
	type change struct {
		latenessMs int
		discard    bool
	}
	for what, topics := range map[string][]string{"windows": {"l"}, "a join": {"l", "r"}} {
		text := func(latenessMs int) string {
			window := fmt.Sprint(`"size_ms":1000,"ts_field":"ts","allowed_lateness_ms":`, latenessMs)
			if len(topics) == 2 {
				return joining(window)
			}
			return counting(window)
		}
		for _, changes := range [][]change{{{9000, false}, {9000, true}}, {{9000, true}, {0, false}}} {
			for _, restart := range []bool{false, true} {
				f := newStore(t, 1, "l", "r")
				s := f.pipeline("p", text(0), topics...)
				for _, topic := range topics {
					f.produceTo(topic, 0, `{"id":1,"ts":1}`, `{"id":2,"ts":2500}`)
				}
				s.drain()
				for _, c := range changes {
					s.update(engine.PipelineUpdate{Text: []byte("{" + text(c.latenessMs) + "}"), Discard: c.discard})
					if restart {
						s.restart()
					}
					s.drain()
				}
				f.produceTo("l", 0, `{"id":3,"ts":2}`, `{"id":4,"ts":2600}`)
				s.drain()
				if s.counts.Late != 1 {
					t.Errorf("%s, %v, restart %v: %d are late", what, changes, restart, s.counts.Late)
				}
			}
		}
	}
}

func TestWindowsAreDiscardedAfterAStray(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, `{"ts":1}`, `{"ts":9e13}`)
	s.drain()
	s.update(engine.PipelineUpdate{Text: []byte(`{"query":{"source":{"topic":"l"}}}`), Discard: true})
	f.produceTo("l", 0, `{"ts":2}`)
	s.drain()
	if len(s.rows) != 1 {
		t.Errorf("%q", s.rows)
	}
}

// damagedAt cannot read one record of a stream.
type damagedAt struct {
	Reader
	stream record.Stream
	offset uint64
}

func (d damagedAt) Read(s record.Stream, from, end uint64, block bool, v func(record.Section) bool) (uint64, error) {
	if s == d.stream && from <= d.offset && d.offset < end {
		return from, errors.New("a wrong checksum")
	}
	return d.Reader.Read(s, from, end, block, v)
}

// The last step has dead letters, so a replay is tried first.
func TestDiscardingPassesADamagedSegment(t *testing.T) {
	for _, inJournal := range []bool{false, true} {
		f := newStore(t, 1, "l", "dead")
		s := f.pipeline("p", countByID, "l")
		s.sendLettersTo("dead")
		f.produceTo("l", 0, timed(0, 100)...)
		s.drain()
		f.produceTo("l", 0, "no JSON")
		s.once()
		damage := damagedAt{&f.log, f.topic("l").Partition(0).Stream(), 100}
		if inJournal {
			damage = damagedAt{&f.log, s.pipe.Journal(), s.progress().JournalFirst}
		}
		s.worker.readers[0] = damage
		s.restart()
		if s.run().Err == nil {
			t.Fatal("the damage does no harm")
		}
		spec := s.pipe.Spec()
		s.update(engine.PipelineUpdate{Text: spec.Text, Discard: true, DeadLetters: spec.DeadLetters})
		s.restart()
		f.produceTo("l", 0, `{"ts":1}`, `{"ts":2e6}`)
		// Without the damaged message the window may be a part, so it is reported instead of written.
		rows := map[bool]int{true: 101}[inJournal]
		if err := s.run().Err; err != nil || len(s.rows) != rows || (s.lost == 0) != inJournal {
			t.Errorf("in the journal: %v; %d rows, %d lost, %v", inJournal, len(s.rows), s.lost, err)
		}
	}
}

// A repair may leave a gap in a journal. Only a pipeline with open windows has lost something by that.
func TestAPipelineWithoutStateOutlivesItsJournal(t *testing.T) {
	for text, want := range map[string]error{
		`"query":{"source":{"topic":"l"}}`: nil, counting(`"size_ms":1000000`): errJournalDamaged,
	} {
		f := newStore(t, 1, "l")
		s := f.pipeline("p", text, "l")
		f.produceTo("l", 0, `{"n":1}`)
		s.drain()
		damaged := engine.PipelineStep{
			Pipeline: s.pipe.ID(), Number: s.steps, Records: [][]byte{{0xff}}, Summary: s.summary(),
		}
		f.commit(func(shard *engine.Shard, b *record.Batch) (any, error) {
			return nil, shard.Steps().Add(b, f.topic("out").Partition(0), &damaged, nil)
		})
		f.produceTo("l", 0, `{"n":2}`)
		s.restart()
		if err := s.run().Err; err != want || (err == nil && (len(s.rows) != 2 || s.counts.Scanned != 2)) {
			t.Errorf("%s: %v, %q, %+v", text, err, s.rows, s.counts)
		}
	}
}
