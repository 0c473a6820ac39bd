package remote

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// ConnsMax is how many connections one host may have. Further requests wait.
	ConnsMax = 2048

	// IdleConnsMax is how many connections to one remote stay open between requests.
	IdleConnsMax = 256

	idleTimeout    = 90 * time.Second // so that an idle link needs no handshake for its check
	connectTimeout = 10 * time.Second // for TCP, and again for TLS; both can outlast the deadline of their request
	headBytesMax   = 32 << 10         // of a response

	// A pooled connection that ends later than this after a request was not stale: the other side had begun to work.
	staleWithin = 3 * time.Second
)

// ProxyError is the status with which a proxy has refused a request.
type ProxyError int

func (e ProxyError) Error() string {
	text := fmt.Sprintf("the proxy answers HTTP %d %s", int(e), http.StatusText(int(e)))
	if e == http.StatusProxyAuthRequired {
		text += "; check the remote's proxy-basic-file"
	}
	return text
}

// UnsentError is that of a request which has got no connection.
type UnsentError struct{ error }

func (e UnsentError) Unwrap() error { return e.error }

// Transport makes requests that may be repeated. Any goroutine may use it.
type Transport struct {
	*http.Transport
	unpooled *http.Transport // makes a connection for each request
}

// newTransport connects through proxy, unless that is nil.
func newTransport(dialer net.Dialer, roots *x509.CertPool, proxy *url.URL) *Transport {
	dialer.Timeout = connectTimeout
	pooled := &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dial(ctx, &dialer, network, address)
		},
		TLSHandshakeTimeout: connectTimeout,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		MaxIdleConns:        IdleConnsMax, MaxIdleConnsPerHost: IdleConnsMax, IdleConnTimeout: idleTimeout,
		MaxConnsPerHost: ConnsMax, MaxResponseHeaderBytes: headBytesMax, DisableCompression: true,
	}
	if proxy != nil {
		pooled.Proxy = http.ProxyURL(proxy)
		pooled.OnProxyConnectResponse = func(_ context.Context, _ *url.URL, _ *http.Request, r *http.Response) error {
			if r.StatusCode != http.StatusOK {
				return ProxyError(r.StatusCode)
			}
			return nil
		}
	}
	unpooled := pooled.Clone()
	unpooled.DisableKeepAlives = true
	return &Transport{pooled, unpooled}
}

// RoundTrip repeats a request once, on a new connection, if the other side was just closing the pooled one. net/http
// could do that too, but would try a request that crashes its receiver on every idle connection.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	var reusedAt atomic.Pointer[time.Time] // net/http may call a hook from any goroutine
	var connected, answered atomic.Bool
	trace := &httptrace.ClientTrace{
		GotConn: func(c httptrace.GotConnInfo) {
			connected.Store(true)
			reusedAt.Store(nil)
			if c.Reused {
				reusedAt.Store(new(time.Now()))
			}
		},
		GotFirstResponseByte: func() { answered.Store(true) },
	}
	ctx, dials := withDialStop(request.Context())
	response, err := t.Transport.RoundTrip(request.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil && !connected.Load() {
		// After a deadline the connecting goes on, or a host whose handshake takes longer could never be reached.
		if ctx.Err() == context.Canceled {
			dials.stop()
		}
		return nil, UnsentError{err}
	}
	// Some servers say 408 as they close an idle connection.
	closed := (err != nil && !answered.Load()) || (err == nil && response.StatusCode == http.StatusRequestTimeout)
	if at := reusedAt.Load(); closed && at != nil && time.Since(*at) < staleWithin && ctx.Err() == nil {
		response, err = t.repeat(request, response, err)
	}
	if err == nil && t.Proxy != nil && response.StatusCode == http.StatusProxyAuthRequired {
		response.Body.Close()
		return nil, ProxyError(response.StatusCode)
	}
	return response, err
}

// repeat returns the first result if the request's body cannot be read again.
func (t *Transport) repeat(request *http.Request, first *http.Response, err error) (*http.Response, error) {
	again := *request
	if request.Body != nil && request.GetBody == nil {
		return first, err
	}
	if first != nil {
		first.Body.Close()
	}
	if request.Body != nil {
		if again.Body, err = request.GetBody(); err != nil {
			return nil, err
		}
	}
	return t.unpooled.RoundTrip(&again)
}

// earlyResponseConn leaves it to Read to report that the other side has closed the connection. A server may respond and
// close without reading a large body, and at the failed write net/http would drop that response.
type earlyResponseConn struct{ net.Conn }

func (c earlyResponseConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) {
		return len(b), nil
	}
	return n, err
}
