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

// directConn carries small produces and the reads of pages on the caller's goroutine. An http.Transport passes each
// request through two more goroutines, which both have to be woken.
//
// No goroutine watches an idle one, so it may turn out closed. That is why it is only for requests that are retried.
type directConn struct {
	net.Conn
	server  *server
	in      *bufio.Reader
	out     []byte
	usedAt  time.Time  // when it became idle, or when produceQuickly sent its request
	session keySession // of that request
	token   string     // likewise
}

func (c *Client) goesDirect(q *Request) bool {
	o := &c.options
	urgent := (q.produces && q.Idempotent) || q.readsPage
	return urgent && len(q.Body) <= directBytesMax && o.Transport == nil && o.RetryFor > 0
}

// sendDirect is like send.
func (c *Client) sendDirect(ctx context.Context, s *server, q *Request, uri string) (_ *http.Response, err error) {
	conn := q.begun
	if conn == nil {
		if conn, err = c.connect(ctx, s); err != nil {
			return nil, attemptError(ctx, s.Host, err, false)
		}
		c.reached.Store(true)
	}
	_ = conn.SetDeadline(time.Time{})
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	if q.begun == nil {
		conn.write(cmp.Or(q.Method, http.MethodGet), uri, q.token, q.sessionState(), q.Header, q.Body)
	}
	q.begun = nil
	resp, err := conn.response(q)
	if err != nil {
		stop()
		conn.Close()
		if ctx.Err() == nil { // Its other connections are probably dead too.
			s.idle.close()
		}
		return nil, attemptError(ctx, s.Host, err, true)
	}
	resp.Body = &directBody{Reader: resp.Body, conn: conn, stop: stop, closes: resp.Close}
	return resp, nil
}

// write sends a request. If that fails, so does reading the response.
func (conn *directConn) write(method, uri, token, sessionState string, header http.Header, body []byte) {
	b := append(append(conn.out[:0], method...), ' ')
	b = append(append(b, conn.server.baseURL().EscapedPath()...), uri...)
	b = append(append(b, " HTTP/1.1\r\nHost: "...), conn.server.Host...)
	b = append(append(b, "\r\nAuthorization: Bearer "...), token...)
	b = append(b, "\r\nAyder-Compat: off"...)
	if sessionState != "" {
		b = append(append(b, "\r\n"+sessionHeader+": "...), sessionState...)
	}
	for name, values := range header { // It is this package's own, with one valid value for each name.
		b = append(append(append(append(b, "\r\n"...), name...), ": "...), values[0]...)
	}
	if method != http.MethodGet {
		b = strconv.AppendInt(append(b, "\r\nContent-Length: "...), int64(len(body)), 10)
	}
	conn.out = append(append(b, "\r\n\r\n"...), body...)
	if _, err := conn.Write(conn.out); err != nil {
		conn.Close()
	}
}

// response reads the head of a page, and all of any other response.
func (conn *directConn) response(q *Request) (*http.Response, error) {
	resp, err := http.ReadResponse(conn.in, nil)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusOK { // The real response would be taken for that of the next request.
		return nil, fmt.Errorf("unexpected response %q", resp.Status)
	}
	if q.readsPage {
		return resp, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, errorBytesMax))
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, err
}

// directBody frees its connection when it is closed, which must happen once.
type directBody struct {
	io.Reader
	conn   *directConn
	stop   func() bool // keeps the end of the request's context from closing conn
	closes bool        // the server takes no more requests there
	ended  bool
}

func (b *directBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.ended = err == io.EOF
	return n, err
}

func (b *directBody) Close() error {
	if b.stop() && b.ended && !b.closes {
		b.conn.release()
		return nil
	}
	return b.conn.Close()
}

// connect returns an idle connection to s, or a new one.
func (c *Client) connect(ctx context.Context, s *server) (*directConn, error) {
	if conn := s.idle.take(); conn != nil {
		return conn, nil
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
	return &directConn{Conn: conn, server: s, in: bufio.NewReader(conn)}, nil
}

func (conn *directConn) release() { conn.server.idle.put(conn) }
