//go:build !linux

package cli

import (
	"context"
	"time"

	"ayder/internal/backoff"
)

// exactSleep returns Go's own sleep, since kqueue does not round it to milliseconds.
func exactSleep(ctx context.Context) (func(time.Duration), error) {
	return func(d time.Duration) { backoff.Sleep(ctx, d) }, nil
}
