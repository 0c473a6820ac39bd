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

// The pause of a topic whose turn has failed doubles from the first of these to the second. While the store fails, the
// runner also pauses after each turn, up to the third, so that many topics make no more requests than one.
const (
	retryPauseMin = 100 * time.Millisecond
	retryPauseMax = 30 * time.Second
	storePauseMax = 5 * time.Second
)

// runner makes all requests to the store. It belongs to one goroutine.
type runner struct {
	*Service
	term   *term
	report *broker.Runner
	call   *broker.Call
	ctx    context.Context
	broker *broker.Broker
	engine *engine.Engine

	beganAt     uint64 // by StampMs
	storePauses backoff.Exponential
	dueAt       time.Duration // the earliest that a turn of this round has asked for
	diskLow     *bool         // nil until a turn of this round has asked
}

func newRunner(s *Service, tm *term, r *broker.Runner) *runner {
	return &runner{
		Service: s, term: tm, report: r, call: r.Call, ctx: r.Context(), broker: r.Broker(), engine: r.Engine,
		storePauses: backoff.Exponential{Min: retryPauseMin, Max: storePauseMax},
	}
}

func (r *runner) run() {
	r.beganAt = r.broker.StampMs()
	for {
		select {
		case <-r.ctx.Done():
			return
		case p := <-r.term.prunings:
			r.servePruning(p)
			r.term.work.Ring()
		case <-r.term.work:
			r.round()
		}
	}
}

// round gives each topic one turn, and arranges for the next round.
func (r *runner) round() {
	r.dueAt, r.diskLow = never, nil
	failing := false
	for m := range r.engine.Manifests() {
		if r.ctx.Err() != nil {
			return
		}
		t := r.term.topic(m)
		if r.steady() >= t.retryAt || t.known().erasureTried != r.term.erasures.Load() {
			r.serve(t)
		}
		if t.known().failure != "" {
			failing, r.dueAt = true, min(r.dueAt, t.retryAt)
		}
	}
	if !failing {
		r.storeWorks()
	}
	if r.dueAt <= r.steady() {
		r.term.work.Ring()
	}
	if was := r.term.dueAt.Swap(int64(r.dueAt)); int64(r.dueAt) < was-int64(watchEvery) {
		r.alarm.Ring()
	}
}

// wakeIn asks for a round after some time at the latest.
func (r *runner) wakeIn(d time.Duration) { r.dueAt = min(r.dueAt, r.steady()+min(d, never/2)) }

// period numbers the present among periods that count from 1970, and asks for a round when the next one begins.
func (r *runner) period(length time.Duration) uint64 {
	now, ms := r.broker.StampMs(), uint64(length.Milliseconds())
	r.wakeIn(max(milliseconds(ms-now%ms), watchEvery))
	return now / ms
}

// serve gives a topic its turn, and keeps the outcome.
func (r *runner) serve(t *topic) {
	requests, erasures := r.stats.requests.Load(), r.term.erasures.Load()
	defer t.learn(func(f *facts) { f.erasureTried = erasures })
	before := r.engine.Manifest(t.id)
	err := r.turn(t)
	r.stats.workingBytes.Store(0)
	switch {
	case r.ctx.Err() != nil:
	case errors.Is(err, broker.ErrManifestChanged):
		r.wakeIn(0)
	case err != nil && err != errPaused:
		r.fail(t, err, hasAdvanced(before, r.engine.Manifest(t.id)))
	default:
		if t.known().failure != "" {
			r.options.Logger.Info("tiering works again", "topic", r.nameOf(t))
			t.learn(func(f *facts) { f.failure = "" })
			t.pauses.Reset()
		}
		if r.stats.requests.Load() != requests {
			r.storeWorks()
			r.report.Count(1, 0)
		}
	}
}

// duty is one kind of work for a topic. It makes a few requests at most, and calls wakeIn if it has more to do.
type duty func(*runner, *topic, *engine.Manifest) error

var duties = []duty{
	(*runner).listIfDue, (*runner).finishPending, (*runner).beginErasure, (*runner).sweep, (*runner).replaceMissing,
	(*runner).upload, (*runner).evict, (*runner).scrub, (*runner).dropIfEmpty,
}

// turn does each duty once. One that fails does not keep the others from their work, unless the store is away: a
// damaged message must not stop deletions, nor a key without the right to delete the uploads.
func (r *runner) turn(t *topic) (failure error) {
	for _, do := range duties {
		m := r.engine.Manifest(t.id)
		if m == nil || forked(r.broker, m) {
			break
		}
		err := do(r, t, m)
		if failure == nil {
			failure = err
		}
		if errors.Is(err, objstore.ErrUnavailable) || (err != nil && !t.listed) {
			break
		}
	}
	return failure
}

// hasAdvanced reports that a file was uploaded or evicted between two heads, either of which may be nil.
func hasAdvanced(before, after *engine.Manifest) bool {
	return before != nil && after != nil && (after.Next > before.Next || after.Evicted > before.Evicted)
}

// fail makes no pause after a turn that has advanced, or a duty that keeps failing would let the disk fill.
func (r *runner) fail(t *topic, err error, advanced bool) {
	reason, was := err.Error(), t.known().failure
	t.learn(func(f *facts) { f.failure = reason })
	t.retryAt = r.steady()
	if !advanced {
		t.retryAt += t.pauses.Next()
	}
	r.stats.failures.Add(1)
	r.report.Count(0, 1)
	if _, ofStore := errors.AsType[storeError](err); !ofStore {
		if was == "" {
			r.options.Logger.Warn("tiering is failing", "topic", r.nameOf(t), "error", err)
		}
		return
	}
	r.report.Report(broker.RunnerFailing, reason)
	if !advanced {
		r.storePauses.Wait(r.ctx)
	}
}

func (r *runner) storeWorks() {
	r.storePauses.Reset()
	r.report.Report(broker.RunnerRunning, "")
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
