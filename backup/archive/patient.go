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
)

const (
	patience   = 10 * time.Minute // for one request
	pauseFirst = 250 * time.Millisecond
	pauseMax   = 30 * time.Second
	waitsEvery = 10 * time.Second // between two reports of waiting
)

// Patient is the archive for a reader, which has no next round: it repeats a read for minutes while the store is
// unavailable. waiting is told at once, and then every few seconds, how long that may go on. Any goroutine may call it.
//
// If no connection to the store has ever been made, the address is more likely wrong than the store busy, so that
// error is returned at once.
func (a *Archive) Patient(waiting func(err error, left time.Duration)) *Archive {
	return a.On(&patientStore{Store: a.store, waiting: waiting})
}

// patiently calls do, which a patient archive repeats as a whole.
func (a *Archive) patiently(ctx context.Context, do func(*Archive) error) error {
	if p, patient := a.store.(*patientStore); patient {
		return p.repeat(ctx, func() error { return do(a.On(p.Store)) })
	}
	return do(a)
}

// awaitPoints is listPoints, which a patient archive also repeats if the store's answers contradict each other.
func (a *Archive) awaitPoints(ctx context.Context) (points []marker, head uint64, err error) {
	err = a.patiently(ctx, func(a *Archive) (err error) {
		points, head, err = a.listPoints(ctx)
		return err
	})
	return points, head, err
}

// patientStore repeats Get. A listing is repeated by awaitPoints, which can forget what a broken one has shown.
type patientStore struct {
	objstore.Store
	waiting func(err error, left time.Duration)

	reached    atomic.Bool  // a request has got through
	reportedMs atomic.Int64 // the requests that wait side by side share one report
}

func (p *patientStore) Get(ctx context.Context, name string) (data []byte, err error) {
	err = p.repeat(ctx, func() (err error) {
		data, err = p.Store.Get(ctx, name)
		return err
	})
	return data, err
}

func (p *patientStore) repeat(ctx context.Context, request func() error) error {
	began := time.Now()
	for pause := pauseFirst; ; pause = min(2*pause, pauseMax) {
		err := request()
		if !cannotConnect(err) {
			p.reached.Store(true)
		}
		if !errors.Is(err, objstore.ErrUnavailable) || !p.reached.Load() || ctx.Err() != nil {
			return err
		}
		left := patience - time.Since(began)
		if left <= 0 {
			return fmt.Errorf("gave up after %v: %w", patience, err)
		}
		now, last := time.Now().UnixMilli(), p.reportedMs.Load()
		if max(now-last, last-now) >= waitsEvery.Milliseconds() && p.reportedMs.CompareAndSwap(last, now) {
			p.waiting(err, left.Round(time.Second))
		}
		if !sleep(ctx, pause/2+rand.N(pause/2)) {
			return ctx.Err()
		}
	}
}

func cannotConnect(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}
