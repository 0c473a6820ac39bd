package testkit

import (
	"context"
	"testing"
	"time"
)

// HangGuard ends a test that would wait forever. No test may pass or fail by how fast something is, so it is far
// beyond anything that works, even under the race detector on a busy machine.
const HangGuard = 2 * time.Minute

const (
	pollPauseMin = 200 * time.Microsecond
	pollPauseMax = 20 * time.Millisecond
)

// Poll calls ok until it returns true or ctx ends. The pauses grow with the wait, so that a quick condition is seen at
// once and a slow one costs little.
func Poll(ctx context.Context, ok func() bool) error {
	for began := time.Now(); !ok(); {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(min(pollPauseMin+time.Since(began)/10, pollPauseMax)):
		}
	}
	return nil
}

// Within polls, and reports whether ok became true in time.
func Within(limit time.Duration, ok func() bool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return Poll(ctx, ok) == nil
}

// Eventually polls until ok, and fails the test if that takes longer than HangGuard.
func Eventually(tb testing.TB, what string, ok func() bool) {
	tb.Helper()
	if !Within(HangGuard, ok) {
		tb.Fatalf("waited %v in vain: %s", HangGuard, what)
	}
}

// attemptsMax is how often Retry tries.
const attemptsMax = 4

// Retry is for a check that a busy machine can spoil in a way that looks like the fault it is about. It repeats an
// attempt that returns an error, and fails the test if several in a row do.
func Retry(tb testing.TB, attempt func() error) {
	tb.Helper()
	for i := 1; ; i++ {
		err := attempt()
		if err == nil {
			return
		}
		if i == attemptsMax {
			tb.Fatalf("in the last of %d attempts: %v", i, err)
		}
		tb.Logf("once more: %v", err)
	}
}
