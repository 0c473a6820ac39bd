package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

// directConn carries small produces on the caller's goroutine. An http.Transport passes each request through two more
// goroutines, and waking those can take as long as the server needs to sync the message.
//
// Nobody watches an idle directConn, so it may turn out closed. That is why it is only for requests that are retried.
type directConn struct {
	net.Conn
	in     *bufio.Reader
	out    []byte
	usedAt time.Time
}

func (c *Client) goesDirect(q *Request) bool {
	o := &c.options
	return q.produces && q.Idempotent && len(q.Body) <= directBytesMax && o.Transport == nil && o.RetryFor > 0
}

// sendDirect is like send.
func (c *Client) sendDirect(ctx context.Context, s *server, uri string, body []byte) (*http.Response, error) {
	conn, err := c.connect(ctx, s)
	if err != nil {
		return nil, attemptError(ctx, s.Host, err, false)
	}
	b := append(append(conn.out[:0], "POST "...), uri...)
	b = append(append(b, " HTTP/1.1\r\nHost: "...), s.Host...)
	b = append(append(b, "\r\nAuthorization: Bearer "...), c.options.Token...)
	b = strconv.AppendInt(append(b, "\r\nAyder-Compat: off\r\nContent-Length: "...), int64(len(body)), 10)
	conn.out = append(append(b, "\r\n\r\n"...), body...)

	stop := context.AfterFunc(ctx, func() { conn.Close() })
	resp, err := conn.roundTrip()
	if open := stop(); !open || err != nil || resp.Close || !s.keep(conn) {
		conn.Close()
	}
	if err != nil {
		s.closeIdle()
		return nil, attemptError(ctx, s.Host, err, true)
	}
	return resp, nil
}

func (conn *directConn) roundTrip() (*http.Response, error) {
	if _, err := conn.Write(conn.out); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(conn.in, nil)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusOK { // The real response would be taken for that of the next request.
		return nil, fmt.Errorf("unexpected response %q", resp.Status)
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, errorBytesMax))
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, err
}

// connect returns an idle connection to s, or a new one.
func (c *Client) connect(ctx context.Context, s *server) (*directConn, error) {
	for conn := s.takeIdle(); conn != nil; conn = s.takeIdle() {
		if time.Since(conn.usedAt) < idleConnTime {
			return conn, nil
		}
		conn.Close()
	}
	dialer := &net.Dialer{Timeout: timeoutDefault}
	dial, port := dialer.DialContext, "80"
	if s.Scheme == "https" {
		config := cmp.Or(c.options.TLS.Clone(), &tls.Config{})
		config.NextProtos = nil
		dial, port = (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext, "443"
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(s.Hostname(), cmp.Or(s.Port(), port)))
	if err != nil {
		return nil, err
	}
	return &directConn{Conn: conn, in: bufio.NewReader(conn)}, nil
}

func (s *server) keep(conn *directConn) bool {
	conn.usedAt = time.Now()
	select {
	case s.idle <- conn:
		return true
	default:
		return false
	}
}

func (s *server) takeIdle() *directConn {
	select {
	case conn := <-s.idle:
		return conn
	default:
		return nil
	}
}

func (s *server) closeIdle() {
	for conn := s.takeIdle(); conn != nil; conn = s.takeIdle() {
		conn.Close()
	}
}
