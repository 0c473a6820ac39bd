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
func (c *Client) follow(w *watchdog, q *Request, s *server) (*http.Response, error) {
	if !strings.HasPrefix(q.Path, "/") {
		return nil, fmt.Errorf("the path %q does not begin with a slash", q.Path)
	}
	target := s.url + q.Path
	if len(q.Query) > 0 {
		target += "?" + q.Query.Encode()
	}
	for redirects := 0; ; redirects++ {
		resp, err := c.send(w.ctx, q, target)
		if err != nil {
			return nil, err
		}
		if resp.Body = w.guard(resp.Body); resp.StatusCode < 300 {
			if redirects > 0 {
				c.prefer(s, target)
			}
			return resp, nil
		}
		refusal := readError(resp)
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

// send makes one round trip.
func (c *Client) send(ctx context.Context, q *Request, target string) (*http.Response, error) {
	var connected atomic.Bool // The transport may say so from another goroutine.
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	req, err := http.NewRequestWithContext(ctx, q.Method, target, bytes.NewReader(q.Body))
	if err != nil {
		return nil, err
	}
	req.Header["Authorization"] = []string{"Bearer " + c.options.Token}
	req.Header["Ayder-Compat"] = []string{"off"} // Under AYDER_COMPAT=c some refusals have the status 200.
	maps.Copy(req.Header, q.Header)
	resp, err := c.transport.RoundTrip(req)
	if err == nil {
		c.reached.Store(true)
		return resp, nil
	}
	_, traced := c.transport.(*http.Transport) // Another kind may connect without saying so.
	sent := connected.Load() || !traced
	op, network := errors.AsType[*net.OpError](err)
	switch {
	case ctx.Err() != nil:
		return nil, netError{context.Cause(ctx), sent}
	case network && op.Op == "dial":
		return nil, netError{fmt.Errorf("%w: %w", ErrUnreachable, err), connected.Load()}
	case network || sent || errors.Is(err, io.EOF):
		return nil, netError{fmt.Errorf("%s: %w", req.URL.Host, err), sent}
	}
	return nil, fmt.Errorf("%s: %w", req.URL.Host, err) // such as an untrusted certificate
}

// status asks s once, for only the status of the response.
func (c *Client) status(ctx context.Context, s *server, path string) (int, error) {
	resp, err := c.send(ctx, &Request{}, s.url+path)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, io.LimitReader(resp.Body, errorBytesMax))
	return resp.StatusCode, err
}
