package tier

import (
	"context"
	"errors"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// A client's call that needs the store gets a runner of its own, on its own goroutine.

const (
	// runnerWaitMax is how long a call waits for the term, the keeper or a turn, while the store does not answer.
	runnerWaitMax    = 20 * time.Second
	termPollInterval = 5 * time.Millisecond
)

var errBusy = problem.TierUnavailable.With("the leader is not ready, or is waiting for the store; try again")

// runFor returns the error of work as one for the client.
func (s *Service) runFor(c *broker.Call, work func(*runner) error) (err error) {
	c.YieldTurn(func() {
		tm := s.awaitTerm(c)
		if tm == nil {
			err = errBusy
			return
		}
		ctx, cancel := context.WithCancel(tm.ctx)
		defer cancel()
		go func() {
			select {
			case <-c.Cancelled():
				cancel()
			case <-ctx.Done():
			}
		}()
		r, stop := s.newRunner(ctx, tm, c.Broker())
		defer stop()
		defer tm.work.Ring()
		err = r.explain(work(r))
		r.hold(0)
	})
	return err
}

// awaitTerm waits for Run, which begins a moment after this node has begun to lead. It returns nil if it gives up.
func (s *Service) awaitTerm(c *broker.Call) *term {
	for giveUp := time.After(runnerWaitMax); ; {
		if tm := s.term.Load(); tm != nil && tm.ctx.Err() == nil {
			return tm
		}
		select {
		case <-time.After(termPollInterval):
		case <-c.Cancelled():
			return nil
		case <-giveUp:
			return nil
		}
	}
}

// inTurnOf gives work the head as it is by then, unless the manifest is dropped.
func (r *runner) inTurnOf(m *engine.Manifest, work func(*topic, *engine.Manifest) error) (err error) {
	t := r.term.topic(m)
	err = errBusy
	r.during(t, time.After(runnerWaitMax), func() {
		err = nil
		if m := r.engine.Manifest(t.id); m != nil {
			err = work(t, m)
		}
	})
	return err
}

func (r *runner) explain(err error) error {
	_, refused := errors.AsType[refusal](err)
	explained, isProblem := errors.AsType[*problem.Error](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errPaused):
		return problem.TierConflict.With("tiering is paused: %s", r.term.keeper.paused())
	case refused:
		return problem.TierConflict.With("%v", err)
	case isProblem && r.ctx.Err() == nil:
		return explained
	}
	return problem.TierUnavailable.With("%v", err)
}
