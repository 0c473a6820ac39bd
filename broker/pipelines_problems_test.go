package broker

import (
	"testing"
	"time"

	"ayder/broker/eval"
)

func TestDroppedMessagesAreAWarningForAnHour(t *testing.T) {
	const minute = int64(time.Minute)
	s := PipelineStatus{PipelineRun: PipelineRun{
		State: stateRunning, Counts: new(eval.Counts), LateAt: minute, SkippedAt: 2 * minute, LostAt: 3 * minute,
	}}
	s.Counts.Late, s.Counts.Skipped = 1, 2
	s.Progress.Lost, s.Overtaken = 3, 9
	for minutes, want := range map[int64][3]uint64{60: {1, 2, 3}, 61: {0, 2, 3}, 62: {0, 0, 3}, 63: {}} {
		if w := s.warning(minutes * minute); [3]uint64{w.Late, w.Skipped, w.Lost} != want {
			t.Errorf("after %d minutes: %+v, want %v", minutes, w, want)
		}
	}
}
