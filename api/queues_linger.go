package api

import (
	"sync/atomic"

	"ayder/broker"
	"ayder/internal/record"
)

// lingeringAck is the acknowledgement of a take that has found no job. It waits for another write to share, while the
// take waits for a job like any other, so that neither holds up the other. It belongs to the group's loop.
type lingeringAck struct {
	until     int64
	err       error
	committed atomic.Bool // any loop that refuses the take may read it
}

// Done implements broker.Receiver.
func (a *lingeringAck) Done(_ broker.Outcome, _ int64, err error) {
	a.err = err
	a.committed.Store(err == nil)
}

func (a *lingeringAck) isCommitted() bool { return a != nil && a.committed.Load() }

// linger lets the acknowledgement in b linger, if the take has asked for that and may wait.
func (w worker) linger(b *record.Batch) bool {
	l, x := w.loop, w.x
	waiter := w.queue.Waiter()
	if x.args.lingerMs == 0 || waiter.Concern != broker.ConcernMajority || !l.longPolls.mayWait(x) {
		return false
	}
	a := &lingeringAck{until: min(x.complete+x.args.lingerMs*1e6, x.wait.until)}
	waiter.To, waiter.LingerUntil = a, &a.until
	waiter.Deadline = x.started + l.server.broker.Options().CommitTimeoutNs
	l.broker.Park(b, waiter)
	x.wait.ack = a
	return true
}

// checkAck takes the outcome of a lingering acknowledgement, if it has one by now. After an error, a take that is run
// again begins with its acknowledgement.
func (s *waitState) checkAck() error {
	a := s.ack
	if a == nil || (a.err == nil && !a.isCommitted()) {
		return nil
	}
	s.ack, s.take.acked = nil, a.err == nil
	return a.err
}
