package broker

import (
	"cmp"
	"slices"

	"ayder/engine"
)

// HeldQueues returns the queue groups whose jobs are held back by a limit that nobody has chosen, sorted by Name. It
// reads no messages, so their OldestMs is nil, and Waiting includes the delayed messages that no take has reached.
func (b *Broker) HeldQueues() (held []*QueueStatus, err error) {
	c, cancel := b.OwnCall()
	defer cancel()
	err = c.eachQueue(func(l *Loop, t *engine.Topic, q *engine.Queue) {
		if mayBeHeld(l, q) {
			s := &QueueStatus{Topic: t.Name(), Group: q.Name(), queue: q}
			s.capture(l)
			held = append(held, s)
		}
	})
	nowMs, leadMs := b.clock.nowAndLead()
	for _, s := range held {
		s.Settings = s.state.Settings
		s.QueueCounts = s.state.Counts(b.Engine(), nowMs, leadMs)
		s.state = nil
	}
	held = slices.DeleteFunc(held, func(s *QueueStatus) bool { return !s.holdsJobsBack() })
	slices.SortFunc(held, func(a, b *QueueStatus) int { return cmp.Compare(a.Name(), b.Name()) })
	return held, err
}

// mayBeHeld spares nearly all groups the snapshot, and the count of their jobs.
func mayBeHeld(l *Loop, q *engine.Queue) bool {
	switch q.Limit() {
	case "", engine.LimitPaused:
		return false
	case engine.LimitInFlight:
		return l.deadLetterErr(q) != nil
	}
	return true
}

// holdsJobsBack judges a group that mayBeHeld.
func (s *QueueStatus) holdsJobsBack() bool {
	if s.Limit == engine.LimitInFlight { // with mostly leases, it would be reached anyway
		return s.Waiting > 0 && s.DeadPending >= s.InFlight
	}
	return s.Unreached > 0 || (s.holdsDeferred && len(s.Unread) > 0) // the jobs that it knows still go out
}
