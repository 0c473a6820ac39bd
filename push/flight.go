package push

import (
	"context"
	"time"

	"ayder/broker"
)

// flight is a job on its way, from its take to the end of its request.
type flight struct {
	*broker.Job
	probe      bool
	pace       pace // the gate's, when the job was taken
	lateRounds int  // likewise

	// sender.mu guards these.
	place     *place
	timer     *time.Timer // for check; nil once the request has ended
	interrupt context.CancelFunc
	late      bool
}

// send makes a job's request, and has its verdict committed.
func (s *sender) send(ctx context.Context, to target, f *flight, secrets []key) {
	o := outcome{kind: abandoned}
	// A request must end within its lease, or it could overlap with a later job of its key.
	began := time.Now()
	if timeout := s.timeout() - max(began.Sub(f.Leased)-leaseMargin/2, 0); timeout > 0 {
		s.counters.Open.Add(1)
		o = to.post(s.watch(ctx, f), s.header(&f.Delivery, secrets), f.Message.Value, timeout)
		s.counters.Open.Add(-1)
		took := time.Since(began)
		s.endWatch(f, took >= timeout)
		s.count(o, took)
	}
	f.Message = nil // the other jobs of its take would keep it alive
	f.place.release()
	s.mu.Lock()
	wasOpen := s.gate.breakerOpen()
	verdict := s.gate.end(f.Receipt, o, f.probe, s.now())
	if s.gate.breakerOpen() && !wasOpen {
		s.counters.Trips.Add(1)
	}
	s.mustPause = s.mustPause || o.kind == gone
	s.mu.Unlock()
	s.worker.Wake()
	s.commit(broker.JobVerdict{Receipt: f.Receipt, Verdict: verdict})
}

// watch returns the context for a request, which check may end. endWatch must follow.
func (s *sender) watch(ctx context.Context, f *flight) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, f.interrupt = context.WithCancel(ctx)
	f.timer = time.AfterFunc(lateAfter, func() { s.check(f) })
	return ctx
}

// check looks at a request that is late, and interrupts it if it keeps others waiting. That may cost a duplicate. But
// only a request shows that a receiver hangs, so when hundreds begin to, or after a restart, they would otherwise take
// all places for one timeout after the other.
func (s *sender) check(f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.timer == nil {
		return
	}
	if !f.late {
		f.late = true
		s.gate.noteLate(f.lateRounds)
		s.worker.Wake()
	}
	if f.pace != prompt { // it has waited for its place in the half, and keeps it
		return
	}
	s.usher.countAsSlow(f.place)
	if !s.places.clogged() {
		f.timer.Reset(lateAfter)
		return
	}
	f.place[slow].Release() // at once, or the requests that are checked before this one has ended would go too
	s.gate.noteInterruption()
	s.counters.Interrupted.Add(1)
	f.interrupt()
}

// endWatch takes a request that has timed out for late, however short its timeout is.
func (s *sender) endWatch(f *flight, timedOut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.timer.Stop()
	f.timer = nil
	f.interrupt()
	switch {
	case f.late:
	case timedOut:
		s.gate.noteLate(f.lateRounds)
	default:
		s.gate.notePrompt()
	}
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
