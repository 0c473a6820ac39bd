package metrics

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/internal/health"
)

func TestEveryKindOfProblemHasASeries(t *testing.T) {
	e, err := NewExposition(Build{})
	if err != nil {
		t.Fatal(err)
	}
	s := &Sample{Problems: &health.List{Counts: map[health.Kind]int{}}}
	for i, k := range health.Kinds {
		s.Problems.Counts[k.Kind] = i
	}
	text, err := e.Render(s, func() {})
	if err != nil {
		t.Fatal(err)
	}
	for i, k := range health.Kinds {
		series := fmt.Sprintf("ayder_problems{kind=%q,severity=%q} %d\n", k.Kind, k.Severity, i)
		if has := strings.Contains(string(text), series); has != (k.Severity != health.Notice) {
			t.Errorf("%s is there: %v", series, has)
		}
	}
}

func TestSyncTimes(t *testing.T) {
	s := &Sample{Commits: []*CommitStats{NewCommitStats(), NewCommitStats()}}
	for range 97 {
		s.Commits[0].Observe(int64(900*time.Microsecond), 1, 1)
	}
	for _, d := range []time.Duration{15 * time.Millisecond, 15 * time.Millisecond, time.Minute} {
		s.Commits[1].Observe(int64(d), 1, 1)
	}
	if got := s.SyncTimes(); got != (SyncTimes{100, time.Millisecond, 20 * time.Millisecond}) {
		t.Errorf("%+v", got)
	}
}
