package tier_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"ayder/internal/clock"
	"ayder/test/testkit"
)

// restClock notes for how long the last call of a Poll has asked to rest.
type restClock struct {
	clock.Clock
	rest *atomic.Int64
}

func (c restClock) Poll(ctx context.Context, period time.Duration, alarm clock.Alarm, f func(time.Time) time.Duration) {
	c.Clock.Poll(ctx, period, alarm, func(now time.Time) time.Duration {
		rest := f(now)
		c.rest.Store(int64(rest))
		return rest
	})
}

func TestAQuietServerSleepsUntilSomethingIsDue(t *testing.T) {
	n := start(t)
	var rest atomic.Int64
	n.Tiers().WrapClock(func(c clock.Clock) clock.Clock { return restClock{c, &rest} })
	restsAtMost := func(what string, d time.Duration) {
		t.Helper()
		testkit.Eventually(t, "it rests until "+what, func() bool {
			return d-10*time.Minute < time.Duration(rest.Load()) && time.Duration(rest.Load()) <= d
		})
	}
	n.create("t", 4)
	n.tier("t", time.Hour)
	n.produce("t", 0, 1)
	restsAtMost("the upload", time.Hour)
	n.Pass(time.Hour)
	n.awaitUploaded("t")
	restsAtMost("the listing at midnight", 22*time.Hour)
}
