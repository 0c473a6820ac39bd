package client

import (
	"cmp"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

// pace is how much the feed may ask for: the messages that the program handles in paceTime, and the bytes that the line
// carries in good time.
type pace struct {
	line  *pageSize    // only the feed's goroutine uses it
	limit atomic.Int64 // of messages; the loop sets it, and the feed's goroutine reads it
	least int          // A batch may take as long however small it is, so the limit stays above its size.
	most  int

	handled int // since the limit was set
	busy    time.Duration
}

func newPace(session time.Duration, least, most int) *pace {
	p := &pace{line: newPageSize(session, pageBytesMax), least: least, most: most}
	p.setLimit(pageMessages)
	return p
}

func (p *pace) setLimit(n float64) {
	p.limit.Store(int64(min(max(n, float64(p.least)), float64(p.most))))
}

// note is told how long the program has taken for some messages. The limit grows in steps, because a quick program may
// only be between two pauses, and each of those makes stale all that it has asked for.
func (p *pace) note(messages int, took time.Duration) {
	p.handled += messages
	p.busy += took
	if limit := int(p.limit.Load()); p.busy >= paceTime || p.handled >= limit {
		p.setLimit(min(float64(p.handled)*float64(paceTime)/float64(max(p.busy, 1)), float64(limit*pageGrowth)))
		p.handled, p.busy = 0, 0
	}
}

// credit gives q the limits that it lacks, and asks for compressed pages if the line is slow.
func (p *pace) credit(q *Request, messagesMax int64) {
	q.Query.Set("limit", cmp.Or(q.Query.Get("limit"), strconv.FormatInt(min(p.limit.Load(), messagesMax), 10)))
	if !q.Query.Has("max_bytes") {
		p.line.limit(q)
	}
	if p.line.slow {
		q.Header.Set("Ayder-Compress", "snappy")
	}
}

// pageSize fits the responses of polls, reads or takes to the line. Heartbeats queue behind a page that is under way,
// and leases run while it is.
type pageSize struct {
	bytes  int
	most   int
	within time.Duration // a page is to arrive
	slow   bool          // the last large response has arrived at less than fastLineRate
	saved  int           // by compression in the current response, because bytes counts messages expanded
}

func newPageSize(sessionOrLease time.Duration, most int) *pageSize {
	return &pageSize{bytes: pageBytesFirst, most: most, within: min(sessionOrLease/pageShare, pageTimeMax)}
}

func (p *pageSize) limit(q *Request) {
	q.pageSize = p
	q.Query.Set("max_bytes", strconv.Itoa(p.bytes))
}

// measure calls read. It times only the body, because a long poll waits before the head.
func (p *pageSize) measure(resp *http.Response, read func(*http.Response) error) error {
	body, start := &countedBody{ReadCloser: resp.Body}, time.Now()
	resp.Body, p.saved = body, 0
	err := read(resp)
	least := pageBytesMin
	if isStream(resp) { // It waits for messages, so its time does not show that the line is slow.
		least = p.bytes
	} else if body.bytes >= pageBytesFirst/2 {
		p.slow = float64(body.bytes) < fastLineRate*time.Since(start).Seconds()
	}
	// A short page shows no spare speed. The next may not shrink, so the speed is that of the bytes as they were sent.
	if took := time.Since(start); body.bytes+p.saved >= p.bytes/2 || took > p.within {
		fits := float64(body.bytes) * float64(p.within) / float64(max(took, 1))
		p.bytes = max(least, int(min(fits, float64(p.bytes*pageGrowth), float64(p.most))))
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
