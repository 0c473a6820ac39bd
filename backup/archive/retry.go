package archive

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"ayder/backup/objstore"
	"ayder/internal/backoff"
)

const (
	retryTimeout = 10 * time.Minute // for one request
	pauseFirst   = 250 * time.Millisecond
	pauseMax     = 30 * time.Second
	reportEvery  = 10 * time.Second // between two reports of waiting
)

// Retrying returns the archive for a reader, which has no next round: it retries a read for minutes while the store is
// unavailable. waiting is told at once, and then every few seconds, how long that may go on. Any goroutine may call it.
//
// If no connection to the store has ever been made, the address is more likely wrong than the store busy, so that
// error is returned at once.
func (a *Archive) Retrying(waiting func(err error, left time.Duration)) *Archive {
	return a.On(&retryingStore{Store: a.store, waiting: waiting})
}

// withRetries calls do, which an archive from Retrying repeats as a whole.
func (a *Archive) withRetries(ctx context.Context, do func(*Archive) error) error {
	if s, ok := a.store.(*retryingStore); ok {
		return s.retry(ctx, func() error { return do(a.On(s.Store)) })
	}
	return do(a)
}

// listPointsWithRetries also retries if the store's answers contradict each other.
func (a *Archive) listPointsWithRetries(ctx context.Context) (points []marker, head uint64, err error) {
	err = a.withRetries(ctx, func(a *Archive) (err error) {
		points, head, err = a.listPoints(ctx)
		return err
	})
	return points, head, err
}

// retryingStore retries reads. A listing is retried by listPointsWithRetries, which can forget what a broken one has
// shown.
type retryingStore struct {
	objstore.Store
	waiting func(err error, left time.Duration)

	reached    atomic.Bool  // a request has got through
	reportedMs atomic.Int64 // the requests that wait side by side share one report
}

func (s *retryingStore) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.retry(ctx, func() (err error) {
		data, err = s.Store.Get(ctx, name)
		return err
	})
	return data, err
}

func (s *retryingStore) GetPart(ctx context.Context, name string, off int64) (data []byte, err error) {
	err = s.retry(ctx, func() (err error) {
		data, err = objstore.GetPart(ctx, s.Store, name, off)
		return err
	})
	return data, err
}

func (s *retryingStore) retry(ctx context.Context, request func() error) error {
	began := time.Now()
	pauses := backoff.Exponential{Min: pauseFirst, Max: pauseMax}
	for {
		err := request()
		if !cannotConnect(err) {
			s.reached.Store(true)
		}
		if !errors.Is(err, objstore.ErrUnavailable) || !s.reached.Load() || ctx.Err() != nil {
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
