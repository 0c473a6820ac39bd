package clock

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPollRestsUntilItsAlarmRings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		alarm, began := NewAlarm(), time.Now()
		time.AfterFunc(25500*time.Millisecond, alarm.Ring) // while it rests
		time.AfterFunc(26*time.Second, alarm.Ring)         // before the call that follows
		var calls []float64
		System{}.Poll(ctx, time.Second, alarm, func(now time.Time) time.Duration {
			calls = append(calls, now.Sub(began).Seconds())
			return 20 * time.Second
		})
		if want := []float64{1, 21, 26.5, 27.5, 47.5}; !slices.Equal(calls, want) {
			t.Errorf("calls at %v, want %v", calls, want)
		}
	})
}
