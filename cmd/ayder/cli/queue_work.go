package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/pflag"

	ayder "ayder/client"

	"ayder/internal/backoff"
)

const (
	workArgs       = queueArgs + " -- COMMAND…"
	concurrencyMax = 1000             // what one take can return
	leaseDefault   = 30 * time.Second // while there is no group to ask
	takeWait       = 20 * time.Second // a long poll
	graceDefault   = 20 * time.Second // with the next two, less than Kubernetes gives a pod
	killAfter      = 5 * time.Second  // from SIGTERM to SIGKILL
	verdictLinger  = 3 * time.Second  // for which a stop then tries to give the jobs back
	forEver        = 100 * 365 * 24 * time.Hour
)

var workCommands = []command{{
	name: "queue work", args: workArgs, count: [2]int{3, -1}, waits: true, build: queueWork, notes: workNotes,
	help: "Run a command for each job, with the job as its input; exit status 0 acknowledges it",
}}

// worker runs a command for each job that the library's worker hands it.
type worker struct {
	*session
	jobCommand
	queue       ayder.Queue
	grace, idle time.Duration

	working context.Context
	stop    context.CancelCauseFunc // ends working
	running context.Context         // of the commands; ends grace later
}

func describeJob(j *ayder.Job) string {
	return fmt.Sprintf("job %d/%d, attempt %d", j.Partition, j.Offset, j.Attempt)
}

func queueWork(f *pflag.FlagSet) func(*session, []string) error {
	w := new(worker)
	concurrency := f.Uint("concurrency", 1, "how many jobs to run at a time, up to 1000")
	f.DurationVar(&w.timeout, "timeout", 0, "end a command after this long, and count the attempt as failed")
	f.Uint8Var(&w.rejectStatus, "reject-status", 0, "the exit `status` that makes a job a dead letter at once")
	f.BoolVar(&w.envelope, "envelope", false,
		"give the command the whole message as JSON; a key with a zero byte or over 64 KiB needs it")
	f.DurationVar(&w.queue.Lease, "lease", 0,
		"how long jobs stay leased if this worker dies, instead of the group's lease")
	f.DurationVar(&w.grace, "grace", graceDefault, "how long running jobs may take after SIGINT or SIGTERM")
	f.DurationVar(&w.idle, "idle", 0,
		"exit once there has been no job for this long, even if jobs are delayed, or held back by a limit")
	return func(s *session, args []string) error {
		switch {
		case f.ArgsLenAtDash() != 2:
			return usagef("usage: ayder queue work %s", workArgs)
		case *concurrency < 1 || *concurrency > concurrencyMax:
			return usagef("--concurrency must be from 1 to %d", concurrencyMax)
		case min(w.timeout, w.queue.Lease, w.grace, w.idle) < 0:
			return usagef("--timeout, --lease, --grace and --idle cannot be negative")
		}
		if _, err := exec.LookPath(args[2]); err != nil {
			return usagef("%v; for a line of shell, use -- sh -c '…'", err)
		}
		s.client.failFast.Store(false)
		s.client.budget = new(ayder.Budget)
		if !f.Changed("retry") {
			s.client.retry = forEver
		}
		w.session, w.argv = s, args[2:]
		w.queue.Topic = args[0]
		w.queue.Group = args[1]
		w.queue.Concurrency = int(*concurrency)
		w.working, w.stop = context.WithCancelCause(s.ctx)
		w.running = outlast(w.working, w.grace)
		w.stop(w.work())
		if err := context.Cause(w.working); err != context.Canceled && err != context.Cause(s.ctx) {
			return err
		}
		return nil
	}
}

// outlast returns a context that ends d after ctx.
func outlast(ctx context.Context, d time.Duration) context.Context {
	later, cancel := context.WithCancel(context.Background())
	context.AfterFunc(ctx, func() { time.AfterFunc(d, cancel) })
	return later
}

func (w *worker) work() error {
	library, err := w.library()
	if err == nil && w.queue.Lease == 0 {
		err = w.askLease()
	}
	if err != nil {
		return err
	}
	return library.WorkWith(w.working, w.queue, ayder.WorkOptions{
		Idle: w.idle, PollWait: takeWait, StopTimeout: min(w.grace, forEver) + killAfter + verdictLinger,
		KeepJSON: w.envelope, DoJSON: w.request, OnError: w.callFailed,
	}, w.runJob)
}

// library warns of a limit even with --quiet, because the group would otherwise pass for empty.
func (w *worker) library() (*ayder.Client, error) {
	notice := w.client.options.OnWarning
	w.client.options.OnWarning = func(err error) {
		if errors.Is(err, ayder.ErrQueueLimited) {
			w.warn("%v", err)
		} else {
			notice(err)
		}
	}
	return w.client.library()
}

// askLease adopts the group's lease. A take says only when its lease ends, by a clock that may differ from ours.
func (w *worker) askLease() error {
	var group struct {
		Settings struct {
			LeaseMs int64 `json:"lease_ms"`
		} `json:"settings"`
	}
	path := queuePath([]string{w.queue.Topic, w.queue.Group})
	err := w.persist(w.working, getCall(path, url.Values{"consistency": {"leader"}}), &group)
	w.queue.Lease = cmp.Or(time.Duration(group.Settings.LeaseMs)*time.Millisecond, leaseDefault)
	if refusal(err).Status == http.StatusNotFound {
		w.notice("%v; the group is created with its first job", err)
		return nil
	}
	return err
}

// request makes a call for the library's worker, with the headers and hints of every other command. A topic that does
// not exist yet has no jobs.
func (w *worker) request(ctx context.Context, q ayder.Request, answer any) error {
	if answer == nil {
		answer = &struct{}{}
	}
	own := call{method: q.Method, path: q.Path, query: q.Query, repeat: true, wait: q.Wait, base: q}
	err := w.persist(ctx, own, answer)
	if strings.HasSuffix(q.Path, "/take") && refusal(err).Code == "unknown_topic" {
		backoff.Sleep(w.working, min(q.Wait, topicEvery))
		return nil
	}
	return err
}

// persist also waits out the failures of a server that other commands report at once, such as a full disk.
func (w *worker) persist(ctx context.Context, q call, answer any) error {
	for start := time.Now(); ; {
		err := w.client.fetch(ctx, q, answer)
		if refusal(err).Status < http.StatusInternalServerError || time.Since(start)+retryPauseMax > w.client.retry {
			return err
		}
		w.notice("trying again: %v", err)
		if !backoff.Sleep(ctx, retryPauseMax) {
			return err
		}
	}
}

// callFailed stops the worker only if it cannot take jobs. If a lease is lost the command runs on, because a late ack
// may count.
func (w *worker) callFailed(verb string, j *ayder.Job, err error) {
	switch verb {
	case "take":
		w.stop(err)
	case "extend":
		w.notice("%s: the lease is lost, so the job may run twice: %v", describeJob(j), err)
	default:
		w.notice("%s: %s was not confirmed, so the job may run again: %v", describeJob(j), verb, err)
	}
}

// runJob runs the command. An error that comes after a stop, which ends ctx, does not use up an attempt.
func (w *worker) runJob(ctx context.Context, j ayder.Job) error {
	state, err := w.execute(w.running, &j, w.Streams)
	switch {
	case err == nil:
	case state == nil: // every other job would fail too
		w.stop(fmt.Errorf("start the command: %w", err))
	case w.rejectStatus != 0 && state.ExitCode() == int(w.rejectStatus):
		w.notice("%s: reject: %v", describeJob(&j), err)
		return rejection{err}
	case backoff.Sleep(ctx, signalLag): // systemd signals the command too, and it may be the first to notice
		w.notice("%s: nack: %v", describeJob(&j), err)
	}
	return err
}

// rejection is ayder.ErrReject with the text of its cause alone, which becomes the dead letter's reason.
type rejection struct{ error }

func (rejection) Is(target error) bool { return target == ayder.ErrReject }
