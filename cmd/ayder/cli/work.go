package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/pflag"
)

const (
	workArgs       = queueArgs + " -- COMMAND…"
	concurrencyMax = 1000                   // what one take can return
	leaseDefault   = 30 * time.Second       // while there is no group to ask
	renewals       = 3                      // within one lease, so that a renewal has time to outlast a failover
	takeWait       = 20 * time.Second       // a long poll
	takeLinger     = 250 * time.Millisecond // for which a stop waits for jobs that are already on their way
	graceDefault   = 20 * time.Second       // with the next two, less than Kubernetes gives a pod
	killAfter      = 5 * time.Second        // from SIGTERM to SIGKILL
	verdictLinger  = 3 * time.Second        // for which a stop then tries to give the jobs back
	forEver        = 100 * 365 * 24 * time.Hour
)

var workCommands = []command{{
	name: "queue work", args: workArgs, count: [2]int{3, -1}, build: queueWork,
	help: "Run a command for each job, with the job as its input; exit status 0 acknowledges it",
}}

// worker takes the jobs of a queue group, and keeps each leased until its command has ended.
type worker struct {
	*session
	jobCommand
	path               string
	lease, grace, idle time.Duration
	busy               chan struct{} // has an element for each job that runs

	// A stop ends these in turn.
	working, taking, running, settling context.Context
	stop                               context.CancelCauseFunc
}

// job is a message as a take returns it.
type job struct {
	message
	Attempt uint32 `json:"attempt"`
	Receipt string `json:"receipt"`
}

func (j *job) String() string {
	return fmt.Sprintf("job %d/%d, attempt %d", j.Partition, j.Offset, j.Attempt)
}

func queueWork(f *pflag.FlagSet) func(*session, []string) error {
	w := new(worker)
	concurrency := f.Uint("concurrency", 1, "how many jobs to run at a time")
	f.DurationVar(&w.timeout, "timeout", 0, "end a command after this long, and count the attempt as failed")
	f.Uint8Var(&w.rejectStatus, "reject-status", 0, "the exit `status` that makes a job a dead letter at once")
	f.BoolVar(&w.envelope, "envelope", false, "give the command the whole message as JSON, instead of its value")
	f.DurationVar(&w.lease, "lease", 0, "how long jobs stay leased if this worker dies, instead of the group's lease")
	f.DurationVar(&w.grace, "grace", graceDefault, "how long running jobs may take after SIGINT or SIGTERM")
	f.DurationVar(&w.idle, "idle", 0, "exit once there has been no job for this long")
	return func(s *session, args []string) error {
		switch {
		case f.ArgsLenAtDash() != 2:
			return usagef("usage: ayder queue work %s", workArgs)
		case *concurrency < 1 || *concurrency > concurrencyMax:
			return usagef("--concurrency must be from 1 to %d", concurrencyMax)
		case min(w.timeout, w.lease, w.grace, w.idle) < 0:
			return usagef("--timeout, --lease, --grace and --idle cannot be negative")
		}
		if _, err := exec.LookPath(args[2]); err != nil {
			return usagef("%v; for a line of shell, use -- sh -c '…'", err)
		}
		s.client.failFast.Store(false)
		if !f.Changed("retry") {
			s.client.retry = forEver
		}
		w.session, w.path, w.busy = s, queuePath(args), make(chan struct{}, *concurrency)
		w.topic, w.group, w.argv = args[0], args[1], args[2:]
		return w.work()
	}
}

func (w *worker) work() error {
	w.working, w.stop = context.WithCancelCause(w.ctx)
	w.taking, w.running = outlast(w.working, takeLinger), outlast(w.working, w.grace)
	w.settling = outlast(w.running, killAfter+verdictLinger)
	var jobs sync.WaitGroup
	w.stop(w.dispatch(&jobs))
	jobs.Wait()
	if err := context.Cause(w.working); err != context.Canceled && err != context.Cause(w.ctx) {
		return err
	}
	return nil
}

// outlast returns a context that ends d after ctx.
func outlast(ctx context.Context, d time.Duration) context.Context {
	later, cancel := context.WithCancel(context.Background())
	context.AfterFunc(ctx, func() { time.AfterFunc(d, cancel) })
	return later
}

// dispatch takes only as many jobs as it can start at once, so that none waits here while another worker is free.
func (w *worker) dispatch(jobs *sync.WaitGroup) error {
	if w.lease == 0 {
		if err := w.askLease(); err != nil {
			return err
		}
	}
	idleMax := cmp.Or(w.idle, forEver)
	for idle := time.Duration(0); idle < idleMax && w.awaitRoom(); {
		room, began := cap(w.busy)-len(w.busy), time.Now()
		taken, err := w.take(room, min(idleMax-idle, takeWait))
		if err != nil {
			return err
		}
		for _, j := range taken {
			w.busy <- struct{}{}
			jobs.Go(func() {
				w.handle(j)
				<-w.busy
			})
		}
		idle += time.Since(began)
		if len(taken) > 0 || room < cap(w.busy) {
			idle = 0
		}
	}
	return nil
}

// awaitRoom waits until another job can run. It returns false once the worker stops.
func (w *worker) awaitRoom() bool {
	select {
	case w.busy <- struct{}{}:
		<-w.busy
	case <-w.working.Done():
	}
	return w.working.Err() == nil
}

// askLease adopts the group's lease. A take says only when its lease ends, by a clock that may differ from ours.
func (w *worker) askLease() error {
	var group struct {
		Settings struct {
			LeaseMs int64 `json:"lease_ms"`
		} `json:"settings"`
	}
	err := w.persist(w.working, getCall(w.path, url.Values{"consistency": {"leader"}}), &group)
	w.lease = cmp.Or(time.Duration(group.Settings.LeaseMs)*time.Millisecond, leaseDefault)
	if refusal(err).Status == http.StatusNotFound {
		w.notice("%v; the group is created with its first job", err)
		return nil
	}
	return err
}

func (w *worker) take(limit int, wait time.Duration) ([]*job, error) {
	var answer struct {
		Messages []*job `json:"messages"`
	}
	err := w.persist(w.taking, call{
		method: http.MethodPost, path: w.path + "/take", repeat: true, wait: wait,
		query: url.Values{
			"limit": {strconv.Itoa(limit)}, "lease_ms": {inMs(w.lease)}, "wait_ms": {inMs(wait)}, "encoding": {"b64"},
		},
	}, &answer)
	if refusal(err).Code == "unknown_topic" {
		sleep(w.working, min(wait, topicEvery))
		return nil, nil
	}
	return answer.Messages, err
}

func inMs(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// persist also waits out the failures of a server that other commands report at once, such as a full disk.
func (w *worker) persist(ctx context.Context, q call, answer any) error {
	for start := time.Now(); ; {
		err := w.client.fetch(ctx, q, answer)
		if refusal(err).Status < http.StatusInternalServerError || time.Since(start)+retryPauseMax > w.client.retry {
			return err
		}
		w.notice("trying again: %v", err)
		if !sleep(ctx, retryPauseMax) {
			return err
		}
	}
}

// handle runs a job and reports how it went.
func (w *worker) handle(j *job) {
	leased, done := context.WithCancel(w.settling)
	var renewing sync.WaitGroup
	renewing.Go(func() { w.renew(leased, j) })
	verdict, failure := w.attempt(j)
	done()
	renewing.Wait()
	query := url.Values{}
	if failure != nil {
		w.notice("%v: %s: %v", j, verdict, failure)
		query.Set("reason", failure.Error())
	}
	if err := w.settle(w.settling, j, verdict, query); err != nil {
		w.notice("%v: %s was not confirmed, so the job may run again: %v", j, verdict, err)
	}
}

// attempt runs a job, and returns the call that settles it. What is not the job's fault does not use up an attempt.
func (w *worker) attempt(j *job) (verdict string, failure error) {
	if w.working.Err() != nil {
		return "release", nil
	}
	state, err := w.execute(w.running, j, w.Streams)
	switch {
	case err == nil:
		return "ack", nil
	case state == nil: // every other job would fail too
		w.stop(fmt.Errorf("start the command: %w", err))
		return "release", nil
	case w.rejectStatus != 0 && state.ExitCode() == int(w.rejectStatus):
		return "reject", err
	case !sleep(w.working, signalLag): // systemd signals the command too, and it may be the first to notice
		return "release", nil
	}
	return "nack", err
}

// renew extends a job's lease until ctx ends. If the lease is lost the command runs on, because a late ack may count.
func (w *worker) renew(ctx context.Context, j *job) {
	for sleep(ctx, w.lease/renewals) {
		err := w.settle(ctx, j, "extend", url.Values{"lease_ms": {inMs(w.lease)}})
		if err != nil && ctx.Err() == nil {
			w.notice("%v: the lease is lost, so the job may run twice: %v", j, err)
			return
		}
	}
}

func (w *worker) settle(ctx context.Context, j *job, verb string, query url.Values) error {
	query.Set("receipt", j.Receipt)
	q := call{method: http.MethodPost, path: w.path + "/" + verb, query: query, repeat: true}
	return w.persist(ctx, q, &struct{}{})
}
