package testkit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestPollStopsAtTheConditionOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, began := 0, time.Now()
		if !Within(time.Hour, func() bool { calls++; return time.Since(began) > time.Minute }) {
			t.Error("the condition was missed")
		}
		if most := int(time.Minute/pollPauseMax) + 100; calls > most || time.Since(began) > time.Minute+pollPauseMax {
			t.Errorf("%d calls in %v", calls, time.Since(began))
		}
		if Within(time.Second, func() bool { return false }) {
			t.Error("a condition that never holds was seen")
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		cause := errors.New("the server has ended")
		if err := Poll(ctx, func() bool { cancel(cause); return false }); err != cause {
			t.Error(err)
		}
	})
}
