package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

var errSilent = errors.New("no response from the server")

// roundTrip makes a request that fails when the server is silent for longer than limit, before the
// answer or in the middle of it. An answer that keeps coming may take any time.
func (c *client) roundTrip(req *http.Request, limit time.Duration) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	timer := time.AfterFunc(limit, func() {
		c.alive.Store(nil)
		c.http.CloseIdleConnections() // they are probably dead too
		cancel(fmt.Errorf("%w for %v", errSilent, limit))
	})
	defer timer.Stop()
	resp, err := c.http.Do(req.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	resp.Body = &timedBody{body: resp.Body, timer: timer, limit: limit, cancel: cancel}
	return resp, nil
}

// timedBody runs the timer only during Read: time spent printing does not count against the server.
type timedBody struct {
	body   io.ReadCloser
	timer  *time.Timer
	limit  time.Duration
	cancel context.CancelCauseFunc
	broken error // every later Read fails too; net/http would say io.EOF
}

func (b *timedBody) Read(p []byte) (int, error) {
	if b.broken != nil {
		return 0, b.broken
	}
	b.timer.Reset(b.limit)
	defer b.timer.Stop()
	n, err := b.body.Read(p)
	if err != nil && err != io.EOF {
		b.broken = unanswered{err}
		return n, b.broken
	}
	return n, err
}

func (b *timedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
