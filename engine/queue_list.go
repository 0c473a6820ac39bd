package engine

import (
	"iter"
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

// Jobs yields those of a partition from an offset on that are Leased, Delayed, or with an empty state either. The
// times are as for Counts.
func (s *QueueState) Jobs(from QueueRef, state string, nowMs, leadMs uint64) iter.Seq[ListedJob] {
	return func(yield func(ListedJob) bool) {
		l := s.findLane(from.Stream)
		if l == nil || state == Dead {
			return
		}
		for j := range l.jobs.from(map[string]jobState{Leased: jobLeased, Delayed: jobWaiting}[state], from.Offset) {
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

// Finished reports whether the group is done with a message of its topic: that is acknowledged, cancelled or dead.
func (q *Queue) Finished(ref QueueRef) bool {
	l := q.state.findLane(ref.Stream)
	return l != nil && !l.unreached(ref.Offset) && l.jobs.get(ref.Offset).state == 0
}
