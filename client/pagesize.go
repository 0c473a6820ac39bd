package client

import (
	"io"
	"net/http"
	"strconv"
	"time"
)

// pageSize fits the responses of polls, reads or takes to the line. Heartbeats queue behind a page that is under way,
// and leases run while it is.
type pageSize struct {
	bytes  int
	most   int
	within time.Duration // a page is to arrive
}

func newPageSize(sessionOrLease time.Duration, most int) *pageSize {
	return &pageSize{pageBytesFirst, most, min(sessionOrLease/pageShare, pageTimeMax)}
}

func (p *pageSize) limit(q *Request) {
	q.pageSize = p
	q.Query.Set("max_bytes", strconv.Itoa(p.bytes))
}

// measure calls read. It times only the body, because a long poll waits before the head.
func (p *pageSize) measure(resp *http.Response, read func(*http.Response) error) error {
	body, start := &countedBody{ReadCloser: resp.Body}, time.Now()
	resp.Body = body
	err := read(resp)
	if took := time.Since(start); body.bytes >= p.bytes/2 || took > p.within { // A short page shows no spare speed.
		fits := float64(body.bytes) * float64(p.within) / float64(max(took, 1))
		p.bytes = max(pageBytesMin, int(min(fits, float64(p.bytes*pageGrowth), float64(p.most))))
	}
	return err
}

type countedBody struct {
	io.ReadCloser
	bytes int
}

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes += n
	return n, err
}
