package push

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
)

const (
	leaseMargin = 5 * time.Second // by which a lease outlasts the timeout: half for the take, half for the verdict
	stopGrace   = 5 * time.Second // for the requests that are open when a sender is told to stop
	takeBytes   = 1 << 20

	adoptOriginRetry = time.Minute // after which a sender tries again to give its endpoint an origin

	groupPaused = "the queue group is paused"
)

// sender runs one endpoint. The runner's goroutine takes jobs, and each request has a goroutine. One of those at a
// time stays to commit the verdicts that gather, so that an idle endpoint keeps only one stack.
type sender struct {
	*Service
	endpoint
	runner   *broker.Runner
	worker   *broker.Worker
	requests sync.WaitGroup
	ended    chan struct{}

	spare         atomic.Pointer[budget.Claim] // memory for the next job, which the group's loop replaces in a take
	awaitsMemory  atomic.Bool                  // cleared by whoever frees some
	adoptOriginAt time.Duration                // when adoptOrigin may be tried

	mu         sync.Mutex
	gate       gate
	mustPause  bool                // the receiver has answered 410
	err        error               // of a verdict's commit
	verdicts   []broker.JobVerdict // that wait for a commit
	committing bool                // a request's goroutine sees to them
}

// Run is the broker.RunFunc of Kind.
func (s *Service) Run(r *broker.Runner) error {
	err := (&sender{Service: s, runner: r, ended: make(chan struct{})}).run()
	if errors.Is(err, problem.UnknownQueue) || errors.Is(err, problem.UnknownTopic) {
		return broker.ErrObsolete
	}
	return err
}

func (s *sender) run() (err error) {
	defer close(s.ended)
	d := s.runner.Definition
	if err := json.Unmarshal(d.Body, &s.endpoint); err != nil {
		return err
	}
	if s.worker, err = s.runner.NewWorker(d.Topic, path.Base(d.Name), s.Queue); err != nil {
		return err
	}
	defer s.worker.Close()
	s.senders.Store(s, nil)
	defer s.senders.Delete(s)
	s.gate.concurrency, s.gate.timeout = s.Concurrency, s.timeout()
	if s.Rate > 0 {
		s.gate.interval = time.Duration(float64(time.Second) / s.Rate)
	}
	s.takeClaim()
	ctx, abandon := context.WithCancel(context.Background())
	defer abandon()

	for err == nil && s.runner.Context().Err() == nil && !s.draining.Load() {
		err = s.step(ctx)
	}

	s.spare.Load().Release()
	defer time.AfterFunc(stopGrace, abandon).Stop()
	s.requests.Wait()
	return err
}

func (s *sender) now() time.Duration {
	_, steady := s.options.Clock.Read()
	return steady
}

func (s *sender) timeout() time.Duration { return time.Duration(s.TimeoutMs) * time.Millisecond }

// step sends the jobs that may be sent now, or else waits for a change.
func (s *sender) step(ctx context.Context) error {
	s.mu.Lock()
	now := s.now()
	limit, until := s.gate.admit(now)
	probe, newFirst := s.gate.onlyProbes(), s.gate.prefersNew()
	mustPause, err := s.mustPause, s.err
	s.mustPause = false
	s.mu.Unlock()
	to, unreachable := s.target(&s.Settings)
	secrets, unsigned := s.secrets(&s.signing)
	awaitsMemory := s.awaitsMemory.Load()
	switch {
	case err != nil:
		return err
	case s.worker.Gone():
		return problem.UnknownQueue
	case s.Origin == "" && now >= s.adoptOriginAt:
		s.adoptOriginAt = now + adoptOriginRetry
		s.adoptOrigin()
		return nil
	case s.runner.Definition.Paused:
	case s.worker.Paused() && s.Gone:
		s.runner.ReportHalt(groupPaused + ", because the receiver answered 410 Gone")
	case s.worker.Paused():
		s.runner.Report(broker.RunnerPaused, groupPaused)
	case mustPause:
		if err := s.worker.Pause(); err != nil {
			return err
		}
		s.noteGone(true)
		return nil
	case s.Gone:
		s.noteGone(false)
		return nil
	case unreachable != nil:
		s.runner.Report(broker.RunnerFailing, unreachable.Error())
	case unsigned != nil:
		s.runner.Report(broker.RunnerFailing, unsigned.Error())
	case limit == 0 || awaitsMemory:
		s.report()
	default:
		jobs, err := s.take(limit, probe, newFirst)
		if err != nil {
			return err
		}
		for i := range jobs {
			s.requests.Go(func() { s.send(ctx, to, &jobs[i], secrets, probe) })
		}
		s.report()
		if len(jobs) > 0 {
			return nil
		}
		awaitsMemory = s.awaitsMemory.Load()
	}
	if !awaitsMemory {
		s.spare.Load().Release()
	}
	s.worker.Sleep(until)
	return nil
}

// redefine replaces the sender's own definition, unless somebody else has done so. Either way the sender then ends.
func (s *sender) redefine(e *endpoint) error {
	d := s.runner.Definition
	_, _, err := s.runner.Define(Kind, d.Name, func(old *engine.Definition) (*engine.Definition, error) {
		if old != d {
			return old, nil
		}
		return e.definition(d.Topic)
	})
	return err
}

// noteGone logs why the group is paused, for the next leader. Failing that, only this one knows.
func (s *sender) noteGone(gone bool) {
	s.Gone = gone
	_ = s.redefine(&s.endpoint)
}

// adoptOrigin upgrades the ids of an endpoint that has no origin, from the present end of its topic on. Until that
// succeeds the old ids go on working.
func (s *sender) adoptOrigin() {
	t := s.runner.Engine.Topic([]byte(s.runner.Definition.Topic))
	if t == nil {
		return
	}
	origin, err := s.runner.Site()
	if err != nil {
		return
	}
	e := s.endpoint
	e.Origin = origin
	for i := range t.Partitions() {
		e.OriginFrom = append(e.OriginFrom, t.Partition(i).Next())
	}
	_ = s.redefine(&e)
}

func (s *sender) report() {
	s.mu.Lock()
	failing, reason := s.gate.status(s.now(), s.runner.Status().State == broker.RunnerFailing)
	s.mu.Unlock()
	switch unreadable := s.worker.Unreadable(); {
	case unreadable != nil:
		s.runner.Report(broker.RunnerFailing, unreadable.Message)
	case failing:
		s.runner.Report(broker.RunnerFailing, reason)
	case s.awaitsMemory.Load():
		s.runner.Report(broker.RunnerRunning, "it waits, because the node's memory for open requests is used up")
	default:
		s.runner.Report(broker.RunnerRunning, reason)
	}
}

func (s *sender) take(limit int, probe, newFirst bool) ([]broker.Job, error) {
	began := s.now()
	jobs, err := s.worker.Take(broker.Take{
		Limit: limit, Bytes: takeBytes, LeaseMs: uint64((s.timeout() + leaseMargin).Milliseconds()),
		NewFirst: newFirst, Fits: s.reserve,
	}, s.takeClaim)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gate.begin(len(jobs), probe, began)
	return jobs, err
}

// reserve claims memory for a message, or queues for it. A huge one counts as less than half of the limit, or its
// receiver could stop all other endpoints by hanging. Three such messages reach the limit.
func (s *sender) reserve(size int) bool {
	size = min(size, s.memory.Stats().Limit*2/5)
	s.awaitsMemory.Store(true)
	fits := s.spare.Load().Reserve(max(size, requestBytes), func() {
		s.awaitsMemory.Store(false)
		s.worker.Wake()
	})
	if fits {
		s.awaitsMemory.Store(false)
	}
	return fits
}

func (s *sender) takeClaim() *budget.Claim { return s.spare.Swap(s.memory.Claim(s)) }

func (s *sender) send(ctx context.Context, to target, job *broker.Job, secrets []key, probe bool) {
	o := outcome{kind: abandoned}
	// A request must end within its lease, or it could overlap with a later job of its key.
	began := time.Now()
	if timeout := s.timeout() - max(began.Sub(job.Leased)-leaseMargin/2, 0); timeout > 0 {
		s.counters.Open.Add(1)
		o = to.post(ctx, s.header(&job.Delivery, secrets), job.Message.Value, timeout)
		s.counters.Open.Add(-1)
		s.count(o, time.Since(began))
	}
	job.Message = nil // the other jobs of its take would keep it alive
	job.Memory.Release()
	s.mu.Lock()
	wasOpen := s.gate.breakerOpen()
	verdict := s.gate.end(job.Receipt, o, probe, s.now())
	if s.gate.breakerOpen() && !wasOpen {
		s.counters.Trips.Add(1)
	}
	s.mustPause = s.mustPause || o.kind == gone
	s.mu.Unlock()
	s.worker.Wake()
	s.commit(broker.JobVerdict{Receipt: job.Receipt, Verdict: verdict})
}

func (s *sender) count(o outcome, took time.Duration) {
	switch o.kind {
	case abandoned:
		return
	case delivered:
		s.runner.Count(1, 0)
		s.counters.Delivered.Add(1)
	case unavailable:
		s.runner.Count(0, 1)
		s.counters.Unavailable.Add(1)
	default:
		s.runner.Count(0, 1)
		s.counters.Failed.Add(1)
	}
	s.counters.Micros.Add(uint64(took.Microseconds()))
}

// commit has a verdict committed. If a commit fails, its jobs come again when the leases end.
func (s *sender) commit(v broker.JobVerdict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verdicts = append(s.verdicts, v)
	if s.committing {
		return
	}
	s.committing = true
	for len(s.verdicts) > 0 {
		n := min(len(s.verdicts), 2*concurrencyMax)
		some := s.verdicts[:n]
		s.verdicts = s.verdicts[n:]
		s.mu.Unlock()
		err := s.worker.CommitVerdicts(some)
		s.mu.Lock()
		if err != nil {
			s.err = err
			s.worker.Wake()
		}
	}
	s.verdicts, s.committing = nil, false
}
