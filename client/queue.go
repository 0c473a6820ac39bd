package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"
)

// ErrReject, in the error of a job, makes the job a dead letter without further attempts.
var ErrReject = errors.New("the job cannot succeed")

// Queue describes a worker of a queue group.
type Queue struct {
	Topic, Group string
	// Concurrency is how many jobs run at once. The default is 1.
	Concurrency int
	// Lease is how long a worker that has died keeps its jobs. The default is 30 seconds, whatever the group's is.
	Lease time.Duration
}

// Job is one delivery of a message to a worker.
type Job struct {
	Record
	Attempt        int    // from 1
	Group, Receipt string // for [AckOp]
}

// Work calls run for each job, which may happen more than once. It renews the lease while a job runs. If run returns
// nil the job is done; after an error the group's settings decide when it is tried again.
//
// A job's context ends with ctx, or with the cause [ErrStaleReceipt] if the job is cancelled or goes to another worker.
// Once ctx has ended, a job that fails goes back without using an attempt, and Work returns nil after the last one.
func (c *Client) Work(ctx context.Context, q Queue, run func(context.Context, Job) error) error {
	q.Lease = positiveOr(q.Lease, leaseDefault)
	path := "/broker/queues/" + url.PathEscape(q.Topic) + "/" + url.PathEscape(q.Group) + "/"
	w := worker{Queue: q, client: c, path: path, run: run, lastTake: make(chan struct{})}
	working, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var jobs sync.WaitGroup
	busy := make(chan struct{}, max(1, q.Concurrency))
	for working.Err() == nil {
		select { // Only jobs that can start are taken, so that none waits here while another worker is free.
		case busy <- struct{}{}:
			<-busy
		case <-working.Done():
			continue
		}
		taken, err := w.take(working, cap(busy)-len(busy))
		if err != nil {
			stop(fmt.Errorf("take jobs: %w", err))
		}
		for i := range taken {
			busy <- struct{}{}
			jobs.Go(func() {
				if err := w.handle(working, &taken[i]); err != nil && !errors.Is(err, ErrStaleReceipt) {
					stop(fmt.Errorf("settle a job: %w", err))
				}
				<-busy
			})
		}
	}
	close(w.lastTake)
	jobs.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(working)
}

type worker struct {
	Queue
	client *Client
	path   string
	run    func(context.Context, Job) error

	lastTake chan struct{} // closed when it has ended, so that it cannot get the jobs that are released
}

// take may be repeated: the jobs of a lost response come back when their lease ends. That uses an attempt, so it
// does not hang up as soon as ctx ends.
func (w *worker) take(ctx context.Context, limit int) ([]envelope, error) {
	ctx, cancel := outlast(ctx, takeGrace)
	defer cancel()
	q := pollRequest(w.path + "take")
	q.Method, q.Idempotent = http.MethodPost, true
	q.Query.Set("limit", strconv.Itoa(min(limit, pageMessages)))
	q.Query.Set("lease_ms", millis(w.Lease))
	var page struct{ Messages []envelope }
	err := w.client.DoJSON(ctx, q, &page)
	return page.Messages, err
}

// handle runs a job and reports how it went.
func (w *worker) handle(ctx context.Context, e *envelope) error {
	running, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	leased, done := context.WithCancel(context.WithoutCancel(ctx))
	go w.renew(leased, e.Receipt, lose)
	err := ctx.Err()
	if err == nil {
		err = w.run(running, Job{e.record(w.Topic), e.Attempt, w.Group, e.Receipt})
	}
	done()

	settling, cancel := outlast(ctx, cleanupTimeout)
	defer cancel()
	verdict := "nack"
	switch {
	case err == nil:
		return w.settle(settling, "ack", e.Receipt, url.Values{})
	case errors.Is(err, ErrReject):
		verdict = "reject"
	case ctx.Err() != nil:
		<-w.lastTake
		return w.settle(settling, "release", e.Receipt, url.Values{})
	}
	return w.settle(settling, verdict, e.Receipt, url.Values{"reason": {fmt.Sprintf("%.*s", reasonMax, err)}})
}

// renew extends a lease until ctx ends. It outlasts an outage, because a late verdict may still count.
func (w *worker) renew(ctx context.Context, receipt string, lose context.CancelCauseFunc) {
	for sleep(ctx, w.Lease/renewals) {
		err := w.settle(ctx, "extend", receipt, url.Values{"lease_ms": {millis(w.Lease)}})
		if errors.Is(err, ErrStaleReceipt) {
			lose(err)
			return
		}
	}
}

func (w *worker) settle(ctx context.Context, call, receipt string, query url.Values) error {
	query.Set("receipt", receipt)
	_, err := w.client.Do(ctx, Request{Method: http.MethodPost, Path: w.path + call, Query: query, Idempotent: true})
	return err
}
