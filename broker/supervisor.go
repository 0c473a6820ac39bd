package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/backoff"
)

// The pause before a runner that has failed starts again doubles from the first of these to the second.
const (
	restartPauseMin = 100 * time.Millisecond
	restartPauseMax = 5 * time.Second
)

// runnerBytes is what an idle runner of each kind takes, mostly for the stacks of its goroutines.
var runnerBytes = map[string]int64{ScheduleKind: 11_000, PushKind: 19_000, LinkKind: runnerBytesMax}

const runnerBytesMax = 30_000

// RunnersFor returns Options.RunnersFit for a heap of so many bytes, where 0 is a large one. Idle runners take a third
// of it at most, so they alone never fill the memory.
func RunnersFor(heapBytes int64) int {
	if heapBytes == 0 {
		return engine.RunnersMax
	}
	return int(min(heapBytes/3/runnerBytesMax, engine.RunnersMax))
}

// RunnerBytes estimates the memory of the definitions, and of the runners that are on this node.
func (b *Broker) RunnerBytes() int64 {
	return b.Engine().Definitions().Bytes() + b.supervisor.memory.Load()
}

// RunFunc does the work of one definition, on its own goroutine of the leader, until the runner's context ends. If it
// returns an error before that, the runner is failing for that reason, and the function is called again after a pause.
// It stays failing until it reports otherwise. After nil there is nothing to do until the definition changes.
//
// On one node, the calls for a name never overlap. But one may outlive its term for a moment, so safety must come from
// positions and leases, never from being alone.
type RunFunc func(*Runner) error

// ErrObsolete is returned by a RunFunc to have its definition deleted, because what it served is gone.
var ErrObsolete = errors.New("the definition is obsolete")

// RunnerState says in a word how a runner is doing.
type RunnerState string

// The states. A runner begins as running.
const (
	RunnerRunning RunnerState = "running" // it works, or waits for work
	RunnerPaused  RunnerState = "paused"  // its owner wants it to rest
	RunnerFailing RunnerState = "failing" // it cannot work, and somebody should be told if that lasts
)

// RunnerStatus is what every kind of runner shows. It is kept in the leader's memory, and begins anew with each term.
type RunnerStatus struct {
	State         RunnerState `json:"state"`
	Reason        string      `json:"reason,omitempty"` // why it is not running
	LastSuccessMs uint64      `json:"last_success_ms,omitempty"`
	Successes     uint64      `json:"successes"`
	Failures      uint64      `json:"failures"`
	Skipped       uint64      `json:"skipped,omitempty"` // ticks of a schedule whose group was busy
	Mistake       string      `json:"-"`                 // why it is sure to do other work than its owner meant

	// Halted says that it is paused although its owner has not asked for that, which makes it a problem.
	Halted bool `json:"-"`
}

// Runner is one version of a definition at work. Its Call belongs to the RunFunc's goroutine, and its own methods are
// for any goroutine.
type Runner struct {
	*Call
	Definition *engine.Definition

	claim func() runnerClaim // parses the body once
	stop  func()
	ended chan struct{}

	mu     sync.Mutex
	status RunnerStatus

	warned   []string // the reasons that have been logged since warnedAt; mu guards both
	warnedAt time.Time
}

// Context ends when the definition changes or is deleted, its creator loses a right, the term ends, or the server
// stops.
func (r *Runner) Context() context.Context { return r.ctx }

// newLastingCall returns a call that goes on when the runner is stopped, to finish what that has begun.
func (r *Runner) newLastingCall() *Call {
	own := Request{Access: LeaderOnly, Engine: r.broker.Engine()}
	return &Call{Request: own, broker: r.broker, home: r.home, ctx: r.broker.lifetime}
}

// Report sets the state and its reason, which readers of the definition's topic can see.
func (r *Runner) Report(state RunnerState, reason string) {
	r.mu.Lock()
	warn := state == RunnerFailing && r.status.State != state && r.isNews(reason)
	r.status.State = state
	r.status.Reason = reason
	r.status.Halted = false
	r.mu.Unlock()
	d := r.Definition
	if warn {
		r.broker.options.Logger.Warn("a runner is failing", "kind", d.Kind, "name", d.Name, "reason", reason)
	}
}

// isNews is true once a minute for each reason, because a runner may fail and recover many times a second.
func (r *Runner) isNews(reason string) bool {
	if time.Since(r.warnedAt) >= time.Minute {
		r.warned, r.warnedAt = nil, time.Now()
	}
	if slices.Contains(r.warned, reason) {
		return false
	}
	r.warned = append(r.warned, reason)
	return true
}

// ReportHalt says that the runner is paused, and that its owner may not know.
func (r *Runner) ReportHalt(reason string) {
	r.mu.Lock()
	was := r.status.Halted
	r.status.State = RunnerPaused
	r.status.Reason = reason
	r.status.Halted = true
	r.mu.Unlock()
	d := r.Definition
	if !was {
		r.broker.options.Logger.Warn("a runner has halted", "kind", d.Kind, "name", d.Name, "reason", reason)
	}
}

// Count adds pieces of work that have just ended, such as deliveries. It does not change the state.
func (r *Runner) Count(successes, failures int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status.Successes += uint64(successes)
	r.status.Failures += uint64(failures)
	if successes > 0 {
		r.status.LastSuccessMs = r.broker.WallMs()
	}
}

func (r *Runner) change(f func(*RunnerStatus)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.status)
}

// Status returns what the runner has reported and counted.
func (r *Runner) Status() RunnerStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

// RunnerStatus returns the status of a definition's runner. Only the leader knows it, so a route that shows it is
// Coordinated.
func (b *Broker) RunnerStatus(d *engine.Definition) RunnerStatus {
	if r := b.supervisor.find(d); r != nil && sameDefinition(r.Definition, d) {
		return r.Status()
	}
	return firstStatus(d)
}

func firstStatus(d *engine.Definition) RunnerStatus {
	if d.Paused {
		return RunnerStatus{State: RunnerPaused, Reason: `its definition says "paused"`}
	}
	return RunnerStatus{State: RunnerRunning}
}

// supervisor keeps a runner going for each definition while this node leads. The catalogue's loop drives it.
type supervisor struct {
	wanted *engine.Definitions // what the runners were last matched with; nil while none may run
	term   uint32
	tokens *auth.Successors // that they were last judged by
	expiry Timer
	memory atomic.Int64 // each runner's goroutine adds its estimate for as long as it lives

	mu      sync.Mutex
	runners map[[2]string]*Runner // the newest of each kind and name, until it has ended
}

func runnerKey(d *engine.Definition) [2]string { return [2]string{d.Kind, d.Name} }

func (s *supervisor) find(d *engine.Definition) *Runner {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runners[runnerKey(d)]
}

// reconcile stops and starts runners if the definitions, the tokens or the term have changed. It is called in every
// turn.
func (s *supervisor) reconcile(l *Loop) {
	if l.index != engine.CatalogueShard {
		return
	}
	wanted, sameTerm := l.engine.Definitions(), s.term == l.term.number
	if l.term.over || l.net.Draining() {
		wanted = nil
	}
	before, tokens := s.tokens, l.broker.successors()
	if wanted == s.wanted && sameTerm && tokens == before {
		return
	}
	s.wanted, s.term = wanted, l.term.number
	s.tokens = tokens
	s.wakeAtExpiry(l)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.runners {
		d := r.Definition
		if !sameTerm || wanted.Find(d.Kind, d.Name) != d || (tokens != before && r.mayRun(tokens) != r.mayRun(before)) {
			r.stop()
		}
	}
	for _, d := range wanted.All() {
		if last := s.runners[runnerKey(d)]; d.Kind != SiteKind && (last == nil || last.ctx.Err() != nil) {
			s.start(l, d, last)
		}
	}
}

// start runs a definition once the last runner of its name, if there is one, has ended.
func (s *supervisor) start(l *Loop, d *engine.Definition, last *Runner) {
	r := &Runner{Definition: d, ended: make(chan struct{}), status: firstStatus(d)}
	r.Call, r.stop = l.NewCall(Request{Access: LeaderOnly})
	r.claim = sync.OnceValue(func() runnerClaim { return readRunnerClaim(d) })
	tokens := s.tokens
	if last != nil {
		was := last.Status()
		r.status.LastSuccessMs = was.LastSuccessMs
		r.status.Successes = was.Successes
		r.status.Failures = was.Failures
		r.status.Skipped = was.Skipped
	}
	s.runners[runnerKey(d)] = r
	go func() {
		defer close(r.ended)
		s.memory.Add(runnerBytes[d.Kind])
		defer s.memory.Add(-runnerBytes[d.Kind])
		allowed := r.mayRun(tokens)
		if !allowed {
			r.Report(RunnerFailing, lostRights+"; give the right back, or set it again with a token that has it")
		}
		if last != nil {
			<-last.ended
		}
		if allowed {
			r.keepRunning()
		}
		<-r.ctx.Done()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.runners[runnerKey(d)] == r {
			delete(s.runners, runnerKey(d))
		}
	}()
}

func (r *Runner) keepRunning() {
	pauses := backoff.Exponential{Min: restartPauseMin, Max: restartPauseMax}
	for r.ctx.Err() == nil {
		began := time.Now()
		switch err := r.runOnce(); {
		case err == nil || r.ctx.Err() != nil:
			return
		case errors.Is(err, ErrNotLeader), errors.Is(err, problem.NoLeader), errors.Is(err, problem.LeadershipLost):
			pauses.Reset() // the term is about to begin or to end
		default:
			r.Count(0, 1)
			r.Report(RunnerFailing, problem.From(err).Message)
		}
		if time.Since(began) > restartPauseMax {
			pauses.Reset()
		}
		pauses.Wait(r.ctx)
	}
}

func (r *Runner) runOnce() error {
	d := r.Definition
	run := r.broker.options.Runners[d.Kind]
	if run == nil {
		return errors.New("the leader's version cannot run this kind of definition")
	}
	err := run(r)
	if errors.Is(err, ErrObsolete) {
		_, _, err = r.Define(d.Kind, d.Name, func(old *engine.Definition) (*engine.Definition, error) {
			if old == d {
				return nil, nil
			}
			return old, nil
		})
	}
	return err
}
