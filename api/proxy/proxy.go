// Package proxy forwards a follower's requests to the leader's own HTTP port, so the leader may be of any version. It
// also carries requests to other clusters.
//
// It avoids http.Transport, which changes the case and order of header fields (they become a message's headers), and
// silently retries some requests when a connection breaks.
package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	smallBytes  = 64 << 10 // of a stream, that are buffered without a claim
	dialTimeout = 2 * time.Second
	shunFor     = 10 * time.Second // a leader that could not be reached in dialTimeout
	warnEvery   = time.Minute
	idleMax     = time.Second // short, because a node that stops waits for its clients to close
)

var (
	// ErrNotSent says that there was no connection for the request.
	ErrNotSent = errors.New("no connection to the leader")
	// ErrBusy is a reason for ErrNotSent.
	ErrBusy = errors.New("all connections are in use")
	// ErrFull says that there was no memory for the answer to a read. Nothing was changed.
	ErrFull = errors.New("too much data is in transit from the leader")
)

// Unreachable reports whether an ErrNotSent is the network's doing, as it is when the leader has died.
func Unreachable(err error) bool {
	_, is := errors.AsType[*net.OpError](err)
	return is
}

// Options are a Proxy's settings.
type Options struct {
	ConnsMax    int
	IdleTimeout time.Duration                 // after which the leader closes a connection
	TLS         func(host string) *tls.Config // for the next connection
	Logger      *slog.Logger
}

// Target is a leader's port for clients.
type Target struct {
	Addr string
	TLS  bool
}

// URL returns the scheme and the address.
func (t Target) URL() string {
	if t.TLS {
		return "https://" + t.Addr
	}
	return "http://" + t.Addr
}

// Proxy keeps connections to the leader. Any goroutine may use it.
type Proxy struct {
	options Options

	mu        sync.Mutex
	busy      int     // connections in use or being made
	idle      []*conn // the oldest first
	shunned   Target
	shunnedAt time.Time
	warnedAt  time.Time
}

// New returns a Proxy without connections.
func New(o Options) *Proxy { return &Proxy{options: o} }

// Do sends a request once and returns the response. If the response is a stream, Do calls stream once with no data,
// then with whole events, whole lines or parts of pages until it ends; stream must not retain them. It is nil if no
// stream is expected.
//
// After any error but ErrNotSent and ErrFull the leader may have executed the request. No error quotes the request,
// whose query may hold a credential.
func (p *Proxy) Do(ctx context.Context, to Target, r *Request, stream func(*Answer)) (*Answer, error) {
	c, err := p.get(ctx, to, r)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	reusable, stop := false, context.AfterFunc(ctx, c.close)
	defer func() { p.put(c, stop() && reusable) }()
	defer r.Transit.Release()

	parts := net.Buffers{r.wholeHead(), r.body}
	_, writeErr := parts.WriteTo(c.Conn) // a refusal may have come all the same
	response, err := http.ReadResponse(c.reader, &http.Request{Method: r.method})
	if err != nil {
		return nil, err
	}
	a := answerOf(response)
	if a.Stream && stream == nil {
		return nil, errors.New("the response has no Content-Length")
	} else if a.Stream {
		err = relay(ctx, response.Body, a, r, stream)
		var trailer strings.Builder
		_ = response.Trailer.Write(&trailer) // which a Builder cannot fail
		a.Trailer = trailer.String()
		reusable = err == nil && writeErr == nil && !response.Close
		return a, err
	}
	size := int(max(response.ContentLength, 0))
	if err := r.reserve(ctx, size); err != nil {
		return nil, err
	}
	a.Body = make([]byte, size)
	if r.method != http.MethodHead {
		_, err = io.ReadFull(response.Body, a.Body)
	}
	reusable = err == nil && writeErr == nil && !response.Close
	return a, err
}
