package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

const quotaEvery = 10 * time.Minute // at most, a client asks for its token's limits

// quota knows whether the client's requests are limited. Pipelining small batches would multiply them, and a daily
// quota gives no sign until it is used up, so the client has to ask.
type quota struct {
	mu        sync.Mutex
	limited   bool
	checkedAt time.Time
}

// savesRequests reports whether a batch that is not full should wait for those before it. A producer may ask only once
// it has stored something, so that a short program spends no request on that.
func (c *Client) savesRequests(topic string, mayAsk bool) bool {
	q := &c.quota
	q.mu.Lock()
	defer q.mu.Unlock()
	if mayAsk && time.Since(q.checkedAt) >= quotaEvery {
		q.limited = q.limited || q.checkedAt.IsZero() // until the first answer
		q.checkedAt = time.Now()
		go func() { q.set(c.clientFor(&Request{name: topic}).askIfLimited()) }()
	}
	return q.limited
}

// noteRefusal finds the limits that the server does not know, such as a gateway's.
func (q *quota) noteRefusal(err error) {
	if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusTooManyRequests {
		q.set(true)
	}
}

func (q *quota) set(limited bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limited, q.checkedAt = limited, time.Now()
}

// askIfLimited returns false without an answer, because a gateway may pass on only produces.
func (c *Client) askIfLimited() bool {
	ctx, cancel := context.WithTimeout(context.Background(), c.options.Timeout)
	defer cancel()
	q := c.probeRequest()
	q.Header = http.Header{"Connection": {"close"}} // A producer of small batches would never use it again.
	resp, err := c.send(ctx, q, c.current.Load().baseURL().String()+"/broker/token")
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	var token struct{ Limits string }
	_ = json.NewDecoder(io.LimitReader(resp.Body, errorBytesMax)).Decode(&token)
	return resp.StatusCode == http.StatusTooManyRequests ||
		strings.Contains(token.Limits, "rate=") || strings.Contains(token.Limits, "daily=")
}
