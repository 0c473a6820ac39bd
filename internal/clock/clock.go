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
	// Poll is Every for work that an idle server should not wake for. f returns for how long it can rest. That is
	// ignored in a period in which the alarm has rung, and ends when it rings.
	Poll(ctx context.Context, period time.Duration, alarm Alarm, f func(now time.Time) (rest time.Duration))
}

// Alarm ends the rest of one Poll. A nil one never rings.
type Alarm chan struct{}

// NewAlarm returns one that has not rung.
func NewAlarm() Alarm { return make(Alarm, 1) }

// Ring never blocks, and costs next to nothing if the alarm has rung already.
func (a Alarm) Ring() {
	select {
	case a <- struct{}{}:
	default:
	}
}

// Reset reports whether the alarm has rung since the last call.
func (a Alarm) Reset() bool {
	select {
	case <-a:
		return true
	default:
		return false
	}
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
func (s System) Every(ctx context.Context, period time.Duration, f func(now time.Time)) {
	s.Poll(ctx, period, nil, func(now time.Time) time.Duration {
		f(now)
		return 0
	})
}

// Poll implements Clock.
func (System) Poll(ctx context.Context, period time.Duration, alarm Alarm, f func(now time.Time) time.Duration) {
	for wait := period; ; {
		var wake Alarm
		if wait > period {
			wake = alarm
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
			wait = period
		case <-time.After(wait):
			rung := alarm.Reset()
			wait = max(period, f(time.Now()))
			if rung {
				wait = period
			}
		}
	}
}
