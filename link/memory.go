package link

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"ayder/internal/record"
)

// A page has at least one message, so it can be far larger than its link's share of the memory, and hundreds of links
// may come to such a message at once. Those pages take turns in Service.large. The links of one remote count together,
// so that a remote that hangs leaves room for the others.

// largeBytes is what a page of that size has to reserve. A huge one counts as less than half of the limit, or it alone
// could stop all others.
func (s *Service) largeBytes(size int) int {
	if size <= 2*s.pageBytesMax() {
		return 0
	}
	return min(size, s.large.Stats().Limit*2/5)
}

// read is the source's Read, with the memory for the page in q.memory. A page of this server that does not fit is made
// again once it does. began is the start of the last try.
func (r *runner) read(ctx context.Context, q Query, wait time.Duration) (pg *Page, began time.Time, err error) {
	for {
		began = time.Now()
		if pg, err = r.from.Read(ctx, q, wait); err != nil || r.Push == "" {
			return pg, began, err
		}
		need := r.service.largeBytes(len(pg.records))
		if q.memory.Reserve(need, nil) {
			return pg, began, nil
		}
		if err := q.memory.Wait(ctx, need); err != nil {
			return nil, began, err
		}
	}
}

// readAnswer reads a remote's answer. If it is a page for a runner, it first waits for the memory.
func (d *remoteEnd) readAnswer(ctx context.Context, response *http.Response) ([]byte, error) {
	const most = headBytesMax + record.FrameBytesMax
	body, size := io.LimitReader(response.Body, most), int(min(response.ContentLength, most))
	var answer bytes.Buffer
	if size < 0 { // a proxy has taken the length away, so only reading shows that the page is large
		if _, err := io.CopyN(&answer, body, int64(2*d.service.pageBytesMax())+1); err == io.EOF {
			return answer.Bytes(), nil
		} else if err != nil {
			return nil, err
		}
		size = max(d.service.MessageBytes, answer.Len())
	}
	if d.memory != nil {
		if err := d.memory.Wait(ctx, d.service.largeBytes(size)); err != nil {
			return nil, err
		}
		answer.Grow(int(max(min(response.ContentLength, int64(d.service.MessageBytes)), 0)) + bytes.MinRead)
	}
	_, err := answer.ReadFrom(body)
	return answer.Bytes(), err
}
