package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"
)

// Stream is like Do for a response that is read as it arrives. The body is closed when read returns. If read returns
// an error from the body, or io.ErrUnexpectedEOF, the request is retried like any other, and read is called again.
func (c *Client) Stream(ctx context.Context, q Request, read func(*http.Response) error) error {
	if q.AutoKey && !q.Query.Has(keyParameter) {
		return c.retryInSession(ctx, &q, read)
	}
	q.Idempotent = q.Idempotent || q.AutoKey
	return c.retry(ctx, &q, read)
}

// retry makes the attempts of a request, in each of its sizes.
func (c *Client) retry(ctx context.Context, q *Request, read func(*http.Response) error) error {
	err := c.retryUnchanged(ctx, q, read)
	for q.Shrink != nil && isTooLarge(err) && q.Shrink(q) {
		err = c.retryUnchanged(ctx, q, read)
	}
	return err
}

func (c *Client) retryUnchanged(ctx context.Context, q *Request, read func(*http.Response) error) error {
	r := retrier{Client: c, request: q, pause: pauseMin}
	for ctx.Err() == nil || q.begun != nil {
		s := c.clientFor(q).current.Load()
		if q.begun != nil {
			s = q.begun.server
		}
		r.Client = s.client
		err := r.attemptWithToken(ctx, s, read)
		if err == nil {
			q.Budget.renew()
			r.noteFormat(q)
			if q.writes() {
				r.preferLeader(s)
			}
			return nil
		}
		if !c.changesFormat(q, err) && !r.backOff(ctx, s, err) {
			break
		}
	}
	return r.failure(ctx)
}

// retrier is the state of one request across its attempts.
type retrier struct {
	*Client // of the current attempt
	request *Request

	last        error
	pause       time.Duration
	failedAt    time.Time // RetryFor counts from here, so that one silent server does not use up the others' time
	troubledAt  time.Time // the first failure, which may be a rate limit that does not count
	sentAt      time.Time // of the current attempt
	timeouts    int
	unreachable int
	warned      bool
}

// attemptWithToken is attempt, and another at once if the server refuses a token that the program can replace.
func (r *retrier) attemptWithToken(ctx context.Context, s *server, read func(*http.Response) error) (err error) {
	q := r.request
	if q.begun != nil {
		q.token = q.begun.token
	} else if q.token, err = r.tokens.get(ctx); err != nil {
		return err
	}
	if err = r.attempt(ctx, s, read); !isUnauthorized(err) {
		return err
	}
	refused := q.token
	r.tokens.reject(refused)
	if _, uncertain := r.noteDoubt(err); q.namesBatch() || (uncertain && !q.repeatable()) {
		return err
	}
	var failure error
	if q.token, failure = r.tokens.get(ctx); failure != nil || q.token == refused {
		return cmp.Or(failure, err)
	}
	return r.attempt(ctx, s, read)
}

// attempt sends the request to s. Where there is a choice, s first has to show that it is alive: a frozen server
// accepts connections, and a write that was sent to it cannot be taken back.
func (r *retrier) attempt(ctx context.Context, s *server, read func(*http.Response) error) error {
	q, o := r.request, &r.options
	if len(r.servers) > 1 && !s.alive.Load() && q.begun == nil {
		if err := r.checkHealth(ctx, s, r.timeout(o.Timeout/healthShare, 0)); err != nil {
			return netError{error: err}
		}
	}
	extra := q.Wait + time.Duration(len(q.Body)/uploadRateMin)*time.Second
	least, limit := extra, r.timeout(o.Timeout, extra)
	if !q.repeatable() { // There is no second attempt, and a follower that only stalls will still pass it on.
		least, limit = o.Timeout+extra, r.lastTimeout()+extra
	}
	w, start := r.watch(ctx, s, extra, least, limit), time.Now()
	defer w.stop()
	r.sentAt = start
	if q.begun != nil {
		r.sentAt = q.begun.usedAt
	}
	resp, err := r.followInFormat(w, q, s)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	r.tokens.noteAccepted()
	q.refusedAt = time.Time{}
	r.lag.Store(int64(max(0, time.Since(start)-q.Wait)))
	if q.pageSize != nil {
		return q.pageSize.measure(resp, read)
	}
	return read(resp)
}

// timeout is how long an attempt may be silent. The server may just be slow, or behind a slow link, so it grows with
// every round and with the time that the last response took, and the last attempt is not cut short.
func (r *retrier) timeout(usual, extra time.Duration) time.Duration {
	limit := usual*time.Duration(1+r.timeouts/len(r.servers)) + 2*time.Duration(r.lag.Load()) + extra
	if r.options.RetryFor <= r.pause || (r.last != nil && r.timeLeft() <= limit+r.pause) {
		return max(limit, r.lastTimeout())
	}
	return limit
}

func (r *retrier) lastTimeout() time.Duration {
	return min(r.options.RetryFor, time.Hour) + lastTimeout
}

func (r *retrier) timeLeft() time.Duration {
	if r.failedAt.IsZero() {
		return r.options.RetryFor
	}
	return r.options.RetryFor - min(time.Since(r.failedAt), r.request.Budget.sinceRenewal())
}

// backOff notes that an attempt at s has failed. If there is to be another, it waits for its time and returns true.
func (r *retrier) backOff(ctx context.Context, s *server, err error) bool {
	q := r.request
	temporary, uncertain := r.noteDoubt(err)
	if ctx.Err() != nil {
		r.noteCutShort(s, err)
		r.recheck(s)
		return false
	}
	if r.last == nil {
		r.troubledAt = time.Now()
	}
	r.last = err
	if q.namesBatch() { // Its producer decides when it goes again, and what it names then.
		return false
	}
	r.noteRefusal(err)
	if q.onFailure != nil {
		q.onFailure(err)
	}
	// A proxy's 429 has no code. Like the server's own, it shows that the task only has to slow down.
	refusal, _ := errors.AsType[*Error](err)
	limited := refusal != nil && refusal.Status == http.StatusTooManyRequests
	slowed := limited && q.Budget != nil && r.options.RetryFor > 0
	if slowed {
		r.failedAt = time.Time{}
	} else if r.failedAt.IsZero() {
		r.failedAt = time.Now()
	}
	ofToken := errors.Is(err, Code("rate_limited")) || errors.Is(err, ErrNoToken) || isUnauthorized(err)
	if (temporary || uncertain) && !ofToken {
		r.failOver(s)
		if r.cluster != nil {
			r.cluster.failed(ctx)
		}
	}
	switch {
	case !temporary || (uncertain && !q.repeatable()):
		return false
	case errors.Is(err, ErrTimeout):
		r.timeouts++
	case isDown(err) && r.options.FailFast && !q.writes() && !r.reached.Load():
		r.unreachable++
		return r.unreachable < len(r.servers)
	}
	wait := r.nextPause()
	if !slowed && r.timeLeft() <= wait {
		return false
	}
	if time.Since(r.troubledAt)+wait > r.options.RetryFor && q.Budget.mayWarn() {
		r.warn("still waiting for %s: %w", q.Path, err)
	}
	if r.options.OnRetry != nil {
		r.options.OnRetry(err)
	}
	return sleep(ctx, wait) && !q.keyExpired()
}

// noteRefusal times the errors that may be permanent. A producer has a warning of its own.
func (r *retrier) noteRefusal(err error) {
	switch q := r.request; {
	case !mayBePermanent(err):
		q.refusedAt = time.Time{}
	case q.refusedAt.IsZero():
		q.refusedAt = time.Now()
	case q.ofTask() && q.onFailure == nil && !r.warned && time.Since(q.refusedAt) >= outageWarnAfter:
		r.warned = true
		r.warn("still waiting for %s: %w", q.Path, err)
	}
}

// noteDoubt is classify, and remembers the first attempt of a write that may have taken effect.
func (r *retrier) noteDoubt(err error) (temporary, uncertain bool) {
	temporary, uncertain = r.classify(r.request, err)
	if q := r.request; uncertain && q.writes() && q.uncertainAt.IsZero() {
		q.uncertainAt = r.sentAt
	}
	return temporary, uncertain
}

// noteCutShort notes that s was slow in an attempt that has ended with the context.
func (r *retrier) noteCutShort(s *server, err error) {
	_, refused := errors.AsType[*Error](r.last)
	switch {
	case errors.Is(err, ErrNoToken): // Nothing else would tell that the program's own function is the cause.
		r.last = cmp.Or(r.last, err)
	case r.last == nil && r.request.uncertainAt.IsZero(): // Programs compare this error with the context's by ==.
	case !connected(err):
	case r.request.Wait > 0: // The server may be silent on purpose.
	case refused: // The attempt may have had only a moment, so the refusal may well be the cause.
		r.last = fmt.Errorf("%w at %s, after: %w", ErrTimeout, s.Host, r.last)
	default:
		r.last = fmt.Errorf("%w at %s", ErrTimeout, s.Host)
	}
}

func (r *retrier) nextPause() time.Duration {
	wait := r.pause - rand.N(r.pause/2)
	r.pause = min(2*r.pause, pauseMax)
	// The Retry-After of no_leader is about that node, and the next may know the leader.
	if e, ok := errors.AsType[*Error](r.last); ok && (e.Code != "no_leader" || len(r.servers) == 1) {
		seconds, _ := strconv.Atoi(e.Header.Get("Retry-After"))
		return max(wait, time.Duration(seconds)*time.Second)
	}
	return wait
}

// keyExpired reports whether the server may soon forget the idempotency key, so that a retry could store a duplicate.
func (q *Request) keyExpired() bool {
	return q.keyed() && !q.uncertainAt.IsZero() && age(q.uncertainAt) > keyLifetime
}

func (r *retrier) failure(ctx context.Context) error {
	err := r.last
	if ended := ctx.Err(); ended == context.DeadlineExceeded && err != nil {
		err = fmt.Errorf("%w: %w", ended, err)
	} else if ended != nil {
		err = ended
	}
	if !r.request.uncertainAt.IsZero() {
		return fmt.Errorf("%w; %w", err, ErrUncertain)
	}
	return err
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
