package push

import (
	"context"
	"sync"
	"time"

	"ayder/broker"
)

// flight is a job on its way, from its take to the end of its request.
type flight struct {
	*broker.Job
	probe      bool
	pace       pace // the gate's, when the job was taken
	lateRounds int  // likewise

	mu    sync.Mutex // is taken before sender.mu
	place *place
	timer *time.Timer // for check; nil once the request has ended
	late  bool
}

// send makes a job's request, and has its verdict committed.
func (s *sender) send(ctx context.Context, to target, f *flight, secrets []key) {
	o := outcome{kind: abandoned}
	// A request must end within its lease, or it could overlap with a later job of its key.
	began := time.Now()
	timeout := s.timeout() - max(began.Sub(f.Leased)-leaseMargin/2, 0)
	if timeout > 0 {
		header := s.header(&f.Delivery, secrets)
		ctx, cancel := context.WithTimeout(ctx, timeout)
		s.watch(f, cancel)
		s.counters.Open.Add(1)
		o = to.post(ctx, cancel, header, f.Message.Value)
		s.counters.Open.Add(-1)
		f.endWatch()
		s.count(o, time.Since(began))
	}
	f.Message = nil // the other jobs of its take would keep it alive
	f.place.release()
	took := time.Since(began)
	s.mu.Lock()
	switch {
	case f.late || o.kind == abandoned:
	case took >= timeout: // before lateAfter
		s.gate.noteLate(f.lateRounds)
	default:
		s.gate.notePrompt(s.now() - took)
	}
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

// watch has a request checked once it is late. endWatch must follow.
func (s *sender) watch(f *flight, interrupt func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timer = time.AfterFunc(lateAfter, func() { s.check(f, interrupt) })
}

// check looks at a request that is late, and interrupts it if it keeps others waiting. That may cost a duplicate. But
// only a request shows that a receiver hangs, so when hundreds begin to, or after a restart, they would otherwise take
// all places for one timeout after the other.
func (s *sender) check(f *flight, interrupt func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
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
	s.gate.noteInterruption(s.now())
	s.counters.Interrupted.Add(1)
	interrupt()
}

func (f *flight) endWatch() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timer.Stop()
	f.timer = nil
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
