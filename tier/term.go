package tier

import (
	"context"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/backoff"
	"ayder/internal/clock"
)

const (
	// runnerWaitMax is how long a call waits for the runner, which may be busy with a store that does not answer.
	runnerWaitMax    = 20 * time.Second
	termPollInterval = 5 * time.Millisecond
)

var errBusy = problem.TierUnavailable.With("the leader is not ready, or is waiting for the store; try again")

// term is what a leader knows beyond the log. The next leader finds all of it out again.
type term struct {
	work     clock.Alarm   // has the runner make a round
	prunings chan *pruning // for the runner
	ctx      context.Context

	dueAt      atomic.Int64           // by Service.steady: when the runner has work even if nothing is written
	erasures   atomic.Uint64          // that were asked for
	refusal    atomic.Pointer[string] // why the watcher's last look could not make a manifest, or nil
	topicBytes atomic.Int64           // the watcher's estimate of topics

	givingUp sync.Mutex // is held by the one call of GiveUp that may have a file in memory

	mu     sync.Mutex
	topics map[uint32]*topic // of those that have a manifest
}

// topic is what a leader knows of one manifest.
type topic struct {
	id uint32

	mu    sync.Mutex
	facts facts

	// The rest is the runner's own.
	pauses   backoff.Exponential
	retryAt  time.Duration     // by Service.steady, after a failure
	listed   bool              // in this term
	listedAt uint64            // by StampMs
	accepted bool              // it was resumed in this term, whatever is in its folder
	verified map[uint64]uint64 // the sizes of the files that it has read or rewritten, by number
	removal  *removal          // under way

	evictPauses backoff.Exponential
	evictAt     time.Duration // by Service.steady, after a hold
	evictable   evictable

	scrubStep, scrubNext uint64 // the step at hand, and the number from which its files are left
}

// facts are what the goroutines tell each other of a topic. Their lists are replaced, never changed.
type facts struct {
	backlog  backlog
	folder   survey // by the last listing
	failure  string // of the last turn
	held     string // why the last eviction could not be made
	encoding bool   // messages that retention deletes now may be in the file already
	resumed  bool   // since the last listing
	replaced uint64 // files that GiveUp has written since the last listing began

	// Of term.erasures: those that the runner is done with, and those that had been asked for before its last turn.
	erasures, erasureTried uint64
	unerasable             string // why the last one has left deleted messages

	lastUploadMs uint64
	skipped      uint64 // as far as the watcher has logged it
	skippedAtMs  uint64
}

// Run is the broker.RunFunc of Kind.
func (s *Service) Run(r *broker.Runner) error {
	if err := r.Confirm(); err != nil {
		return err
	}
	tm := &term{
		work: clock.NewAlarm(), prunings: make(chan *pruning), ctx: r.Context(), topics: map[uint32]*topic{},
	}
	s.term.Store(tm)
	defer s.term.Store(nil)
	if err := s.resumeAfterTakeOver(r.Call, tm); err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	if s.HasStore() {
		wg.Go(func() {
			if s.options.Background != nil {
				runtime.LockOSThread() // never unlocked, so that the thread ends with its priority
				s.options.Background()
			}
			newRunner(s, tm, r).run()
		})
	}
	s.watch(r.Context(), tm, r.Broker())
	return nil
}

// awaitTerm waits for Run, which begins a moment after this node has begun to lead.
func (s *Service) awaitTerm(c *broker.Call) (tm *term, err error) {
	c.YieldTurn(func() {
		for giveUp := time.After(runnerWaitMax); err == nil; {
			if tm = s.term.Load(); tm != nil && tm.ctx.Err() == nil {
				return
			}
			select {
			case <-time.After(termPollInterval):
			case <-c.Cancelled():
				err = errBusy
			case <-giveUp:
				err = errBusy
			}
		}
	})
	return tm, err
}

// topic returns what is known of a manifest, which at first is nothing.
func (tm *term) topic(m *engine.Manifest) *topic {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	t := tm.topics[m.Topic]
	if t == nil {
		t = &topic{id: m.Topic, facts: facts{skipped: m.Skipped}}
		t.pauses = backoff.Exponential{Min: retryPauseMin, Max: retryPauseMax}
		t.evictPauses = t.pauses
		tm.topics[m.Topic] = t
	}
	return t
}

// factsOf may be called on a nil term, and with a nil manifest.
func (tm *term) factsOf(m *engine.Manifest) facts {
	if tm == nil {
		return facts{}
	}
	if m != nil {
		return tm.topic(m).known()
	}
	if reason := tm.refusal.Load(); reason != nil {
		return facts{failure: *reason}
	}
	return facts{}
}

// forgetDropped forgets the topics that have no manifest any more.
func (tm *term) forgetDropped(e *engine.Engine) {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	maps.DeleteFunc(tm.topics, func(id uint32, _ *topic) bool { return e.Manifest(id) == nil })
}

func (t *topic) known() facts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.facts
}

func (t *topic) learn(change func(*facts)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.facts)
}
