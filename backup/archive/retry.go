package archive

import (
	"context"
	"time"

	"ayder/backup/objstore"
)

// Retrying returns the archive for a reader, which waits while the store is unavailable: see objstore.Retrying.
func (a *Archive) Retrying(waiting func(err error, left time.Duration)) *Archive {
	return a.On(objstore.Retrying(a.store, waiting))
}

// withRetries calls do, which an archive from Retrying repeats as a whole.
func (a *Archive) withRetries(ctx context.Context, do func(*Archive) error) error {
	if s, ok := a.store.(*objstore.RetryingStore); ok {
		return s.Retry(ctx, func() error { return do(a.On(s.Store)) })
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
