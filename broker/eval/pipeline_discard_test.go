package eval

import (
	"slices"
	"testing"

	"ayder/engine"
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
	if len(unwritten) != 1 || !slices.Equal(s.letters, unwritten) || s.rows != nil {
		t.Errorf("the dead letters are %q, want %q; the rows are %q", s.letters, unwritten, s.rows)
	}
}
