package push

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ayder/internal/remote"
)

const (
	retryAfterMax = time.Hour

	// A response's body is read only so that its connection can be used again.
	drainBytesMax = 64 << 10
	drainTimeout  = 250 * time.Millisecond
)

// outcome is what became of a request.
type outcome struct {
	kind         outcomeKind
	reason       string // has no text of the receiver's, and no address
	retryAfter   time.Duration
	notJobsFault bool          // nothing was sent, or the receiver has asked for a pause
	timedOut     bool          // the receiver has got the request, and has not responded in time
	busyFor      time.Duration // for which the receiver may still work on an abandoned request
}

// backsOff reports whether another job is likely to fare no better, or is costly to try.
func (o outcome) backsOff() bool { return o.notJobsFault || o.timedOut }

type outcomeKind int

const (
	delivered   outcomeKind = iota
	failed                  // the receiver has refused the job, or has hung
	unavailable             // the receiver has not been reached, is overloaded, or has crashed
	gone                    // the receiver wants no more
	abandoned               // by this node
)

// post makes one request, until the deadline of ctx, and then cancels that. The status alone decides its outcome.
func (t target) post(ctx context.Context, cancel context.CancelFunc, h http.Header, body []byte) outcome {
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "", bytes.NewReader(body)) // constants cannot fail
	request.URL, request.Header = t.url, h
	response, err := t.transport.RoundTrip(request)
	_, unsent := errors.AsType[remote.UnsentError](err)
	switch {
	case err != nil && ctx.Err() == context.Canceled && !unsent:
		deadline, _ := ctx.Deadline()
		return outcome{kind: abandoned, busyFor: max(time.Until(deadline), 0)}
	case err != nil && ctx.Err() == context.Canceled:
		return outcome{kind: abandoned}
	case err != nil && ctx.Err() != nil && !unsent:
		return outcome{kind: failed, reason: "no response within timeout_ms", timedOut: true}
	case err != nil:
		unsent = unsent || errors.As(err, new(remote.ProxyError))
		return outcome{kind: unavailable, reason: explain(err), notJobsFault: unsent}
	}
	defer response.Body.Close()
	// After 101 the body is the connection itself, which no context ends.
	if response.ContentLength != 0 && response.StatusCode != http.StatusSwitchingProtocols {
		defer time.AfterFunc(drainTimeout, cancel).Stop()
		_, _ = io.CopyN(io.Discard, response.Body, drainBytesMax)
	}
	return outcomeOf(response.StatusCode, response.Header.Get("Retry-After"), time.Now())
}

func outcomeOf(status int, retryAfter string, now time.Time) outcome {
	if status/100 == 2 {
		return outcome{kind: delivered}
	}
	reason := "HTTP " + strconv.Itoa(status) + " " + http.StatusText(status)
	o := outcome{kind: failed, reason: strings.TrimSpace(reason)}
	switch status {
	case http.StatusGone:
		o.kind = gone
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		o.kind = unavailable
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		seconds, _ := strconv.ParseUint(retryAfter, 10, 32) // the largest number if it is too large, 0 if it is none
		wait := time.Duration(seconds) * time.Second
		if date, err := http.ParseTime(retryAfter); err == nil {
			wait = max(date.Sub(now), 0)
		}
		o.kind = unavailable
		o.notJobsFault = true
		o.retryAfter = min(wait, retryAfterMax)
	}
	return o
}

// explain puts an error into words of our own, because those of net/http quote what the other side has sent.
func explain(err error) string {
	var errno syscall.Errno
	var network net.Error
	var refusal remote.ProxyError
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "proxyconnect" {
		return "the proxy cannot be reached: " + explain(op.Err)
	}
	switch {
	case errors.As(err, &refusal):
		return refusal.Error()
	case errors.Is(err, remote.ErrNotPublic):
		return remote.ErrNotPublic.Error()
	case errors.As(err, new(*net.DNSError)):
		return "the host's name cannot be resolved"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "the certificate has expired, is for another name, or is from an unknown CA"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "the receiver does not speak TLS"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &network) && network.Timeout():
		return "connecting has timed out"
	}
	return "the connection ended without a valid response"
}
