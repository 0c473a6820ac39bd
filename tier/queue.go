package tier

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"ayder/broker"
)

// queue decides whose turn it is. Half of the runners take the topic that has waited longest, so that none starves.
// The others take only topics with an upload or an eviction due, the most urgent first, so that neither many quiet
// topics nor listings and scrubs hold up a busy one. It belongs to one goroutine.
type queue struct {
	*Service
	term   *term
	report *broker.Runner

	fairTurns, urgentTurns chan *topic
	ended                  chan *topic

	byWait    list.List
	byUrgency []ranked // the most urgent last; some may have had their turn
}

type ranked struct {
	*topic
	urgency float64
}

func byUrgency(a, b ranked) int { return cmp.Compare(a.urgency, b.urgency) }

// placeInQueue is the queue's part of a topic.
type placeInQueue struct {
	waits *list.Element // nil unless it does
	busy  bool
	again bool // a round has begun during its turn
}

func (q *queue) run() {
	for {
		fair, urgent := q.longestWaiting(), q.mostUrgent()
		select {
		case <-q.term.ctx.Done():
			return
		case <-q.term.work:
			q.round()
		case t := <-q.ended:
			q.end(t)
		case offer(q.urgentTurns, urgent) <- urgent:
			q.begin(urgent)
		case offer(q.fairTurns, fair) <- fair:
			q.begin(fair)
		}
	}
}

// offer returns a channel that blocks for ever if there is no topic.
func offer(turns chan *topic, t *topic) chan *topic {
	if t == nil {
		return nil
	}
	return turns
}

func (q *queue) longestWaiting() *topic {
	if first := q.byWait.Front(); first != nil {
		return first.Value.(*topic)
	}
	return nil
}

func (q *queue) mostUrgent() *topic {
	for n := len(q.byUrgency); n > 0; n-- {
		if t := q.byUrgency[n-1].topic; t.waits != nil {
			return t
		}
		q.byUrgency = q.byUrgency[:n-1]
	}
	return nil
}

// round has each topic wait for a turn, and ranks them anew.
func (q *queue) round() {
	q.term.dueAt.Store(int64(never))
	q.byUrgency = q.byUrgency[:0]
	failing := false
	for m := range q.report.Engine.Manifests() {
		t := q.term.topic(m)
		failing = failing || t.known().failure != ""
		if t.busy {
			t.again = true
		} else if r := q.add(t); r.urgency > 0 {
			q.byUrgency = append(q.byUrgency, r)
		}
	}
	slices.SortStableFunc(q.byUrgency, byUrgency)
	if !failing {
		q.report.Report(broker.RunnerRunning, "")
	}
}

// add leaves out a topic that pauses after a failure, unless an erasure has been asked for since.
func (q *queue) add(t *topic) ranked {
	known := t.known()
	if q.steady() < t.retryAt && known.erasureTried == q.term.erasures.Load() {
		q.wakeAt(t.retryAt)
		return ranked{}
	}
	if t.waits == nil {
		t.waits = q.byWait.PushBack(t)
	}
	e := q.report.Engine
	source := e.TopicByID(t.id)
	rule, on := ruleOf(e, source)
	if !on {
		return ranked{}
	}
	return ranked{t, q.plan(e, q.report.Broker(), source, rule, known.backlog).urgency(e.Manifest(t.id))}
}

func (q *queue) begin(t *topic) {
	q.byWait.Remove(t.waits)
	t.placeInQueue = placeInQueue{busy: true}
}

func (q *queue) end(t *topic) {
	t.busy = false
	if !t.again && t.dueAt > q.steady() {
		q.wakeAt(t.dueAt)
	} else if r := q.add(t); r.urgency > 0 {
		i, _ := slices.BinarySearchFunc(q.byUrgency, r, byUrgency)
		q.byUrgency = slices.Insert(q.byUrgency, i, r)
	}
}

// wakeAt has the watcher begin a round by then.
func (q *queue) wakeAt(at time.Duration) {
	if int64(at) < q.term.dueAt.Load() {
		q.term.dueAt.Store(int64(at))
		q.alarm.Ring()
	}
}
