package cli

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	benchRateMax    = 10_000_000       // requests a second
	benchLatencyMax = time.Hour        // longer ones count as this long
	benchLateAfter  = time.Millisecond // from which the client admits that it was late
	benchCatchUp    = 3 * time.Second  // after the last request was due, for sending those that still wait
)

// openLoopLoad sends requests by the clock. Request i is due at i/rate, whatever has become of those before it, and its
// latency counts from then. So a stall shows in every request that it held up, and not just in one for each writer.
// A backlog is only a schedule that is behind, and takes no memory.
type openLoopLoad struct {
	rate    int
	total   int64
	writers int
	send    func() error
	sleep   func(time.Duration) // may return early once the run's context has ended

	began time.Time // All other times count from here.

	mu        sync.Mutex // guards the rest during the run
	counts    loadCounts
	latency   *hdrhistogram.Histogram // in microseconds
	longest   time.Duration           // exact, which the histogram is not
	lastSent  time.Duration
	lateUntil time.Duration // when the client last woke up late
	failure   error         // the first
	retry     error         // the reason for the first
}

// loadCounts say what has become of the requests. Due is the sum of the next three.
type loadCounts struct {
	Due       int64 `json:"due"`
	Answered  int64 `json:"answered"`
	Failed    int64 `json:"failed"`
	Unsent    int64 `json:"unsent"`
	Retries   int64 `json:"retries"`
	Queued    int64 `json:"queued"` // were due while every writer waited for a response
	Late      int64 `json:"late"`   // were due while the client did not run
	LateMaxUs int64 `json:"late_max_us"`
}

func (l *openLoopLoad) dueAt(i int64) time.Duration {
	return time.Duration(float64(i) * float64(time.Second) / float64(l.rate))
}

func (l *openLoopLoad) now() time.Duration { return time.Since(l.began) }

// run returns when every request that was sent has ended. If ctx ends early, later requests were never due.
func (l *openLoopLoad) run(ctx context.Context) {
	l.latency = hdrhistogram.New(1, benchLatencyMax.Microseconds(), 3)
	l.began = time.Now()
	ctx, stop := context.WithTimeout(ctx, l.dueAt(l.total)+benchCatchUp)
	defer stop()
	requests := make(chan time.Duration)
	var writers sync.WaitGroup
	for range l.writers {
		writers.Go(func() { l.write(requests) })
	}
	next := int64(0)
	for next < l.total && l.dispatch(ctx, l.dueAt(next), requests) {
		next++
	}
	ended := l.now()
	close(requests)
	writers.Wait()
	// To leave these out would hide the longest waits of all.
	for ; next < l.total && l.dueAt(next) <= ended; next++ {
		l.counts.Unsent++
		l.record(ended - l.dueAt(next))
	}
	l.counts.Due = next
}

// dispatch waits until a request is due and a writer is free, and reports whether that came before the end of ctx.
func (l *openLoopLoad) dispatch(ctx context.Context, due time.Duration, requests chan<- time.Duration) bool {
	// An interrupt ends the sleep a moment before it reaches ctx.
	for wait := due - l.now(); wait > 0 && ctx.Err() == nil; wait = due - l.now() {
		l.sleep(wait)
	}
	if ctx.Err() != nil {
		return false
	}
	select {
	case requests <- due:
		return true
	case <-ctx.Done():
		return false
	}
}

func (l *openLoopLoad) write(requests <-chan time.Duration) {
	var freeSince time.Duration
	for due := range requests {
		l.sending(due, freeSince, l.now())
		err := l.send()
		freeSince = l.now()
		l.sent(freeSince-due, err)
	}
}

// sending notes whose fault it is if a request leaves late. The writer that has been free the longest gets it, so if
// that one was busy when it was due, all were.
func (l *openLoopLoad) sending(due, freeSince, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastSent = max(l.lastSent, now)
	if freeSince <= due && now-due > benchLateAfter {
		l.lateUntil = max(l.lateUntil, now)
		l.counts.LateMaxUs = max(l.counts.LateMaxUs, (now - due).Microseconds())
	}
	switch {
	case l.lateUntil-due > benchLateAfter:
		l.counts.Late++
	case freeSince > due:
		l.counts.Queued++
	}
}

// sent keeps failures out of the latencies, because a server that refuses at once would look fast.
func (l *openLoopLoad) sent(took time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.counts.Failed++
		l.failure = cmp.Or(l.failure, err)
		return
	}
	l.counts.Answered++
	l.record(took)
}

func (l *openLoopLoad) retrying(why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts.Retries++
	l.retry = cmp.Or(l.retry, why)
}

func (l *openLoopLoad) record(took time.Duration) {
	l.longest = max(l.longest, took)
	if err := l.latency.RecordValue(min(max(took, 0), benchLatencyMax).Microseconds()); err != nil {
		panic("bug: a clamped latency is out of the histogram's range: " + err.Error())
	}
}

// reached is the rate of the requests that succeeded. It ends with the last send, so that a distant server does not
// seem to fall behind.
func (l *openLoopLoad) reached() float64 {
	span := max(l.dueAt(l.counts.Due), l.lastSent, 1)
	return float64(l.counts.Answered) / span.Seconds()
}
