package engine

import (
	"iter"
	"math"
	"slices"

	"ayder/internal/record"
)

// The states in which messages of a queue group can be listed.
const (
	Leased  = "leased"
	Delayed = "delayed"
	Dead    = "dead"
)

// ListedJob is a message in one of these states.
type ListedJob struct {
	QueueRef
	State    string
	Attempts uint32 // so far, including a running one
	UntilMs  uint64 // when its lease or its delay ends, by the wall clock
}

// Backlog is a part of a partition that a group knows nothing about but its offsets. It may be empty.
type Backlog struct {
	Stream record.Stream
	Range
}

// Backlogs has one for each partition that the group reads, in the order of QueueRef.Compare: the messages that no
// take has reached, or in a dead-letter topic those that were not redriven.
func (s *QueueState) Backlogs(e *Engine) (all []Backlog) {
	if t := e.TopicByID(s.Topic); t != nil {
		for _, p := range t.partitions {
			b := Backlog{p.stream, Range{p.Floor(), p.Next()}}
			if l := s.findLane(p.stream); l != nil {
				b.First = max(b.First, l.next)
			}
			all = append(all, b)
		}
	}
	for _, l := range s.dead {
		if p := e.Partition(l.stream); p != nil {
			all = append(all, Backlog{l.stream, Range{max(l.end, p.Floor()), min(l.written, p.Next())}})
		}
	}
	slices.SortFunc(all, func(a, b Backlog) int { return QueueRef{a.Stream, 0}.Compare(QueueRef{b.Stream, 0}) })
	return all
}

// Jobs yields those of a partition from a place to before offset end that are Leased, Delayed, or with an empty state
// either. The times are as for Counts.
func (s *QueueState) Jobs(from QueueRef, end uint64, state string, nowMs, leadMs uint64) iter.Seq[ListedJob] {
	return func(yield func(ListedJob) bool) {
		l := s.findLane(from.Stream)
		if l == nil || state == Dead {
			return
		}
		for j := range l.jobs.from(map[string]jobState{Leased: jobLeased, Delayed: jobWaiting}[state], from.Offset) {
			if j.offset >= end {
				return
			}
			listed := ListedJob{QueueRef{l.stream, j.offset}, Leased, j.attempts(), j.atMs}
			if !j.awaitsFirstAttempt() {
				listed.UntilMs -= min(leadMs, j.atMs)
			}
			if j.state != jobLeased {
				listed.State = Delayed
			}
			if (j.state == jobLeased || listed.UntilMs > nowMs-leadMs) && !yield(listed) {
				return
			}
		}
	}
}

// AwaitsJob reports whether a message is deferred, or lies in one of the Backlogs and was not cancelled or redriven.
func (s *QueueState) AwaitsJob(ref QueueRef) bool {
	l := s.findLane(ref.Stream)
	return l == nil || l.awaitsJob(ref.Offset)
}

// NextDeferred returns the offset of the first deferred message from a place on, or math.MaxUint64.
func (s *QueueState) NextDeferred(from QueueRef) uint64 {
	if l := s.findLane(from.Stream); l != nil {
		return l.nextDeferred(from.Offset)
	}
	return math.MaxUint64
}

// Finished reports whether the group is done with a message of its topic: that is acknowledged, cancelled or dead.
func (q *Queue) Finished(ref QueueRef) bool {
	l := q.state.findLane(ref.Stream)
	return l != nil && !l.awaitsJob(ref.Offset) && l.jobs.get(ref.Offset).state == 0
}
