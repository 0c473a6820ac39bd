package engine

import (
	"maps"

	"ayder/internal/record"
)

// Source says why a queue group looks at a message.
type Source uint8

// The sources. All but the first go through a partition in the order of its offsets.
const (
	SourceJobs    Source = iota // its job is due
	SourceCursor                // it is new
	SourceDelayed               // it was deferred, and may be due
	SourceBlocked               // it was deferred, and its key may be free
	sourceCount
)

// SourceSpent stands in for a message when a scan has found a key's backlog empty. The caller goes on with EndBacklog.
const SourceSpent = sourceCount

// QueueSource is a source in one partition.
type QueueSource struct {
	Stream record.Stream
	Source Source
}

// PassOver has the dispatcher's Next, Due and NextDue leave out a source whose messages cannot be read now. Of jobs and
// delayed messages they leave out only the evicted. It is not logged.
func (q *Queue) PassOver(s QueueSource) {
	if q.passedOver == nil {
		q.passedOver = map[QueueSource]bool{}
	}
	q.passedOver[s] = true
}

// ResumeSources undoes PassOver for the sources that resumes names.
func (q *Queue) ResumeSources(resumes func(QueueSource) bool) {
	maps.DeleteFunc(q.passedOver, func(s QueueSource, _ bool) bool { return resumes(s) })
}

// PassesOver reports whether PassOver holds for a source.
func (q *Queue) PassesOver(s QueueSource) bool { return len(q.passedOver) > 0 && q.passedOver[s] }

func (d *Dispatcher) passesOver(l *lane, from Source) bool {
	return d.queue.PassesOver(QueueSource{l.stream, from})
}

// holdsUpOthers reports that a lane has messages which cannot be read now, and which those of later lanes must not
// overtake.
func (d *Dispatcher) holdsUpOthers(l *lane) bool {
	if d.state.Settings.Dispatch != DispatchPriority || len(d.queue.passedOver) == 0 {
		return false
	}
	for from := range sourceCount {
		if d.passesOver(l, from) {
			return true
		}
	}
	return false
}

// sourceOf is that of a message that Next has returned, and that has no job.
func (l *lane) sourceOf(offset uint64) Source {
	switch l.deferredAt(offset) {
	case &l.delayed:
		return SourceDelayed
	case &l.blocked:
		return SourceBlocked
	}
	return SourceCursor
}
