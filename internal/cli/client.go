package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ayder/internal/textfile"
)

// call is one request.
type call struct {
	method string
	path   string // escaped
	query  url.Values
	body   []byte
	header map[string]string
	repeat bool          // a second time would change nothing
	asks   bool          // a POST that changes nothing the first time either
	wait   time.Duration // how long the server may be silent on purpose
}

func (q *call) writes() bool { return q.method != http.MethodGet && !q.asks }

// answerError is an answer that is not a success.
type answerError struct {
	Status  int
	Code    string `json:"error"`
	Message string `json:"message"`
	Reason  string `json:"reason"` // why a server is not ready
}

func (e *answerError) Error() string {
	if e.Reason != "" {
		return "not ready: " + e.Reason
	}
	if e.Code == "" {
		return fmt.Sprintf("HTTP %d: %s", e.Status, e.Message)
	}
	return fmt.Sprintf("%s (%d %s)", e.Message, e.Status, e.Code)
}

// refusal is the answer that err stands for, or an empty one.
func refusal(err error) answerError {
	if e, ok := errors.AsType[*answerError](err); ok {
		return *e
	}
	return answerError{}
}

// client sends requests to one of several servers, starting with the one that responded last.
type client struct {
	servers     []*url.URL
	current     atomic.Int32            // which of them is asked; calls run concurrently
	alive       atomic.Pointer[url.URL] // the one that has answered last, unless it was silent since
	idleTimeout time.Duration           // with a silent server
	lag         atomic.Int64            // how long the last good answer took to begin, as a time.Duration
	token       string
	minBatch    uint64        // that reads must see; 0: none
	retry       time.Duration // how long to go on trying
	failFast    atomic.Bool   // reads give up if every server is down; cleared by the first connection
	http        *http.Client
	notice      func(format string, args ...any) // told of repetitions
	noticing    sync.Mutex                       // one at a time
	looked      atomic.Pointer[time.Time]        // when preferLeader last did
}

// newClient returns a client for comma-separated server URLs; caFile may be empty.
func newClient(servers, token, caFile string, retry time.Duration, notice func(string, ...any)) (*client, error) {
	c := &client{token: token, retry: retry, idleTimeout: answerTimeout, notice: notice}
	for s := range strings.SplitSeq(servers, ",") {
		if !strings.Contains(s, "://") {
			s = "http://" + s
		}
		u, err := url.Parse(strings.TrimSuffix(s, "/"))
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, usagef("--server %q is not a URL like http://host:port", s)
		}
		c.servers = append(c.servers, u)
	}
	transport := &http.Transport{
		MaxIdleConnsPerHost: keyWorkers, DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext,
	}
	if caFile != "" {
		pem, err := os.ReadFile(caFile)
		if err == nil {
			pem, err = toUTF8(caFile, pem)
		}
		if err != nil {
			return nil, usagef("--ca: %v", err)
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(textfile.TrimBOM(pem)) {
			return nil, usagef("--ca %s holds no certificate in PEM format", caFile)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	}
	c.http = &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	}}
	return c, nil
}

// of is a client of one server, which asks once.
func (c *client) of(server *url.URL) *client {
	return &client{
		servers: []*url.URL{server}, token: c.token, idleTimeout: c.idleTimeout, http: c.http, notice: c.notice,
	}
}

// follow sends a call once, following redirects.
//
// Redirects are not left to net/http, which drops the token when the host changes, as it does between nodes. A redirect
// from https to http is not followed, because that would expose the token.
func (c *client) follow(ctx context.Context, q call, server string, timeout time.Duration) (*http.Response, error) {
	at := server + q.path
	if len(q.query) > 0 {
		at += "?" + q.query.Encode()
	}
	for range redirectsMax {
		resp, err := c.send(ctx, q, at, timeout)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode < 300 {
			return resp, nil
		}
		location, err := resp.Location()
		if resp.StatusCode != http.StatusTemporaryRedirect || err != nil {
			return nil, answerOf(resp)
		}
		resp.Body.Close()
		if location.Scheme == "http" && strings.HasPrefix(at, "https:") {
			return nil, fmt.Errorf("the server redirects from https to %s: refusing to send the token there", location)
		}
		at = location.String()
	}
	return nil, fmt.Errorf("more than %d redirects", redirectsMax)
}

func (c *client) send(ctx context.Context, q call, at string, timeout time.Duration) (*http.Response, error) {
	var connected atomic.Bool // the transport may say so from another goroutine
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	req, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, trace), q.method, at, bytes.NewReader(q.body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Ayder-Compat", "off") // under AYDER_COMPAT=c some refusals have the status 200
	if c.minBatch > 0 {
		req.Header.Set("Ayder-Min-Batch-Id", strconv.FormatUint(c.minBatch, 10))
	}
	for name, value := range q.header {
		req.Header[name] = []string{value} // as it is spelt: a message header keeps its name
	}
	resp, err := c.roundTrip(req, timeout)
	if connected.Load() {
		c.failFast.Store(false)
	}
	switch {
	case err != nil && connected.Load():
		return nil, unanswered{err}
	case isDown(err):
		return nil, retryable{error: fmt.Errorf(
			"%w; is the server running? Set its address with --server or AYDER_SERVER",
			errors.Unwrap(err))}
	case errors.As(err, new(*net.OpError)) || errors.Is(err, errSilent):
		return nil, retryable{error: err}
	}
	return resp, err
}

// isDown tells that nothing listens at an address, or that there is no such host.
func isDown(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound || errors.Is(err, syscall.ECONNREFUSED) ||
		errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// answerOf makes an error of an answer that is not a success.
func answerOf(resp *http.Response) error {
	body, err := readAnswer(resp)
	if err != nil {
		return err
	}
	e := &answerError{Status: resp.StatusCode}
	if json.Unmarshal(body, e) != nil || e.Code == "" {
		e.Message = string(body[:min(len(body), errorBytesMax)])
	}
	after, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
	switch {
	case e.Code == "leadership_lost" || e.Code == "commit_timeout": // it may have happened
		return e
	case e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable:
		return retryable{e, time.Duration(after) * time.Second}
	}
	return e
}
