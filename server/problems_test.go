package server

import (
	"testing"
	"time"

	"ayder/internal/health"
	"ayder/internal/slow"
)

func TestSlownessNamesItsCause(t *testing.T) {
	got := slowProblem(slow.Slowness{
		What: "writes", Covers: 65 * time.Second, Delayed: 60, Count: 62, Limit: slow.ProblemAfterDefault,
		Cause: slow.Disk, Meaning: "A sync took long.", Advice: "Replace it.",
	})
	want := health.Problem{
		Kind: health.Slow, Subject: "disk", Advice: "replace it",
		Reason: "its writes are slow: 60 of 62 took over 500ms in the last 1m5s; " +
			"the main cause is disk: a sync took long",
	}
	if got != want {
		t.Errorf("%+v", got)
	}
}
