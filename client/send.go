package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
)

// follow sends q to s, and wherever that redirects it. Redirects are not left to net/http, which drops the token when
// the host changes, as it does between nodes.
func (c *Client) follow(w *watchdog, q *Request, s *server) (resp *http.Response, err error) {
	if !strings.HasPrefix(q.Path, "/") {
		return nil, fmt.Errorf("the path %q does not begin with a slash", q.Path)
	}
	uri := q.uri()
	base := s.baseURL()
	if q.begun != nil { // It may have been sent before another call dropped the path.
		base = s.URL
	}
	for target, redirects := base.String()+uri, 0; ; redirects++ {
		if redirects == 0 && c.goesDirect(q) {
			resp, err = c.sendDirect(w.ctx, s, q, uri)
		} else {
			resp, err = c.send(w.ctx, q, target)
		}
		if err != nil {
			return nil, err
		}
		if resp.Header.Get(clusterHeader) != "" {
			c.learnFrom(s)
		}
		resp.Body = w.guard(resp.Body)
		if resp.StatusCode < 300 {
			if redirects > 0 {
				c.prefer(s, target)
			}
			if base.Path != "" { // A path that has worked is never dropped.
				s.pathChecked.Store(true)
			}
			return resp, nil
		}
		refusal := readError(resp)
		if errors.Is(refusal, Code("not_found")) && redirects == 0 && base.Path != "" {
			w.resume()
			if s.dropUnusedPath(w.ctx) {
				return c.follow(w, q, s)
			}
		}
		to, err := resp.Location()
		switch {
		case resp.StatusCode != http.StatusTemporaryRedirect || err != nil || c.options.NoRedirects:
			return nil, refusal
		case redirects == redirectsMax:
			return nil, fmt.Errorf("more than %d redirects: %w", redirectsMax, refusal)
		case to.Scheme == "http" && strings.HasPrefix(target, "https:"):
			return nil, fmt.Errorf("the server redirects from https to %s: refusing to send the token there", to)
		}
		target = to.String()
		w.resume()
	}
}

func (q *Request) uri() string {
	switch query, key := q.Query.Encode(), q.session.key; {
	case key != "" && query != "":
		return q.Path + "?" + query + "&" + keyParameter + "=" + key
	case key != "":
		return q.Path + "?" + keyParameter + "=" + key
	case query != "":
		return q.Path + "?" + query
	}
	return q.Path
}

// send makes one round trip.
func (c *Client) send(ctx context.Context, q *Request, target string) (*http.Response, error) {
	var connected atomic.Bool // The transport may say so from another goroutine.
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	req, err := http.NewRequestWithContext(ctx, q.Method, target, bytes.NewReader(q.Body))
	if err != nil {
		return nil, err
	}
	req.Header["Authorization"] = []string{"Bearer " + q.token}
	req.Header["Ayder-Compat"] = []string{"off"} // Under AYDER_COMPAT=c some refusals have the status 200.
	maps.Copy(req.Header, q.Header)
	if state := q.sessionState(); state != "" {
		req.Header[sessionHeader] = []string{state}
	}
	transport := c.transport
	if c.pipelined != nil && q.namesBatch() {
		transport = c.pipelined
	}
	resp, err := transport.RoundTrip(req)
	_, traced := c.transport.(*http.Transport) // Another kind may connect without saying so.
	sent := connected.Load() || (!traced && !isDial(err))
	if sent {
		c.reached.Store(true)
	}
	if err != nil {
		return nil, attemptError(ctx, req.URL.Host, err, sent)
	}
	return resp, nil
}

// attemptError explains why a round trip has failed.
func attemptError(ctx context.Context, host string, err error, sent bool) error {
	switch {
	case ctx.Err() != nil:
		return netError{context.Cause(ctx), sent}
	case isDial(err):
		return netError{fmt.Errorf("%w: %w", ErrUnreachable, err), sent}
	case sent || errors.As(err, new(net.Error)) || errors.Is(err, io.EOF):
		return netError{fmt.Errorf("%s: %w", host, err), sent}
	}
	return fmt.Errorf("%s: %w", host, err) // such as an untrusted certificate
}

func isDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isDown reports whether a server is not there, as opposed to a hitch in the network or in DNS.
func isDown(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" && !op.Timeout() && !op.Temporary()
}

// status asks s once, for only the status of the response.
func (c *Client) status(ctx context.Context, s *server, path string) (int, error) {
	resp, err := c.send(ctx, c.probeRequest(), s.baseURL().String()+path)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, io.LimitReader(resp.Body, errorBytesMax))
	return resp.StatusCode, err
}

// probeRequest is for the client's own questions, which never wait for a token.
func (c *Client) probeRequest() *Request { return &Request{token: c.tokens.last.Load().text} }
