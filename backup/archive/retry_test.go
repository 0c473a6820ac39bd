package archive_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
)

// outage is an empty store that fails for a while.
type outage struct {
	objstore.Store
	until time.Time
	err   error
	asked int
}

func (o *outage) List(context.Context, string, string, func(objstore.Entry) error) error {
	o.asked++
	if time.Now().Before(o.until) {
		return o.err
	}
	return nil
}

func (*outage) Get(context.Context, string) ([]byte, error) { return nil, objstore.ErrNotFound }

func (o *outage) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	return archivetest.RangeOf(ctx, o.Get, name, off, n)
}

func TestAReaderRetriesOnlyTransientFailures(t *testing.T) {
	busy := fmt.Errorf("%w: slow down", objstore.ErrUnavailable)
	refused := fmt.Errorf("%w: %w", objstore.ErrUnavailable, &net.OpError{Op: "dial", Err: errors.New("refused")})
	for name, c := range map[string]struct {
		err, want          error
		lasts, least, most time.Duration
		reached            bool
	}{
		"busy":          {busy, archive.ErrEmpty, 5 * time.Minute, 5 * time.Minute, 6 * time.Minute, false},
		"busy for good": {busy, busy, time.Hour, 10 * time.Minute, 11 * time.Minute, false},
		"restarting":    {refused, archive.ErrEmpty, time.Minute, time.Minute, 2 * time.Minute, true},
		"wrong address": {refused, refused, time.Hour, 0, 0, false},
		"wrong keys":    {errFault, errFault, time.Hour, 0, 0, false},
		"interrupted":   {busy, context.DeadlineExceeded, time.Hour, time.Minute, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			began := time.Now()
			s := &outage{err: c.err}
			if c.want == context.DeadlineExceeded {
				var cancel func()
				ctx, cancel = context.WithTimeout(ctx, c.most)
				defer cancel()
			}
			var told []time.Duration
			tell := func(error, time.Duration) { told = append(told, time.Since(began)) }
			a := new(archive.Archive).On(s).Retrying(tell)
			if c.reached {
				_ = a.Describe(ctx, new(strings.Builder))
			}
			s.until = began.Add(c.lasts)
			err := a.Describe(ctx, new(strings.Builder))
			if took := time.Since(began); !errors.Is(err, c.want) || took < c.least || took > c.most || s.asked > 60 {
				t.Errorf("%s: after %v and %d requests: %v", name, took, s.asked, err)
			}
			if c.least > 0 && (len(told) < 2 || told[0] != 0) {
				t.Errorf("%s: told of it after %v", name, told)
			}
		})
	}
}
