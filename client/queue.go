package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// ErrReject, in the error of a job, makes the job a dead letter without further attempts.
var ErrReject = errors.New("the job cannot succeed")

// ErrQueueLimited is in a worker's warning that its group is paused or at a limit, and so only looks empty.
var ErrQueueLimited = errors.New("jobs may be held back")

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

	// JSON is the delivery as the server sent it, if [WorkOptions.KeepJSON] is set.
	JSON json.RawMessage `json:",omitempty"`

	// ID is the key by which to drop repeats: it is the same in every attempt, and no other message has it. Partition
	// and offset are no such key, because a restore uses them again.
	ID string `json:"-"`
}

// String is that of the record, with the attempt.
func (j Job) String() string { return fmt.Sprintf("%v attempt=%d", j.Record, j.Attempt) }

// WorkOptions are for [Client.WorkWith]. Most programs need none.
type WorkOptions struct {
	// Idle ends the work once there has been no job for this long. The default is never. If the group is then paused or
	// at a limit, [Options.OnWarning] hears [ErrQueueLimited].
	Idle time.Duration
	// PollWait is how long one request may wait for jobs. The default is 3 seconds.
	PollWait time.Duration
	// StopTimeout is how long after a stop the outcomes of jobs are still sent. By default each gets 5 seconds.
	StopTimeout time.Duration
	// KeepJSON sets [Job.JSON].
	KeepJSON bool

	// DoJSON makes the worker's requests in place of [Client.DoJSON]. It is called concurrently.
	DoJSON func(ctx context.Context, q Request, result any) error
	// OnError is told of each call that has failed for good: "take", for which job is nil, "extend", "ack", "nack",
	// "reject" or "release". Such a failure then ends neither the work nor the job's context, but after "extend" the
	// lease is no longer renewed. The next take follows at once, unless OnError waits or ends the work's context. It
	// is called concurrently. With it, [Options.OnWarning] hears nothing about single jobs.
	OnError func(call string, job *Job, err error)
}

// Work calls run for each job, which may happen more than once. It renews the lease while a job runs. If run returns
// nil the job is done; after an error the group's settings decide when it is tried again. [Options.OnWarning] hears of
// each job that fails or may run twice, and of [ErrQueueLimited]. All requests of the worker share one [Budget].
//
// A job's context ends with ctx, or with the cause [ErrStaleReceipt] if the job is cancelled or goes to another worker.
// Once ctx has ended, a job that fails goes back without using an attempt, and Work returns nil after the last one.
func (c *Client) Work(ctx context.Context, q Queue, run func(context.Context, Job) error) error {
	return c.WorkWith(ctx, q, WorkOptions{}, run)
}

// WorkWith is [Client.Work] with options.
func (c *Client) WorkWith(ctx context.Context, q Queue, o WorkOptions, run func(context.Context, Job) error) error {
	q.Lease, o.PollWait = positiveOr(q.Lease, leaseDefault), positiveOr(o.PollWait, pollWait)
	ownRequests := o.DoJSON != nil
	if !ownRequests {
		o.DoJSON = c.DoJSON
	}
	path := "/broker/queues/" + url.PathEscape(q.Topic) + "/" + url.PathEscape(q.Group) + "/"
	w := &worker{
		Queue: q, WorkOptions: o, client: c, path: path, run: run,
		pageSize: newPageSize(q.Lease, takeBytesMax),
		lastTake: make(chan struct{}), acksAlone: ownRequests, limitToldAt: map[string]time.Time{},
	}
	w.working, w.stop = context.WithCancelCause(ctx)
	defer w.stop(nil)
	if o.StopTimeout > 0 {
		var cancel context.CancelFunc
		w.reporting, cancel = outlast(w.working, o.StopTimeout)
		defer cancel()
	}
	w.dispatch()
	close(w.lastTake)
	w.jobs.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(w.working)
}

type worker struct {
	Queue
	WorkOptions
	client   *Client
	path     string
	run      func(context.Context, Job) error
	budget   Budget
	pageSize *pageSize

	limitToldAt map[string]time.Time // belongs to dispatch

	working   context.Context
	stop      context.CancelCauseFunc // ends working
	reporting context.Context         // ends StopTimeout later; nil without one
	jobs      sync.WaitGroup
	lastTake  chan struct{} // closed when it has ended, so that it cannot get the jobs that are released

	ackTakes  sync.RWMutex // read-locked by the takes that acknowledge a job, for the same reason
	acksAlone bool         // the program's DoJSON expects a request for each verdict
}

// dispatch starts jobs until the worker stops, or has been idle for too long. It takes only those that can start at
// once, so that none waits here while another worker is free.
func (w *worker) dispatch() {
	busy := make(chan struct{}, max(1, w.Concurrency))
	idleMax := positiveOr(w.Idle, math.MaxInt64)
	for idle := time.Duration(0); idle < idleMax; {
		select {
		case busy <- struct{}{}:
			<-busy
		case <-w.working.Done():
		}
		if w.working.Err() != nil {
			return
		}
		free, began := cap(busy)-len(busy), time.Now()
		taken, limit, err := w.take(free, min(idleMax-idle, w.PollWait))
		if err != nil {
			w.failed("take", nil, err)
		}
		for i := range taken {
			busy <- struct{}{}
			w.jobs.Go(func() {
				for job := &taken[i]; job != nil; {
					job = w.handle(job)
				}
				<-busy
			})
		}
		idle += time.Since(began)
		if len(taken) > 0 || free < cap(busy) {
			idle = 0
		}
		if len(taken) == 0 && limit != "" {
			w.warnOfLimit(limit, idle >= idleMax)
		}
	}
}

// warnOfLimit tells only once of a limit that the user has chosen, because a group may be throttled by it all day.
func (w *worker) warnOfLimit(limit string, ends bool) {
	state := "has reached its limit " + limit
	if limit == "paused" {
		state = "is paused"
	}
	warning := fmt.Errorf("the queue group %s of %s %s, so %w", w.Group, w.Topic, state, ErrQueueLimited)
	toldAt, told := w.limitToldAt[limit]
	chosen := limit == "paused" || limit == "max_in_flight"
	switch {
	case ends:
		w.client.warn("the worker ends as idle, but %w", warning)
	case !told || (!chosen && time.Since(toldAt) >= warnEvery):
		w.limitToldAt[limit] = time.Now()
		w.client.warn("%w", warning)
	}
}

// failed deals with a call that will not be tried again.
func (w *worker) failed(call string, job *Job, err error) {
	switch {
	case w.OnError != nil:
		w.OnError(call, job, err)
	case job == nil:
		w.stop(fmt.Errorf("take jobs: %w", err))
	case errors.Is(err, ErrStaleReceipt):
		w.warn(job, call+" was not confirmed, so it may run again", err)
	case w.working.Err() != nil:
		w.warn(job, call+" was not confirmed before the worker stopped, so it may run again", err)
	default:
		w.stop(fmt.Errorf("report the outcome of a job: %w", err))
	}
}

// warn leaves out the job's contents, which may not belong in a log.
func (w *worker) warn(job *Job, what string, err error) {
	if w.OnError == nil {
		w.client.warn("job %s/%d@%d of group %s, attempt %d: %s: %w",
			job.Topic, job.Partition, job.Offset, job.Group, job.Attempt, what, err)
	}
}

// take may be repeated: the jobs of a lost response come back when their lease ends. That uses an attempt, so it
// does not hang up as soon as the worker stops.
func (w *worker) take(most int, wait time.Duration) (_ []Job, limit string, _ error) {
	ctx, cancel := outlast(w.working, takeGrace)
	defer cancel()
	q := w.takeRequest(most, wait)
	w.pageSize.limit(&q)
	return w.sendTake(ctx, q)
}

func (w *worker) takeRequest(most int, wait time.Duration) Request {
	q := pollRequest(w.path + "take")
	q.Method = http.MethodPost
	q.Idempotent = true
	q.Wait = wait
	q.Budget = &w.budget
	q.Query.Set("wait_ms", millis(wait))
	q.Query.Set("limit", strconv.Itoa(min(most, pageMessages)))
	q.Query.Set("lease_ms", millis(w.Lease))
	return q
}

// takenPage is the response to a take.
type takenPage[M any] struct {
	Messages []M
	Limited  string
}

// sendTake also returns the limit that the group has reached, if any.
func (w *worker) sendTake(ctx context.Context, q Request) (_ []Job, limit string, _ error) {
	if w.KeepJSON {
		return w.takeWithJSON(ctx, q)
	}
	var page takenPage[envelope]
	err := w.DoJSON(ctx, q, &page)
	jobs := make([]Job, len(page.Messages))
	for i := range jobs {
		jobs[i] = w.jobOf(&page.Messages[i], nil)
	}
	return jobs, page.Limited, err
}

func (w *worker) takeWithJSON(ctx context.Context, q Request) (jobs []Job, limit string, _ error) {
	var page takenPage[json.RawMessage]
	if err := w.DoJSON(ctx, q, &page); err != nil {
		return nil, "", err
	}
	for _, text := range page.Messages {
		var e envelope
		if err := json.Unmarshal(text, &e); err != nil {
			return jobs, "", fmt.Errorf("decode a job: %w", err)
		}
		jobs = append(jobs, w.jobOf(&e, text))
	}
	return jobs, page.Limited, nil
}

func (w *worker) jobOf(e *envelope, text json.RawMessage) Job {
	if e.ID == "" { // A stopped worker releases its jobs, so they keep their attempts.
		w.stop(fmt.Errorf("%w: a job has no id", ErrOldServer))
	}
	record := Record{Topic: w.Topic, Position: e.Position, Message: e.message()}
	return Job{record, e.Attempt, w.Group, e.Receipt, text, e.ID}
}

// jobID names a delivery, as the fields of [AckOp] do.
type jobID struct{ Topic, Group, Receipt string }

// jobState tells when a stale receipt is no news.
type jobState struct {
	ran   atomic.Bool // so its verdict may have ended the lease
	acked atomic.Bool // in an atomic request, unless that was the duplicate of another job's
	done  atomic.Bool // in one that was no duplicate
}

func (s *jobState) isStaleByOwnAck(err error) bool {
	return s.acked.Load() && errors.Is(err, ErrStaleReceipt)
}

// noteAcks tells the running jobs that a successful atomic request has acknowledged.
func (c *Client) noteAcks(ops []Op, duplicate bool) {
	for _, op := range ops {
		var parsed struct{ Ack jobID }
		if bytes.HasPrefix(op, []byte(`{"ack":`)) && json.Unmarshal(op, &parsed) == nil {
			if state, ok := c.jobs.Load(parsed.Ack); ok {
				state.(*jobState).acked.Store(true)
				if !duplicate {
					state.(*jobState).done.Store(true)
				}
			}
		}
	}
}

// handle runs a job and reports how it went. It returns the next job, if the report has brought one.
func (w *worker) handle(job *Job) (next *Job) {
	running, lose := context.WithCancelCause(w.working)
	defer lose(nil)
	leased, done := context.WithCancel(context.WithoutCancel(w.working))
	var renewing sync.WaitGroup
	state, id := new(jobState), jobID{job.Topic, job.Group, job.Receipt}
	w.client.jobs.Store(id, state)
	defer w.client.jobs.Delete(id)
	renewing.Go(func() { w.renew(leased, job, state, lose) })
	defer renewing.Wait()
	defer done() // only after the verdict, which a rate limit can hold up for longer than the lease
	err := w.working.Err()
	if err == nil {
		err = w.run(running, *job)
	}
	state.ran.Store(true)
	if err == nil && state.done.Load() {
		return nil
	}

	ctx := w.reporting
	if ctx == nil {
		var cancel context.CancelFunc
		ctx, cancel = outlast(w.working, cleanupTimeout)
		defer cancel()
	}
	verdict, query := w.verdict(err)
	switch verdict {
	case "release":
		w.awaitTakes()
	case "nack", "reject":
		w.warn(job, verdict, err)
	}
	if verdict == "ack" && !state.acked.Load() {
		next, err = w.ackAndTake(ctx, job)
	} else {
		err = w.send(ctx, verdict, job, query)
	}
	if err != nil && !state.isStaleByOwnAck(err) {
		w.failed(verdict, job, err)
	}
	return next
}

// awaitTakes returns once a worker that has stopped has no take under way.
func (w *worker) awaitTakes() {
	<-w.lastTake
	w.ackTakes.Lock()
	defer w.ackTakes.Unlock()
}

// ackLinger is how long an acknowledgement waits for another write of the server, or for the next job's lease.
const ackLinger = 100 * time.Millisecond

// ackAndTake acknowledges a job with a take, which saves the server a sync.
func (w *worker) ackAndTake(ctx context.Context, job *Job) (next *Job, _ error) {
	w.ackTakes.RLock() // before the check, so that no such take begins after a release
	if w.working.Err() != nil || w.acksAlone {
		w.ackTakes.RUnlock()
		return nil, w.send(ctx, "ack", job, url.Values{})
	}
	q := w.takeRequest(1, ackLinger)
	q.Query.Set("ack", job.Receipt)
	q.Query.Set("linger_ms", millis(ackLinger))
	taken, _, err := w.sendTake(ctx, q) // if a limit lasts, dispatch meets it
	w.ackTakes.RUnlock()
	if err != nil || len(taken) == 0 {
		return nil, explainOldServer(err)
	}
	return &taken[0], nil
}

// verdict chooses the call for a job that has ended with err.
func (w *worker) verdict(err error) (call string, query url.Values) {
	switch {
	case err == nil:
		return "ack", url.Values{}
	case errors.Is(err, ErrReject):
		call = "reject"
	case w.working.Err() != nil:
		return "release", url.Values{}
	default:
		call = "nack"
	}
	return call, url.Values{"reason": {fmt.Sprintf("%.*s", reasonMax, err)}}
}

// renew extends a lease until ctx ends. It outlasts an outage, because a late verdict may still count.
func (w *worker) renew(ctx context.Context, job *Job, state *jobState, lose context.CancelCauseFunc) {
	for sleep(ctx, w.Lease/renewals) {
		switch err := w.send(ctx, "extend", job, url.Values{"lease_ms": {millis(w.Lease)}}); {
		case state.done.Load() || state.isStaleByOwnAck(err):
			return
		case err == nil || state.ran.Load():
		case w.OnError != nil:
			w.OnError("extend", job, err)
			return
		case errors.Is(err, ErrStaleReceipt):
			lose(err)
			return
		}
	}
}

// send makes a call about one job.
func (w *worker) send(ctx context.Context, call string, job *Job, query url.Values) error {
	query.Set("receipt", job.Receipt)
	q := Request{Method: http.MethodPost, Path: w.path + call, Query: query, Idempotent: true, Budget: &w.budget}
	return w.DoJSON(ctx, q, nil)
}
