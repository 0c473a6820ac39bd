// Package backoff has the pauses between the attempts of a goroutine that retries. They take real time.
package backoff

import (
	"context"
	"time"
)

// Exponential is a pause that begins at Min and doubles up to Max.
type Exponential struct {
	Min, Max time.Duration
	last     time.Duration
}

// Next returns the next pause.
func (e *Exponential) Next() time.Duration {
	e.last = min(max(2*e.last, e.Min), e.Max)
	return e.last
}

// Reset makes the next pause the shortest again.
func (e *Exponential) Reset() { e.last = 0 }

// Wait sleeps for the next pause, and returns false if ctx ends first.
func (e *Exponential) Wait(ctx context.Context) bool { return Sleep(ctx, e.Next()) }

// Sleep waits for d, and returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
