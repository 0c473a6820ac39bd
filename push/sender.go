package push

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"strings"
	"sync"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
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

	usher         usher
	adoptOriginAt time.Duration // when adoptOrigin may be tried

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
	s.usher.places, s.usher.wake = &s.places, s.worker.Wake
	ctx, abandon := context.WithCancel(context.Background())
	defer abandon()

	for err == nil && s.runner.Context().Err() == nil && !s.draining.Load() {
		err = s.step(ctx)
	}

	s.usher.release()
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
	pace, lateRounds := s.gate.pace(), s.gate.lateRounds
	mustPause, err := s.mustPause, s.err
	s.mustPause = false
	s.mu.Unlock()
	to, unreachable := s.target(&s.Settings)
	secrets, unsigned := s.secrets(&s.signing)
	s.usher.setPace(pace)
	awaitsPlace := s.usher.waits.Load()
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
	case limit == 0 || awaitsPlace:
		s.report()
	default:
		jobs, places, err := s.take(limit, probe, newFirst)
		if err != nil {
			return err
		}
		for i := range jobs {
			f := &flight{Job: &jobs[i], place: &places[i], probe: probe, pace: pace, lateRounds: lateRounds}
			s.requests.Go(func() { s.send(ctx, to, f, secrets) })
		}
		s.report()
		if len(jobs) > 0 {
			return nil
		}
		awaitsPlace = s.usher.waits.Load()
	}
	if !awaitsPlace {
		s.usher.release()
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
	if wait := s.usher.waitReason(); wait != "" {
		reason = strings.TrimPrefix(reason+"; "+wait, "; ")
	}
	switch unreadable := s.worker.Unreadable(); {
	case unreadable != nil:
		s.runner.Report(broker.RunnerFailing, unreadable.Message)
	case failing:
		s.runner.Report(broker.RunnerFailing, reason)
	default:
		s.runner.Report(broker.RunnerRunning, reason)
	}
}

func (s *sender) take(limit int, probe, newFirst bool) ([]broker.Job, []place, error) {
	began := s.now()
	jobs, err := s.worker.Take(broker.Take{
		Limit: limit, Bytes: takeBytes, LeaseMs: uint64((s.timeout() + leaseMargin).Milliseconds()),
		NewFirst: newFirst, Fits: s.usher.reserve,
	}, s.usher.assign)
	places := s.usher.endTake(len(jobs))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gate.begin(len(jobs), probe, began)
	return jobs, places, err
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
