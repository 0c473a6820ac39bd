package metrics

import (
	"fmt"
	"strings"
	"testing"

	"ayder/internal/health"
)

func TestEveryKindOfProblemHasASeries(t *testing.T) {
	e, err := NewExposition(Build{}, true)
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
		series := fmt.Sprintf("ayder_problems{kind=%q,severity=%q} %d\n", k.Kind, k.MetricSeverity(), i)
		if has := strings.Contains(string(text), series); has != (k.MetricSeverity() != health.Notice) {
			t.Errorf("%s is there: %v", series, has)
		}
	}
}
