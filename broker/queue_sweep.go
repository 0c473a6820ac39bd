package broker

import (
	"maps"
	"slices"
	"time"

	"ayder/engine"
)

const (
	queueSweepEvery     = time.Second
	queueFullSweepEvery = 60  // sweeps, at most
	queueClockSlackMs   = 100 // by which the clock may move against the timers without a full sweep
)

// queueSweep does for a loop's queue groups what no request and no timer of theirs does: it finds the leases of an
// earlier leader and the messages that retention has removed, tries again what has failed, and frees idle memory.
//
// A sweep goes only to the groups that were used lately or still wait for one. A full sweep goes to all, after a change
// that may concern any of them. Both go in steps.
type queueSweep struct {
	timer Timer
	due   []*engine.Queue // for the next sweep

	// What the current sweep has not reached.
	active []*engine.Queue
	listed []*engine.Queue // all groups, in a full sweep; those that are active are passed over

	// Of the last full sweep.
	cause     sweepCause
	clockMs   [2]int64 // the log's time and the wall's, less that of the timers
	untilFull int      // sweeps
}

// sweepCause is what may give work to a group that nobody uses.
type sweepCause struct {
	topicChanges, floorMoves, edits uint64
	term                            term
	leads                           bool
}

func (s *queueSweep) running() bool { return len(s.active)+len(s.listed) > 0 }

// sweepAgain has the next sweep go to q.
func (q *Queue) sweepAgain() {
	s := &q.loop.queues.sweep
	if !q.sweepDue {
		q.sweepDue, s.due = true, append(s.due, q.group)
	}
}

// needsSweeps reports whether q has memory to free, or waits for something that does not notify it.
func (q *Queue) needsSweeps() bool {
	if q.idle <= 1 || q.messages.bytes > 0 || q.move.err != nil {
		return true
	}
	return q.takers.Len() > 0 && q.group.Exists() && q.group.Dispatcher().Limit() != ""
}

func (qs *queues) setSweepTimer() {
	l, s := qs.loop, &qs.sweep
	if s.timer.slot == 0 && !s.running() && (len(qs.active)+len(s.due) > 0 || l.shard.Queues().Any()) {
		l.SetTimer(&s.timer, l.net.Now()+int64(queueSweepEvery), qs.beginSweep)
	}
}

func (qs *queues) beginSweep(now int64) {
	l, s := qs.loop, &qs.sweep
	s.active, s.due = s.due, nil
	if qs.fullSweepIsDue() {
		s.active = slices.AppendSeq(make([]*engine.Queue, 0, len(qs.active)), maps.Keys(qs.active))
		if l.mayMaintain() {
			s.listed = l.shard.Queues().List()
		}
	}
	l.net.WakeAt(now)
}

// fullSweepIsDue also notes that the sweep begins.
func (qs *queues) fullSweepIsDue() bool {
	l, s := qs.loop, &qs.sweep
	cause := sweepCause{
		l.engine.TopicChanges(), l.engine.FloorMoves(), l.shard.Queues().Edits(), l.term, l.mayMaintain(),
	}
	nowMs, leadMs := l.broker.clock.nowAndLead()
	logMs := int64(nowMs) - l.net.Now()/1e6
	clockMs := [2]int64{logMs, logMs - int64(leadMs)}
	moved := func(i int) bool { return max(clockMs[i]-s.clockMs[i], s.clockMs[i]-clockMs[i]) > queueClockSlackMs }
	if s.untilFull > 0 && cause == s.cause && !moved(0) && !moved(1) {
		s.untilFull--
		return false
	}
	s.cause, s.clockMs = cause, clockMs
	s.untilFull = queueFullSweepEvery
	return true
}

// sweepSome leaves half of the turn's steps to the groups that it marks.
func (qs *queues) sweepSome() {
	s := &qs.sweep
	for ; len(s.active) > 0 && qs.stepsLeft > queueTurnSteps/2; s.active = s.active[1:] {
		qs.spend(1 + s.active[0].Lanes())
		if q := qs.active[s.active[0]]; q != nil {
			q.markSwept()
		}
	}
	for ; len(s.listed) > 0 && qs.stepsLeft > queueTurnSteps/2; s.listed = s.listed[1:] {
		group := s.listed[0]
		qs.spend(1 + group.Lanes())
		if qs.active[group] == nil && group.Exists() && !group.Idle() {
			qs.activate(group).markSwept()
		}
	}
	if !s.running() {
		s.active, s.listed = nil, nil
	}
}

func (q *Queue) markSwept() {
	q.swept, q.sweepDue = true, false
	q.stalled = false
	q.markDirty()
}
