package client

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// watchdog ends an attempt whose server is silent, before the response or in the middle of it. A response that keeps
// coming may take any time.
//
// A leader that is cut off just looks slow, and a timeout short enough for a failover would end slow requests too. So
// after a brief silence the watchdog asks around, and gives up early only if another server has taken over.
type watchdog struct {
	client   *Client
	server   *server
	ctx      context.Context // of the attempt
	cancel   context.CancelCauseFunc
	patience time.Duration // before it asks around
	least    time.Duration // before it gives up because another server leads
	limit    time.Duration
	timer    *time.Timer
	since    atomic.Pointer[time.Time] // the start of the silence; nil while the caller is not waiting
}

// watch starts a watchdog for an attempt that is expected to be silent for some time, and may be so up to limit.
func (c *Client) watch(ctx context.Context, s *server, expected, least, limit time.Duration) *watchdog {
	w := &watchdog{client: c, server: s, patience: limit, least: least, limit: limit}
	if len(c.servers) > 1 {
		w.patience = min(limit, expected+suspectAfter)
	}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	w.since.Store(new(time.Now()))
	w.timer = time.AfterFunc(w.patience, w.investigate)
	return w
}

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// investigate runs for as long as one silence lasts.
func (w *watchdog) investigate() {
	c, since := w.client, w.since.Load()
	if since == nil || time.Since(*since) < w.patience {
		return
	}
	giveUp := func(why string) {
		if w.since.Load() == since && w.ctx.Err() == nil {
			w.server.alive.Store(false)
			c.closeIdle() // Its other connections are probably dead too.
			w.cancel(fmt.Errorf("%w at %s %s", ErrTimeout, w.server.Host, why))
		}
	}
	timer := time.AfterFunc(w.limit-time.Since(*since), func() { giveUp("for " + w.limit.String()) })
	defer timer.Stop()
	for w.since.Load() == since && w.ctx.Err() == nil {
		if len(c.servers) > 1 {
			if leader, silent := c.successor(w.server); silent {
				c.current.CompareAndSwap(w.server, leader)
				if time.Since(*since) >= w.least {
					giveUp("while " + leader.Host + " leads")
				}
			}
		}
		sleep(w.ctx, probeGrace+(time.Since(*since)-w.patience)/8)
	}
}

// guard watches the reads of a body. The time between them is the caller's, and does not count against the server.
func (w *watchdog) guard(body io.ReadCloser) io.ReadCloser {
	w.since.Store(nil)
	return &guardedBody{ReadCloser: body, dog: w}
}

func (w *watchdog) resume() {
	w.since.Store(new(time.Now()))
	w.timer.Reset(w.patience)
}

type guardedBody struct {
	io.ReadCloser
	dog *watchdog
	err error // Every later read fails too; net/http would say io.EOF.
}

func (b *guardedBody) Read(p []byte) (n int, _ error) {
	if b.err != nil {
		return 0, b.err
	}
	b.dog.resume()
	defer b.dog.since.Store(nil)
	if n, b.err = b.ReadCloser.Read(p); b.err != nil && b.err != io.EOF {
		b.err = netError{fmt.Errorf("read the response: %w", cmp.Or(context.Cause(b.dog.ctx), b.err)), true}
	}
	return n, b.err
}
