package client

import (
	"maps"
	"math"
	"net/http"
	"strings"

	"ayder/internal/binarypage"
	"ayder/internal/snappy"
)

// A smaller batch is about one packet anyway, and smaller messages take longer to compress than to send.
const (
	compressBytesMin        = 2 << 10
	compressMessageBytesMin = 128 + binarypage.RowBytes
	compressSampleBytes     = 16 << 10
	shrunkShareMax          = 0.75 // A smaller saving is not worth the time for decompressing.
)

// followBatch is follow in the form that suits s. Both forms have the same idempotency key, so they store one batch.
func (c *Client) followBatch(w *watchdog, q *Request, s *server) (*http.Response, error) {
	// Sizes that overflow a row must not be read back, so the server gets to refuse them.
	if uint64(len(q.Body)) > math.MaxUint32 {
		return c.follow(w, q.asBinary(nil), s)
	}
	// Tiny messages are shorter as lines, which counts for limits and quotas.
	possible := (s.takesBinary.Load() || q.grownFrom > 0) && len(q.Body) <= q.batch.lineBytes
	if c.chooseBinary(q, possible, !q.repeatable() || c.options.RetryFor == 0) {
		return c.followBinary(w, q, s)
	}
	lines := *q
	lines.Body = q.batch.lines()
	if lines.needsHalving() {
		return nil, errNeedsHalving
	}
	resp, err := c.follow(w, &lines, s)
	if err == nil {
		s.takesBinary.Store(strings.Contains(resp.Header.Get("Accept-Post"), binarypage.BatchType))
	}
	return resp, err
}

func (c *Client) followBinary(w *watchdog, q *Request, s *server) (*http.Response, error) {
	offers := &c.root.rowOffers
	rows := compressRows(q, offers.of(q))
	if q.grownFrom > 0 && len(rows) > q.grownFrom {
		rows = nil
	}
	q.trial.rowBytes = len(rows)
	binary := q.asBinary(rows)
	if binary.needsHalving() {
		return nil, errNeedsHalving
	}
	resp, err := c.follow(w, binary, s)
	if err == nil {
		offers.note(q, resp)
	}
	return resp, err
}

// asBinary has the compressed rows as its body, if there are any.
func (q *Request) asBinary(rows []byte) *Request {
	b := *q
	b.Query = maps.Clone(q.Query)
	b.Query.Set("format", "batch")
	b.Header = http.Header{"Content-Type": {binarypage.BatchType}}
	if rows != nil {
		b.Body = rows
	} else if block := q.compress(); block != nil {
		b.Body = block
		b.Header.Set("Content-Encoding", "snappy")
	}
	return &b
}

// compress returns nil unless it saves a quarter of the batch.
func (q *Request) compress() []byte {
	body, count := q.Body, q.batch.count
	small := count < 2 || len(body) < max(compressBytesMin, count*compressMessageBytesMin)
	if (small && q.grownFrom == 0) || len(body) > trustedLengthMax {
		return nil
	}
	sample := body
	if len(body) > 4*compressSampleBytes {
		sample = body[len(body)/2:][:compressSampleBytes]
	}
	block := snappy.Encode(make([]byte, 0, len(sample)/2), sample)
	if len(sample) < len(body) && shrinks(sample, block) {
		expected := len(block) * (len(body)/len(sample) + 1)
		sample, block = body, snappy.Encode(make([]byte, 0, expected), body)
	}
	if !shrinks(sample, block) {
		return nil
	}
	return block
}

func shrinks(plain, block []byte) bool {
	return float64(len(block)) <= float64(len(plain))*shrunkShareMax
}
