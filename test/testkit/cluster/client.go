package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

const attemptTimeout = 2 * time.Second // for one node's response, where others can be asked: it may be paused

// InUse is how recently a connection must have had a response to count as being in use. It is a fraction of the time
// for which a stopping server leaves idle connections open.
const InUse = 200 * time.Millisecond

// Client is package client for tests and tools, which see every attempt. It is for one goroutine.
type Client struct {
	Header string // further lines of every request, each with CRLF
	// KeepAlive keeps the connection between requests, until Close. A node's restart then costs an attempt.
	KeepAlive bool

	cluster  *Cluster
	first    int // the node that is asked first, modulo their number
	api      *client.Client
	servers  string // of api; nodes come and go
	conn     *testkit.Client
	connAddr string
	answered time.Time // when the last request was sent that conn has had a response to
	broken   int       // requests under which a connection in use was closed
}

// NewClient returns a client that begins with the node of that index.
func (c *Cluster) NewClient(first int) *Client { return &Client{cluster: c, first: first} }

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
// taken effect. The next one goes to another node, unless this one was refused for a limit or a lack of space.
func (c *Client) Try(method, target string, body []byte) (testkit.Response, error) {
	addrs := c.cluster.Addrs()
	first := c.first % len(addrs)
	if servers := strings.Join(slices.Concat(addrs[first:], addrs[:first]), ","); servers != c.servers {
		api, err := client.New(servers, client.Options{Transport: transport{c}, RetryFor: -1})
		if err != nil {
			return testkit.Response{}, err
		}
		c.api, c.servers = api, servers
	}
	q := client.Request{Method: method, Path: target, Body: body, Header: http.Header{ownRequest: nil}}
	r, err := Response(c.api.Do(context.Background(), q))
	if err == nil && (r.Status >= 500 || r.Status == 307 || r.Status == 429) {
		err = errors.New(r.String())
	}
	return r, err
}

// Response converts a result of package client. To a test, a refusal is a response like any other.
func Response(r client.Response, err error) (testkit.Response, error) {
	if e, ok := errors.AsType[*client.Error](err); ok {
		r, err = client.Response{Status: e.Status, Header: e.Header, Body: e.Body}, nil
	}
	return testkit.Response{Status: r.Status, Header: textproto.MIMEHeader(r.Header), Body: r.Body}, err
}

// transport uses the cluster's own connections, on which nothing is resent unseen. It passes on only the requests
// marked with ownRequest, and not the search for the leader: tests want their load on followers too.
type transport struct{ *Client }

const ownRequest = "Test-Request"

func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if _, own := req.Header[ownRequest]; !own {
		return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, nil
	}
	body, _ := io.ReadAll(req.Body) // from memory
	r, err := t.send(req.URL.Host, req.Method, req.URL.RequestURI(), body)
	if err != nil {
		return nil, err
	}
	answer := io.NopCloser(bytes.NewReader(r.Body))
	return &http.Response{StatusCode: r.Status, Header: http.Header(r.Header), Body: answer, Request: req}, nil
}

func (c *Client) send(addr, method, target string, body []byte) (r testkit.Response, err error) {
	if c.conn == nil || c.connAddr != addr {
		c.Close()
		if c.conn, err = c.cluster.Dial(addr); err != nil {
			return r, err
		}
		c.connAddr = addr
		c.conn.Timeout = attemptTimeout
		c.conn.Header += c.Header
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
