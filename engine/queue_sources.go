package engine

import (
	"maps"

	"ayder/internal/record"
)

// QueueSource is where a queue group takes from: a partition's new messages, or else its evicted jobs that are due.
type QueueSource struct {
	Stream record.Stream
	New    bool
}

// PassOver has the dispatcher's Next, Due and NextDue leave out a source whose messages cannot be read now. It is not
// logged.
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

func (d *Dispatcher) passesOver(l *lane, isNew bool) bool {
	return d.queue.PassesOver(QueueSource{l.stream, isNew})
}
