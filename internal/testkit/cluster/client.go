package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"ayder/internal/testkit"
)

const (
	attemptTimeout = 2 * time.Second // for one node's response, where others can be asked: it may be paused
	redirectsMax   = 4
)

// InUse is how recently a connection must have had a response to count as being in use. It is a fraction of the time
// for which a stopping server leaves idle connections open.
const InUse = 200 * time.Millisecond

// Client sends requests to whichever node answers them. It is for one goroutine.
type Client struct {
	Header string // further lines of every request, each with CRLF
	// KeepAlive keeps the connection between requests, until Close. A node's restart then costs an attempt.
	KeepAlive bool

	cluster  *Cluster
	next     int // the node that is asked first, modulo their number
	conn     *testkit.Client
	connAddr string
	answered time.Time // when the last request was sent that conn has had a response to
	broken   int       // requests under which a connection in use was closed
}

// NewClient returns a client that begins with the node of that index.
func (c *Cluster) NewClient(first int) *Client { return &Client{cluster: c, next: first} }

// Do asks one node after the other, following redirects, until one responds with success or a refusal that is final.
func (c *Client) Do(ctx context.Context, method, target string, body []byte) (r testkit.Response, err error) {
	ended := testkit.Poll(ctx, func() bool {
		r, err = c.Try(method, target, body)
		return err == nil
	})
	if ended != nil {
		return r, fmt.Errorf("%s %.200s: no node has answered: %w; the last said %v", method, target, ended, err)
	}
	return r, nil
}

// Try asks one node, following redirects. Anything but a final response is an error: the request may or may not have
// taken effect, and the next one goes to another node.
func (c *Client) Try(method, target string, body []byte) (testkit.Response, error) {
	addrs, last := c.cluster.Addrs(), ""
	r, err := Redirected(addrs[c.next%len(addrs)], func(addr string) (testkit.Response, error) {
		last = addr
		return c.send(addr, method, target, body)
	})
	if err == nil && !Final(&r) {
		err = errors.New(r.String())
	}
	if err != nil {
		c.next++
	} else if i := slices.Index(addrs, last); i >= 0 {
		c.next = i
	}
	return r, err
}

func (c *Client) send(addr, method, target string, body []byte) (r testkit.Response, err error) {
	if c.conn == nil || c.connAddr != addr {
		c.Close()
		if c.conn, err = c.cluster.Dial(addr); err != nil {
			return r, err
		}
		c.connAddr, c.conn.Timeout, c.conn.Header = addr, attemptTimeout, c.conn.Header+c.Header
	}
	sent := time.Now()
	err = c.conn.Send(c.conn.AppendRequest(nil, method, target, body))
	inUse := time.Since(c.answered) < InUse // only now, because this process may have been held up
	if err == nil {
		r, err = c.conn.Receive(method)
	}
	if err != nil && inUse && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.broken++
	}
	c.answered = sent
	if err != nil || !c.KeepAlive || strings.EqualFold(r.Header.Get("Connection"), "close") {
		c.Close()
	}
	return r, err
}

// Close closes the connection that KeepAlive has kept.
func (c *Client) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn, c.answered = nil, time.Time{}
	}
}

// Produce appends a message durably, exactly once.
func (c *Client) Produce(ctx context.Context, topic string, partition int, body []byte) (a testkit.Append, err error) {
	target := fmt.Sprintf("/broker/topics/%s/produce?partition=%d&idempotency_key=%x", topic, partition, rand.Uint64())
	r, err := c.Do(ctx, "POST", target, body)
	if err == nil {
		err = r.JSON(&a)
	}
	if err == nil && (r.Status != 200 || !a.Durable) {
		err = fmt.Errorf("produce: %s", &r)
	}
	return a, err
}

// Final reports whether asking again, or elsewhere, would be pointless.
func Final(r *testkit.Response) bool { return r.Status < 500 && r.Status != 307 && r.Status != 429 }

// Redirected asks at addr, and wherever the response points to, as curl -L does.
func Redirected(addr string, ask func(addr string) (testkit.Response, error)) (r testkit.Response, err error) {
	for range redirectsMax {
		if r, err = ask(addr); err != nil || r.Status != 307 {
			return r, err
		}
		u, err := url.Parse(r.Header.Get("Location"))
		if err != nil {
			return r, err
		}
		addr = u.Host
	}
	return r, nil
}

func (c *Cluster) ask(
	addr string, timeout time.Duration, header, method, target string, body []byte,
) (testkit.Response, error) {
	conn, err := c.Dial(addr)
	if err != nil {
		return testkit.Response{}, err
	}
	defer conn.Close()
	conn.Timeout, conn.Header = timeout, conn.Header+header
	return conn.Do(method, target, body)
}
