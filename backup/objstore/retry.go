package objstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"ayder/internal/backoff"
)

const (
	retryTimeout  = 10 * time.Minute // for one request
	retryPauseMin = 250 * time.Millisecond
	retryPauseMax = 30 * time.Second
	reportEvery   = 10 * time.Second // between two reports of waiting
)

// RetryingStore is for a reader that has no next round: it retries a read for minutes while the store is unavailable.
// A listing is left to the caller, who must forget what a broken one has shown: see Retry.
//
// If no connection to the store has ever been made, the address is more likely wrong than the store busy, so that
// error is returned at once.
type RetryingStore struct {
	Store
	waiting func(err error, left time.Duration)

	reached    atomic.Bool  // a request has got through
	reportedMs atomic.Int64 // the requests that wait side by side share one report
}

// Retrying wraps a store. waiting is told at once, and then every few seconds, how long a wait may go on. Any goroutine
// may call it.
func Retrying(s Store, waiting func(err error, left time.Duration)) *RetryingStore {
	return &RetryingStore{Store: s, waiting: waiting}
}

// Get implements Store.
func (s *RetryingStore) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.Retry(ctx, func() (err error) {
		data, err = s.Store.Get(ctx, name)
		return err
	})
	return data, err
}

// GetRange implements Store.
func (s *RetryingStore) GetRange(ctx context.Context, name string, off, n int64) (data []byte, size int64, err error) {
	err = s.Retry(ctx, func() (err error) {
		data, size, err = s.Store.GetRange(ctx, name, off, n)
		return err
	})
	return data, size, err
}

// Retry repeats a request, or several as a whole. They should go to s.Store.
func (s *RetryingStore) Retry(ctx context.Context, request func() error) error {
	began := time.Now()
	pauses := backoff.Exponential{Min: retryPauseMin, Max: retryPauseMax}
	for {
		err := request()
		if !cannotConnect(err) {
			s.reached.Store(true)
		}
		if !errors.Is(err, ErrUnavailable) || !s.reached.Load() || ctx.Err() != nil {
			return err
		}
		left := retryTimeout - time.Since(began)
		if left <= 0 {
			return fmt.Errorf("gave up after %v: %w", retryTimeout, err)
		}
		now, last := time.Now().UnixMilli(), s.reportedMs.Load()
		if max(now-last, last-now) >= reportEvery.Milliseconds() && s.reportedMs.CompareAndSwap(last, now) {
			s.waiting(err, left.Round(time.Second))
		}
		if pause := pauses.Next(); !backoff.Sleep(ctx, pause/2+rand.N(pause/2)) {
			return ctx.Err()
		}
	}
}

func cannotConnect(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}
