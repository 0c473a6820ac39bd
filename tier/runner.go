package tier

import (
	"context"
	"errors"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/backoff"
)

// The pause of a topic whose turn has failed doubles from the first of these to the second. While the store fails, a
// runner also pauses after each turn, up to the third, so that many topics make no more requests than a few.
const (
	retryPauseMin = 100 * time.Millisecond
	retryPauseMax = 30 * time.Second
	storePauseMax = 5 * time.Second
)

// runner works for one topic at a time, whose turn it has. It belongs to one goroutine.
type runner struct {
	*Service
	term   *term // nil on a follower
	call   *broker.Call
	ctx    context.Context
	broker *broker.Broker
	engine *engine.Engine

	storePauses backoff.Exponential
	makers      makers // as of its last search of the store
	heldBytes   int64  // its part of counters.workingBytes

	// Of the turn.
	dueAt     time.Duration // the earliest that a duty has asked for
	owned     bool          // the store has shown the claim
	requested bool          // it has used the store
}

// newRunner returns a runner whose calls end with ctx, or with stop.
func (s *Service) newRunner(ctx context.Context, tm *term, log Log) (r *runner, stop func()) {
	c, stop := ownCall(ctx, log)
	return &runner{
		Service: s, term: tm, call: c, ctx: ctx, broker: c.Broker(), engine: c.Engine,
		storePauses: backoff.Exponential{Min: retryPauseMin, Max: storePauseMax},
	}, stop
}

// work serves the topics that a queue hands out, until the term ends.
func (r *runner) work(turns <-chan *topic, q *queue) {
	for {
		select {
		case <-r.ctx.Done():
			return
		case t := <-turns:
			r.during(t, nil, func() { r.serve(t, q.report) })
			select {
			case q.ended <- t:
			case <-r.ctx.Done():
			}
		}
	}
}

// during runs work as a topic's turn, unless the runner ends or gives up first.
func (r *runner) during(t *topic, giveUp <-chan time.Time, work func()) {
	select {
	case t.turn <- struct{}{}:
	case <-giveUp:
		return
	case <-r.ctx.Done():
		return
	}
	r.dueAt = never
	r.owned, r.requested = false, false
	work()
	r.hold(0)
	<-t.turn
}

// hold says how much memory the work at hand takes.
func (r *runner) hold(bytes int64) {
	r.stats.workingBytes.Add(bytes - r.heldBytes)
	r.heldBytes = bytes
}

// own returns nil if the runner may begin work that changes the store. It asks once in a turn.
func (r *runner) own() error {
	if r.owned {
		return nil
	}
	return r.stillOwn()
}

// stillOwn asks anew. It comes before a file is deleted or replaced, and before the log relies on what was done, which
// must have been in the right store.
func (r *runner) stillOwn() error {
	err := r.confirm()
	r.owned = err == nil
	return err
}

func (r *runner) confirm() error {
	if r.term == nil {
		return r.confirmAsFollower()
	}
	return r.term.keeper.confirm(r.ctx)
}

// wakeIn asks for the topic's next turn after some time at the latest.
func (r *runner) wakeIn(d time.Duration) { r.dueAt = min(r.dueAt, r.steady()+min(d, never/2)) }

// period numbers the present among periods that count from 1970, and asks for a turn when the next one begins.
func (r *runner) period(length time.Duration) uint64 {
	now, ms := r.broker.StampMs(), uint64(length.Milliseconds())
	r.wakeIn(max(milliseconds(ms-now%ms), watchEvery))
	return now / ms
}

// serve gives a topic its turn, and keeps the outcome.
func (r *runner) serve(t *topic, report *broker.Runner) {
	erasures, before := r.term.erasures.Load(), r.engine.Manifest(t.id)
	err := r.turn(t)
	r.hold(0)
	failed := err != nil && err != errPaused && !errors.Is(err, broker.ErrManifestChanged)
	switch {
	case r.ctx.Err() != nil:
	case failed:
		r.fail(t, err, hasAdvanced(before, r.engine.Manifest(t.id)), erasures, report)
		return
	case err != nil && err != errPaused:
		r.wakeIn(0)
	default:
		r.succeed(t, report)
	}
	t.dueAt = r.dueAt
	t.learn(func(f *facts) { f.erasureTried = erasures })
}

// duty is one kind of work for a topic. It makes a few requests at most, and calls wakeIn if it has more to do.
type duty func(*runner, *topic, *engine.Manifest) error

var duties = []duty{
	(*runner).listIfDue, (*runner).finishPending, (*runner).upload, (*runner).evict, (*runner).beginErasure,
	(*runner).sweep, (*runner).replaceMissing, (*runner).scrub, (*runner).dropIfEmpty,
}

// turn does each duty once. One that fails does not keep the others from their work, unless the store is away: a
// damaged message must not stop deletions, nor a key without the right to delete the uploads.
func (r *runner) turn(t *topic) (failure error) {
	for _, do := range duties {
		m := r.engine.Manifest(t.id)
		if m == nil {
			break
		} else if forked(r.broker, m) {
			t.learn(func(f *facts) { f.erasures = r.term.erasures.Load() }) // or a resume would set them off
			break
		}
		err := do(r, t, m)
		if failure == nil || (failure == errPaused && err != nil) {
			failure = err
		}
		if errors.Is(err, objstore.ErrUnavailable) {
			break
		}
	}
	return failure
}

// hasAdvanced reports that a file was uploaded or evicted between two heads, either of which may be nil.
func hasAdvanced(before, after *engine.Manifest) bool {
	return before != nil && after != nil && (after.Next > before.Next || after.Evicted > before.Evicted)
}

func (r *runner) succeed(t *topic, report *broker.Runner) {
	if t.known().failure != "" {
		r.options.Logger.Info("tiering works again", "topic", r.nameOf(t))
		t.learn(func(f *facts) { f.failure = "" })
		t.pauses.Reset()
		r.Wake() // for a round, which finds whether any topic still fails
	}
	if r.requested {
		r.storePauses.Reset()
		report.Report(broker.RunnerRunning, "")
		report.Count(1, 0)
	}
}

// fail makes no pause after a turn that has advanced, or a duty that keeps failing would let the disk fill.
func (r *runner) fail(t *topic, err error, advanced bool, erasures uint64, report *broker.Runner) {
	reason, was := err.Error(), t.known().failure
	t.learn(func(f *facts) { f.failure, f.erasureTried = reason, erasures })
	t.retryAt = r.steady()
	if !advanced {
		t.retryAt += t.pauses.Next()
	}
	t.dueAt = t.retryAt
	r.stats.failures.Add(1)
	report.Count(0, 1)
	if _, ofStore := errors.AsType[storeError](err); !ofStore {
		if was == "" {
			r.options.Logger.Warn("tiering is failing", "topic", r.nameOf(t), "error", err)
		}
		return
	}
	report.Report(broker.RunnerFailing, reason)
	if !advanced {
		r.storePauses.Wait(r.ctx)
	}
}

func (r *runner) nameOf(t *topic) string {
	if m := r.engine.Manifest(t.id); m != nil {
		return m.Name
	}
	return ""
}

// change logs a changed copy of a manifest's head.
func (r *runner) change(m *engine.Manifest, edit func(*engine.Manifest)) (*engine.Manifest, error) {
	next := *m
	edit(&next)
	return r.call.PutManifest(m.Topic, m, &next, nil)
}
