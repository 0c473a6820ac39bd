package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

// Options configure a [Client]. Most programs set only Token or TokenFunc.
type Options struct {
	Token string
	// TokenFunc, in place of Token, returns a token that may change; see [TokenFile]. It is called before the first
	// request, when its last result is a minute old, and when a server refuses that. The refused request is sent once
	// more if the token is another by then. White space around a token is ignored.
	//
	// It runs on a goroutine of its own, and has Timeout to return. While it is slow or fails, the last token stays in
	// use. Without one, requests wait and are retried as if the server were down, and then fail with [ErrNoToken].
	TokenFunc func(context.Context) (string, error)
	// WaitForToken makes producers, readers and workers wait up to RetryFor for a token that TokenFunc renews late,
	// if any has worked before. Without it they fail at once, as single calls do.
	WaitForToken bool
	// TLS is for https servers. By default the system's authorities are trusted.
	TLS *tls.Config
	// Transport replaces the client's own connections, and TLS with them: for proxies, tracing or tests.
	Transport http.RoundTripper

	// RetryFor is how long a request is retried after its first failure. The default is 30 seconds; negative is never.
	RetryFor time.Duration
	// Timeout is how long a server may be silent before the next is tried. The default is 10 seconds. It grows if all
	// are slow, and a last attempt gets RetryFor plus 30 seconds. To limit a whole call, use its context.
	Timeout time.Duration
	// FailFast makes reads fail at once if every server is down, until one has accepted a connection.
	FailFast bool
	// NoRedirects keeps requests to the listed servers. A redirect then leads to the next of them, and the
	// routes to other clusters are not learned.
	NoRedirects bool
	// PlainText keeps batches and pages in uncompressed JSON, for a gateway that has to read them. So does
	// AYDER_PLAIN_TEXT=1 in the environment. Otherwise the client falls back to that when the binary form fails.
	PlainText bool
	// OnRetry is told why a request is about to be retried. It may be called concurrently.
	OnRetry func(error)
	// OnWarning is told what a consumer or worker goes on from, such as a refused commit or a job that will run again,
	// of a path that is dropped, and of likely mistakes in SQL. The default logs it with package slog. It may be called
	// concurrently.
	OnWarning func(error)
}

// Client talks to a server, a cluster, or clusters that share routes. It is safe for concurrent use, and does nothing
// while it is idle.
type Client struct {
	options   Options
	transport http.RoundTripper
	pipelined *http.Transport // for batches that name another, with a short idle time; nil with Options.Transport
	servers   []*server       // a ring

	root     *Client                // the one that New has returned
	tokens   *tokens                // the root's
	cluster  *cluster               // whose calls this one makes; nil in the root
	routes   atomic.Pointer[routes] // nil until a call has been passed to another cluster; replaced whole
	learning backgroundTask
	closed   atomic.Bool // a hint: Close has come after the last call that asked for routes

	jobs     sync.Map // the *jobState of each running job, by its jobID
	sessions idleSessions
	quota    quota

	batchFormat, pageFormat wireFormat // only the root's are used
	rowOffers               rowOffers  // likewise

	// These are hints, so concurrent calls may overwrite each other's.
	current atomic.Pointer[server]
	checked atomic.Pointer[time.Time] // when preferLeader last ran
	lag     atomic.Int64              // how long the last good response took to begin, as a time.Duration
	reached atomic.Bool               // some server has accepted a connection
	rockets sync.Map                  // the names of topics that refuse idempotency keys
}

// New returns a client for servers, a comma-separated list of URLs or host:port pairs. A URL may have a path,
// below which a proxy serves the API. If the server itself turns out to get that path and to have nothing below it, the
// path is dropped with a warning. New does not connect yet.
func New(servers string, o Options) (*Client, error) {
	if strings.ContainsFunc(o.Token, unicode.IsControl) {
		return nil, errControlInToken
	}
	if o.Token != "" && o.TokenFunc != nil {
		return nil, errors.New("set either Token or TokenFunc, not both")
	}
	o.RetryFor, o.Timeout = max(0, cmp.Or(o.RetryFor, retryDefault)), positiveOr(o.Timeout, timeoutDefault)
	o.PlainText = o.PlainText || plainTextInEnvironment()
	if o.OnWarning == nil {
		o.OnWarning = func(err error) { slog.Warn("ayder: " + err.Error()) }
	}
	urls, err := ParseServers(servers)
	if err != nil {
		return nil, err
	}
	return newClient(urls, o), nil
}

func newClient(urls []*url.URL, o Options) *Client {
	c := &Client{options: o, transport: o.Transport, tokens: newTokens(o)}
	c.root = c
	for _, u := range urls {
		s := &server{URL: u, client: c, probing: make(chan struct{}, 1)}
		c.servers = append(c.servers, s)
	}
	for i, s := range c.servers {
		s.next = c.servers[(i+1)%len(c.servers)]
	}
	c.current.Store(c.servers[0])
	if c.transport == nil {
		c.transport, c.pipelined = newTransport(o.TLS, idleConnTime), newTransport(o.TLS, spareConnTime)
	}
	return c
}

func newTransport(config *tls.Config, idle time.Duration) *http.Transport {
	return &http.Transport{
		DialContext: (&net.Dialer{Timeout: timeoutDefault}).DialContext, TLSClientConfig: config,
		MaxIdleConnsPerHost: idleConnsMax, IdleConnTimeout: idle,
		TLSHandshakeTimeout: lastTimeout, // A handshake outlives the request that began it.
	}
}

// ParseServers reads a list of servers as New does, for programs that also address each of them alone.
func ParseServers(list string) (urls []*url.URL, _ error) {
	for s := range strings.SplitSeq(list, ",") {
		if s = strings.TrimSpace(s); !strings.Contains(s, "://") {
			s = "http://" + s
		}
		u, err := url.Parse(s)
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, fmt.Errorf("%q is not a URL like http://host:port", s)
		}
		path, raw := strings.TrimRight(u.Path, "/"), strings.TrimRight(u.RawPath, "/")
		urls = append(urls, &url.URL{Scheme: u.Scheme, Host: u.Host, Path: path, RawPath: raw})
	}
	return urls, nil
}

// Close closes the idle connections. Calls in progress end with their contexts.
func (c *Client) Close() {
	c.closed.Store(true)
	c.closeIdle()
	if known := c.routes.Load(); known != nil {
		for _, to := range known.byName {
			to.own.closeIdle()
			to.relayed.closeIdle()
		}
	}
}

func (c *Client) closeIdle() {
	for _, s := range c.servers {
		s.idle.close()
	}
	if c.pipelined != nil {
		c.pipelined.CloseIdleConnections()
	}
	if t, ok := c.transport.(interface{ CloseIdleConnections() }); ok {
		t.CloseIdleConnections()
	}
}

// Request is a call of any route of the HTTP API.
type Request struct {
	Method string // GET by default
	Path   string // escaped
	Query  url.Values
	Header http.Header
	Body   []byte

	// Idempotent allows a retry even if an earlier attempt may have taken effect. Other writes are retried only if
	// the server certainly did nothing.
	Idempotent bool
	// AutoKey gives a produce, an atomic write or an increment an idempotency key as [Client.Produce] does, unless
	// Query has one. It implies Idempotent.
	AutoKey bool
	// Shrink, if set, is called when the request is refused as too large. If it makes the request smaller and returns
	// true, that is sent with the same idempotency key. So the response may be about an earlier, larger attempt.
	Shrink func(*Request) bool
	// ReadOnly marks a POST that changes nothing, so that it is treated like a GET.
	ReadOnly bool
	// Wait is how long the server may be silent on purpose, as in a long poll.
	Wait time.Duration
	// Budget, if set, is shared with the other requests of the same task.
	Budget *Budget

	name      string        // a topic or namespace of the call, for choosing its cluster
	pageSize  *pageSize     // that is told how fast the response arrives
	batch     *encodedBatch // whose binary form Body is; each attempt chooses the form that it sends
	grownFrom int           // its producer's BatchBytes, if the batch is larger only because it should compress to that
	trial     formatTrial
	produces  bool
	ofFeed    bool // it asks for binary pages, and takes JSON too
	readsPage bool
	begun     *directConn // on which produceQuickly has sent the first attempt
	onFailure func(error) // is told of each attempt that fails

	token       string     // of the current attempt
	session     keySession // zero unless the client makes the key
	uncertainAt time.Time  // when the first attempt of a write was sent that may have taken effect
	refusedAt   time.Time  // since when every attempt has had an error that may be permanent
}

func (q *Request) writes() bool {
	return !q.ReadOnly && q.Method != "" && q.Method != http.MethodGet && q.Method != http.MethodHead
}

func (q *Request) repeatable() bool { return q.Idempotent || !q.writes() }

func (q *Request) keyed() bool { return q.AutoKey || q.Query.Has(keyParameter) }

// ofTask reports whether q belongs to a producer, reader or worker, which its failure would end.
func (q *Request) ofTask() bool { return q.onFailure != nil || q.Budget != nil || q.Wait > 0 }

// Response is a successful response.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Do sends a request, retrying as needed. A status other than 2xx is an [*Error].
func (c *Client) Do(ctx context.Context, q Request) (r Response, err error) {
	err = c.Stream(ctx, q, func(resp *http.Response) error {
		body, err := io.ReadAll(resp.Body)
		if err == nil {
			r = Response{resp.StatusCode, resp.Header, body}
		}
		return err
	})
	return r, err
}

// DoJSON is like Do, but decodes the response into result, unless that is nil.
func (c *Client) DoJSON(ctx context.Context, q Request, result any) error {
	r, err := c.Do(ctx, q)
	if err != nil || result == nil {
		return err
	}
	return decodeResponse(&q, r.Body, result)
}

func decodeResponse(q *Request, body []byte, result any) error {
	if err := json.Unmarshal(body, result); err != nil {
		if q.writes() {
			err = fmt.Errorf("%w; %w", err, ErrUncertain)
		}
		return fmt.Errorf("decode the response of %s: %w", q.Path, err)
	}
	return nil
}

type object = map[string]any

// post makes an idempotent call with a JSON body.
func (c *Client) post(ctx context.Context, q Request, body, result any) (err error) {
	q.Method, q.Idempotent = http.MethodPost, true
	if q.Body, err = json.Marshal(body); err != nil {
		return err
	}
	return c.DoJSON(ctx, q, result)
}

func (c *Client) warn(format string, args ...any) { c.options.OnWarning(fmt.Errorf(format, args...)) }

func positiveOr[T int | time.Duration](v, fallback T) T { return cmp.Or(max(0, v), fallback) }
