package client

import (
	"math"
	"sync"
	"time"
)

// Budget is one [Options.RetryFor] for all requests of a lasting task, such as a consumer or a worker. The success of
// any of them renews it, and waiting for a rate limit does not use it. So the task ends only if nothing gets through.
//
// The zero value is ready, and it is safe for concurrent use.
type Budget struct {
	mu                  sync.Mutex
	renewedAt, warnedAt time.Time
}

func (b *Budget) renew() {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.renewedAt = time.Now()
	}
}

func (b *Budget) sinceRenewal() time.Duration {
	if b == nil {
		return math.MaxInt64
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.renewedAt)
}

// mayWarn reports whether it is time to say that a request has outlasted RetryFor. It might go on for ever.
func (b *Budget) mayWarn() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	due := time.Since(b.warnedAt) >= warnEvery
	if due {
		b.warnedAt = time.Now()
	}
	return due
}
