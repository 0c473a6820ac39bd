package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// errUncertain is added to the error of a write that may have been carried out.
var errUncertain = errors.New("the request may or may not have taken effect")

// retryable is the error of a request that had no effect, with the time to wait before retrying.
type retryable struct {
	error
	after time.Duration
}

func (r retryable) Unwrap() error { return r.error }

// unanswered is the error of a request whose answer did not arrive whole.
type unanswered struct{ error }

func (u unanswered) Unwrap() error { return u.error }

// do sends a call, retrying as needed, and returns the body of a successful response.
func (c *client) do(ctx context.Context, q call) (body []byte, header http.Header, err error) {
	err = c.exchange(ctx, q, func(resp *http.Response) (err error) {
		header = resp.Header
		body, err = readAnswer(resp)
		return err
	})
	return body, header, err
}

func readAnswer(resp *http.Response) ([]byte, error) {
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	return body, nil
}

// open is do for an answer that is read as it comes; the caller closes its body.
func (c *client) open(ctx context.Context, q call) (resp *http.Response, err error) {
	err = c.exchange(ctx, q, func(r *http.Response) error { resp = r; return nil })
	return resp, err
}

// exchange sends a call until take, which owns the body, has accepted a successful response.
//
// An attempt fails in one of three ways: the server certainly did nothing (retryable), it may have done the work
// (mayBeDone), or it refused. The first is always retried, on the next server; the second only if the call is
// idempotent. --retry counts from the first failure, so that a long wait for one server does not use up the time for
// the others.
//
// A silent server may just be slow, or behind a slow link. So the idle timeout grows with every round and with the time
// that the last response took, and the final attempt is never cut short.
func (c *client) exchange(ctx context.Context, q call, take func(*http.Response) error) error {
	var until time.Time
	silences, down, uncertain := 0, 0, false
	for pause := retryPauseMin; ; pause = min(2*pause, retryPauseMax) {
		asked := c.current.Load()
		resp, err := c.try(ctx, q, c.servers[asked], func(timeout, more time.Duration) time.Duration {
			limit := timeout*time.Duration(1+silences/len(c.servers)) + 2*time.Duration(c.lag.Load()) + more
			if c.retry <= pause || !until.IsZero() && time.Until(until) <= limit+pause {
				return max(limit, c.retry+requestTimeout)
			}
			return limit
		})
		if err == nil {
			err = take(resp)
		}
		if err == nil {
			if q.writes() {
				c.preferLeader(asked)
			}
			return nil
		}
		if isDown(err) && !q.writes() && c.failFast.Load() {
			if down++; down == len(c.servers) {
				return err
			}
			c.moveOn(asked)
			continue
		}
		if until.IsZero() {
			until = time.Now().Add(c.retry)
		}
		if errors.Is(err, errSilent) {
			silences++
		}
		uncertain = uncertain || q.writes() && mayBeDone(err)
		again, wait := q.mayRepeat(err)
		if len(c.servers) > 1 && refusal(err).Code == "no_leader" {
			wait = 0 // Retry-After is about this node, and the next may know the leader
		}
		if wait = max(wait, pause); again && ctx.Err() == nil && time.Until(until) > wait {
			c.noticing.Lock()
			c.notice("trying again: %v", err)
			c.noticing.Unlock()
			c.moveOn(asked)
			if sleep(ctx, wait) {
				continue
			}
		}
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		if uncertain {
			err = fmt.Errorf("%w; %w", err, errUncertain)
		}
		return err
	}
}

// moveOn switches to the next server, unless another call already has.
func (c *client) moveOn(from int32) { c.current.CompareAndSwap(from, (from+1)%int32(len(c.servers))) }

// limiter says how long a try may be silent, given the usual timeout and what the request needs beyond it.
type limiter func(timeout, more time.Duration) time.Duration

// try sends a call to one server. Where there is a choice, a server first has to show that it is
// alive: a frozen one accepts connections, and a write that was sent to it cannot be taken back.
func (c *client) try(ctx context.Context, q call, server *url.URL, limit limiter) (*http.Response, error) {
	base := *server
	base.Path, base.RawPath = "", ""
	if len(c.servers) > 1 && c.alive.Load() != server {
		resp, err := c.send(ctx, call{method: http.MethodGet}, base.String()+"/health",
			limit(c.idleTimeout/healthShare, 0))
		if err == nil {
			_, err = readAnswer(resp)
		}
		if err != nil {
			return nil, retryable{error: err}
		}
		c.alive.Store(server)
	}
	more := q.wait + time.Duration(len(q.body)/uploadRateMin)*time.Second
	timeout := limit(c.idleTimeout, more)
	if !q.repeat { // there is only this try
		timeout = c.retry + requestTimeout + more
	}
	start := time.Now()
	resp, err := c.follow(ctx, q, base.String(), timeout)
	if err == nil {
		c.lag.Store(int64(max(0, time.Since(start)-q.wait)))
	}
	return resp, err
}

// mayRepeat tells whether a failed call may be made again, and how long to wait at least.
func (q *call) mayRepeat(err error) (bool, time.Duration) {
	if r, ok := errors.AsType[retryable](err); ok {
		return true, r.after
	}
	if answer, ok := errors.AsType[*answerError](err); ok {
		return q.repeat && answer.Status >= http.StatusBadGateway && answer.Status <= http.StatusGatewayTimeout, 0
	}
	return q.repeat, 0
}

func mayBeDone(err error) bool {
	if errors.As(err, new(retryable)) {
		return false
	}
	if answer, ok := errors.AsType[*answerError](err); ok {
		return answer.Status >= http.StatusInternalServerError && answer.Status <= http.StatusGatewayTimeout
	}
	return errors.As(err, new(unanswered))
}

// sleep returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
