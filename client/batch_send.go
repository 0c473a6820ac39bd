package client

import (
	"errors"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ayder/internal/binarypage"
	"ayder/internal/snappy"
)

// A smaller batch is about one packet anyway, and smaller messages take longer to compress than to send.
const (
	compressBytesMin        = 2 << 10
	compressMessageBytesMin = 128 + binarypage.RowBytes
	compressSampleBytes     = 16 << 10
)

// binaryOffer is whether a server takes binary batches. It gets lines until it has said so, because an older one would
// refuse a binary batch only after the upload. Concurrent requests may overwrite each other's findings.
type binaryOffer struct {
	made      atomic.Bool
	refusedAt atomic.Pointer[time.Time] // An older follower passes on its leader's offers, and refuses the batches.
}

func (o *binaryOffer) stands() bool {
	at := o.refusedAt.Load()
	return o.made.Load() && (at == nil || time.Since(*at) >= upgradeEvery)
}

// followBatch is follow in the form that suits s. Both forms have the same idempotency key, so they store one batch.
func (c *Client) followBatch(w *watchdog, q *Request, s *server) (*http.Response, error) {
	if q.batch == nil {
		return c.follow(w, q, s)
	}
	var refusal *Error
	// Tiny messages are shorter as lines, which counts for limits and quotas. Sizes that overflow a row must not be
	// read back, so the server gets to refuse them.
	if (s.binary.stands() && len(q.Body) <= q.batch.lineBytes) || uint64(len(q.Body)) > math.MaxUint32 {
		resp, err := c.follow(w, q.asBinary(), s)
		if refusal = q.formRefusal(err); refusal == nil {
			if _, uncertain := classify(err); uncertain && w.ctx.Err() == nil {
				s.binary.made.Store(false) // An older server may hang up on a large body that it refuses.
			}
			return resp, err
		}
		w.resume()
	}
	lines := *q
	lines.Body = q.batch.lines()
	resp, err := c.follow(w, &lines, s)
	if err == nil {
		s.binary.made.Store(strings.Contains(resp.Header.Get("Accept-Post"), binarypage.BatchType))
	}
	if again := q.formRefusal(err); refusal != nil && (again == nil || again.Code != refusal.Code) {
		s.binary.refusedAt.Store(new(time.Now()))
	}
	return resp, err
}

// firewallStatuses are those with which gateways refuse a body for its content.
var firewallStatuses = []int{
	http.StatusBadRequest, http.StatusForbidden, http.StatusNotAcceptable, http.StatusUnprocessableEntity,
}

// formRefusal returns err if it may be how an older server or a gateway refuses a binary batch.
func (q *Request) formRefusal(err error) *Error {
	e, ok := errors.AsType[*Error](err)
	if !ok || uint64(len(q.Body)) > math.MaxUint32 {
		return nil
	}
	_, partlyStored := classify(e)
	tooOld := e.Status == http.StatusUnsupportedMediaType || hasCode(e, errUnknownParameter, "bad_parameter")
	blocked := isGatewayError(e) && slices.Contains(firewallStatuses, e.Status)
	altered := hasCode(e, "bad_ndjson", "bad_gzip") // A gateway may treat bodies as text, or drop Content-Encoding.
	if !partlyStored && (tooOld || blocked || altered) {
		return e
	}
	return nil
}

func (q *Request) asBinary() *Request {
	b := *q
	b.Query = maps.Clone(q.Query)
	b.Query.Set("format", "batch")
	b.Header = http.Header{"Content-Type": {binarypage.BatchType}}
	if block := compress(q.Body, q.batch.count); block != nil {
		b.Body = block
		b.Header.Set("Content-Encoding", "snappy")
	}
	return &b
}

// compress returns nil unless it saves a quarter of a batch of count messages.
func compress(body []byte, count int) []byte {
	if count < 2 || len(body) < max(compressBytesMin, count*compressMessageBytesMin) || len(body) > trustedLengthMax {
		return nil
	}
	sample := body
	if len(body) > 4*compressSampleBytes {
		sample = body[len(body)/2:][:compressSampleBytes]
	}
	block := snappy.Encode(make([]byte, 0, len(sample)/2), sample)
	if len(sample) < len(body) && len(block) <= len(sample)*3/4 {
		expected := len(block) * (len(body)/len(sample) + 1)
		sample, block = body, snappy.Encode(make([]byte, 0, expected), body)
	}
	if len(block) > len(sample)*3/4 {
		return nil
	}
	return block
}
