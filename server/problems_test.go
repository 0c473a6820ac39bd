package server

import (
	"testing"
	"time"

	"ayder/internal/health"
	"ayder/internal/slow"
	"ayder/server/config"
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

func TestWritesThatTimeOutAreSlowEnoughForAProblem(t *testing.T) {
	const timeout = 300 * time.Millisecond
	for set, want := range map[time.Duration]time.Duration{0: 0, timeout / 2: timeout / 2, time.Second: timeout} {
		if got := problemAfter(&config.Config{SlowProblemAfter: set, CommitTimeout: timeout}); got != want {
			t.Errorf("with %v: %v, want %v", set, got, want)
		}
	}
}

func TestOnlyOperatorsSeeWhyRequestsAreRefused(t *testing.T) {
	refusals := slow.Series{Covers: 70 * time.Second, Count: 9, Reason: "cluster east is full"}
	const refused = "it has refused 9 requests for overload in the last 1m10s"
	for details, want := range map[bool]string{
		true: refused + ": cluster east is full", false: refused + "; a token without a prefix sees why",
	} {
		if got := overloadProblem(refusals, details); got.Kind != health.Overloaded || got.Reason != want {
			t.Errorf("%+v", got)
		}
	}
}
