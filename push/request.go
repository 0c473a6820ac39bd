package push

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"ayder/broker"
	"ayder/internal/record"
	"ayder/internal/remote"
)

const (
	jsonType      = "application/json"
	fieldBytesMax = 4096 // of a key or a header that is passed on; receivers refuse much longer ones
	retryAfterMax = time.Hour

	// A response's body is read only so that its connection can be used again.
	drainBytesMax = 64 << 10
	drainTimeout  = 250 * time.Millisecond
)

// outcome is what became of a request.
type outcome struct {
	kind       outcomeKind
	reason     string // has no text of the receiver's, and no address
	retryAfter time.Duration
}

type outcomeKind int

const (
	delivered   outcomeKind = iota
	failed                  // perhaps because of the job
	unavailable             // the receiver takes no job at all
	gone                    // the receiver wants no more
	abandoned               // by this node
)

// header describes and signs a job.
func (s *sender) header(d *broker.Delivery, secrets []key) http.Header {
	m, contentType := d.Message, s.ContentType
	if contentType == "" {
		contentType = "application/octet-stream"
		if json.Valid(m.Value) {
			contentType = jsonType
		}
	}
	id, now := messageID(s.runner.Definition.Name, d), strconv.FormatInt(s.options.Clock.Now().Unix(), 10)
	h := http.Header{
		"Content-Type": {contentType}, "User-Agent": {"Ayder"},
		"webhook-id": {id}, "webhook-timestamp": {now}, "webhook-signature": {signature(secrets, id, now, m.Value)},
		"Ayder-Topic":     {s.runner.Definition.Topic},
		"Ayder-Partition": {strconv.FormatUint(uint64(d.Partition), 10)},
		"Ayder-Offset":    {strconv.FormatUint(d.Offset, 10)},
		"Ayder-Attempt":   {strconv.FormatUint(uint64(d.Attempt), 10)},
	}
	if key := url.PathEscape(string(m.Key)); m.HasKey && len(key) <= fieldBytesMax {
		h.Set("Ayder-Key", key)
	}
	for name, value, rest, ok := record.NextHeader(m.Headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		valid := !bytes.ContainsFunc(name, endsToken) && !bytes.ContainsFunc(value, isControl)
		if valid && len(name)+len(value) <= fieldBytesMax {
			h.Add("X-Ayder-H-"+string(name), string(value))
		}
	}
	return h
}

func isControl(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }

func endsToken(r rune) bool {
	return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r)
}

// post makes one request. The status alone decides its outcome.
func (t target) post(ctx context.Context, h http.Header, body []byte, timeout time.Duration) outcome {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var connected atomic.Bool // net/http may call a hook from any goroutine
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "", bytes.NewReader(body)) // constants cannot fail
	request.URL, request.Header = t.url, h
	response, err := t.transport.RoundTrip(request)
	switch {
	case err != nil && ctx.Err() == context.Canceled:
		return outcome{kind: abandoned}
	case err != nil && ctx.Err() != nil && connected.Load():
		return outcome{kind: failed, reason: "no response within timeout_ms"}
	case err != nil:
		return outcome{kind: unavailable, reason: explain(err)}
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
		o.kind, o.retryAfter = unavailable, min(wait, retryAfterMax)
	}
	return o
}

// explain puts an error into words of our own, because those of net/http quote what the other side has sent.
func explain(err error) string {
	var errno syscall.Errno
	var network net.Error
	switch {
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
