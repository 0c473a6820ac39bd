// Package clock is the seam through which a server sees long spans of time, so that a test can let a week pass in a
// second. Timeouts and measured durations use package time directly.
package clock

import (
	"context"
	"time"
)

// Clock is the wall clock, and the schedule of background work. Any goroutine may use it.
type Clock interface {
	// Now returns the wall clock's time.
	Now() time.Time
	// Read is Now, together with a count of the time that passes, which setting the wall clock does not move. It is
	// called for every batch, and must not block.
	Read() (wall time.Time, steady time.Duration)
	// Every calls f once in each period, one call at a time, and returns when ctx has ended and f has returned. The
	// argument of f never decreases, and is only for comparing with that of other calls.
	Every(ctx context.Context, period time.Duration, f func(now time.Time))
}

// System is the machine's clock.
type System struct{}

// Now implements Clock.
func (System) Now() time.Time { return time.Now() }

var began = time.Now()

// Read implements Clock.
func (System) Read() (time.Time, time.Duration) {
	now := time.Now()
	return now, now.Sub(began)
}

// Every implements Clock. Calls that are missed, because f was slow or the machine was paused, are not made up for.
func (System) Every(ctx context.Context, period time.Duration, f func(now time.Time)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(period):
			f(time.Now())
		}
	}
}
