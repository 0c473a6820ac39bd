package client

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// feed gets a loop's pages in the background, from streams or polls, and is at most one response ahead of the loop.
// Its methods are for the loop, except for run and what that calls.
type feed struct {
	client *Client
	pace   *pace
	wake   signal // the loop's
	room   signal // a page was taken

	stop    func() // nil unless it has begun
	token   string // of the last page that was taken, if that is in a series and nothing was dropped since
	takenAt time.Time
	old     atomic.Bool // that page is staleAfter old; aging sets it, so that no record has to read the clock
	aging   *time.Timer

	// Only run uses these.
	streamTime time.Duration
	pollsUntil time.Time // because a proxy has held a stream back

	mu    sync.Mutex
	pages []*page
	ended bool
	err   error // comes after the pages
}

// following returns the request for what follows a page, or false if the loop has to handle that page first. It is
// called in the background.
type following func(*page) (Request, bool)

func newFeed(c *Client, p *pace, wake signal) *feed {
	f := &feed{client: c, pace: p, wake: wake, room: newSignal(), streamTime: streamTimeFirst}
	f.aging = time.AfterFunc(staleAfter, func() { f.old.Store(true) })
	return f
}

// idle reports whether the feed has to begin. So it is if an outage has ended it while the program worked, because the
// server may be back.
func (f *feed) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stop == nil || (f.ended && len(f.pages) == 0 && (f.err == nil || isOutage(f.err)))
}

func (f *feed) begin(ctx context.Context, first Request, next following) {
	f.end()
	f.stop = inBackground(ctx, func(ctx context.Context) {
		err := f.run(ctx, first, next)
		f.change(func() { f.ended, f.err = true, err })
	})
}

// ready reports whether there is a page, or the feed has ended.
func (f *feed) ready() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.pages) > 0 || f.ended
}

func (f *feed) waiting() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.pages)
}

// take returns the next page, or else the feed's error. It may have neither.
func (f *feed) take() (*page, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pages) == 0 {
		return nil, f.err
	}
	p := f.pages[0]
	f.pages[0], f.pages = nil, f.pages[1:]
	p.continues, f.token = f.token != "", p.Token
	f.takenAt = time.Now()
	fresh := staleAfter - f.takenAt.Sub(p.arrivedAt)
	f.aging.Reset(fresh)
	f.old.Store(fresh <= 0)
	f.room.send()
	return p, nil
}

// handled is told how many messages the program has had since the last page was taken.
func (f *feed) handled(messages int) { f.pace.note(messages, time.Since(f.takenAt)) }

// stale reports whether p, the last page that was taken, is old, and more than one further page or a rest of p is left.
func (f *feed) stale(p *page) bool { return f.old.Load() && (p.left() > 0 || f.waiting() > 1) }

// drop gives up the series and all that is under way.
func (f *feed) drop() {
	f.end()
	f.token = ""
}

func (f *feed) end() {
	if f.stop != nil {
		f.stop()
	}
	f.stop, f.pages = nil, nil
	f.ended, f.err = false, nil
}

func (f *feed) change(apply func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	apply()
	f.wake.send()
}

// run makes one request after another. High limits and streams are for binary pages, so it first sees one get through.
func (f *feed) run(ctx context.Context, q Request, next following) error {
	for binary, more := false, true; more; {
		if binary {
			f.pace.credit(&q, binaryPageMessages)
		} else {
			f.pace.credit(&q, pageMessages)
		}
		q.Query.Del("stream_ms")
		if binary && q.Wait > 0 && !time.Now().Before(f.pollsUntil) {
			q.Query.Set("stream_ms", millis(f.streamTime))
		}
		last, count, err := f.fetch(ctx, q)
		if err != nil {
			return err
		}
		if !f.room.await(ctx, time.Time{}, func() bool { return f.waiting() < count }) {
			return ctx.Err()
		}
		binary = last.isBinary
		q, more = next(last)
	}
	return nil
}

// fetch passes on the pages of one response as they arrive. A response that breaks after a page just ends there.
func (f *feed) fetch(ctx context.Context, q Request) (last *page, count int, err error) {
	var arrivals arrivals
	err = f.client.Stream(ctx, q, func(resp *http.Response) error {
		for p, err := range pagesIn(resp) {
			switch {
			case err == nil:
				arrivals.note(p)
				f.pace.line.saved += p.saved
				last, count = p, count+1
				f.change(func() { f.pages = append(f.pages, p) })
			case count > 0: // Another attempt would repeat pages.
			case !isOutage(err):
				return undecodable{fmt.Errorf("decode the response of %s: %w", q.Path, err)}
			default:
				return err
			}
		}
		return nil
	})
	switch {
	case arrivals.late && f.streamTime == streamTimeFirst:
		f.pollsUntil = time.Now().Add(bufferedFor)
	case arrivals.late: // It may have been a hitch.
		f.streamTime = streamTimeFirst
	case last != nil && last.sent >= f.streamTime/2:
		f.streamTime = min(f.streamTime*pageGrowth, pollWait)
	}
	return last, count, err
}

// arrivals finds out whether a proxy has held pages of a response back. A page was late if a later one has taken much
// less time to arrive.
type arrivals struct {
	began time.Time // when the first page was sent, by the page that has taken longest
	late  bool
}

func (a *arrivals) note(p *page) {
	if began := p.arrivedAt.Add(-p.sent); began.After(a.began) {
		a.began = began
	} else if a.began.Sub(began) > streamTimeFirst/2 {
		a.late = true
	}
}

// isOutage reports whether a request has ended with err only because its time for retries was over.
func isOutage(err error) bool {
	temporary, _ := classify(err)
	return temporary || failedOnTheWay(err)
}
