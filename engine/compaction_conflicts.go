package engine

import (
	"fmt"
	"slices"
	"sync"

	"ayder/internal/record"
)

// conflicts keeps compaction away from the topics that queue groups read, where a job must not vanish. The two are
// decided by different shards, so each checks for the other and enters itself under one lock.
type conflicts struct {
	mu         sync.Mutex
	queues     map[*Queue]queueTopics
	compacting map[uint32]string // the names of topics whose compaction is in flight, by id
}

// queueTopics are the topics that a queue group reads, or may come to read.
type queueTopics struct {
	group string
	own   uint32
	held  []uint32  // those that have been given its dead letters
	dead  [2]string // its dead-letter topic, and that of settings in flight
}

// ConflictError says why compaction cannot be combined with something else.
type ConflictError string

// Error implements error.
func (e ConflictError) Error() string { return string(e) }

func conflict(format string, args ...any) error { return ConflictError(fmt.Sprintf(format, args...)) }

// listTopics must follow each change of the group's dead-letter topic. The caller holds the lock.
func (c *conflicts) listTopics(q *Queue, coming string) {
	if q.deadTopic == "" && coming == "" {
		delete(c.queues, q)
		return
	}
	held := []uint32{q.state.move.Stream.Topic}
	for i := range q.state.dead {
		held = append(held, q.state.dead[i].stream.Topic)
	}
	c.queues[q] = queueTopics{q.state.Name, q.state.Topic, held, [2]string{q.deadTopic, coming}}
}

func (c *conflicts) update(q *Queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listTopics(q, "")
}

// admitQueue enters a group of t that is about to get that dead-letter topic.
func (e *Engine) admitQueue(q *Queue, t *Topic, dead string) error {
	e.conflicts.mu.Lock()
	defer e.conflicts.mu.Unlock()
	err := e.needsAll(t.Name(), "have queue groups")
	if err == nil {
		err = e.needsAll(dead, "take dead letters")
	}
	if err == nil {
		e.conflicts.listTopics(q, dead)
	}
	return err
}

// CompactedSoon reports whether a topic is compacted, or about to be. Any goroutine may ask.
func (e *Engine) CompactedSoon(t *Topic) bool {
	e.conflicts.mu.Lock()
	defer e.conflicts.mu.Unlock()
	_, coming := e.conflicts.compacting[t.id]
	return coming || e.Compacted(record.Stream{Topic: t.id})
}

// ReadsByPattern reports whether a pattern of a pipeline reads a topic now. Any goroutine may ask.
func (e *Engine) ReadsByPattern(p *PipelineSpec, t *Topic) bool {
	for source := range p.Inputs {
		if reads, _ := e.PipelineReads(p, source, t); reads && p.Inputs[source].Pattern != nil {
			return true
		}
	}
	return false
}

func (e *Engine) needsAll(name, use string) error {
	t := e.Topic([]byte(name))
	holes := t != nil && t.MayHaveHoles()
	for _, coming := range e.conflicts.compacting {
		holes = holes || coming == name
	}
	if holes {
		return conflict("topic %q cannot %s: it is or was compacted, so messages may be missing", name, use)
	}
	return nil
}

// admitCompaction enters a topic, which may be new, whose compaction is about to be turned on. The caller must judge
// the pipelines that name it, since that depends on their queries.
func (e *Engine) admitCompaction(id uint32, name string) error {
	const not = "topic %q cannot be compacted: "
	t := e.TopicByID(id)
	if t != nil && t.spec.OnlyUnfinished {
		return t.spec.checkUnfinished(true)
	}
	if t != nil {
		if why := e.whyTierForbidsCompaction(t); why != "" {
			return conflict(not+"%s", name, why)
		}
	}
	for _, p := range e.Pipelines() {
		if p.spec.DeadLetters.Topic == id {
			return conflict(not+"a pipeline keeps its dead letters there", name)
		}
		if t != nil && e.ReadsByPattern(&p.spec, t) { // patterns leave a new one out
			return conflict(not+"the pattern of pipeline %q needs all its messages", name, p.spec.Name)
		}
	}
	e.conflicts.mu.Lock()
	defer e.conflicts.mu.Unlock()
	for _, q := range e.conflicts.queues {
		switch {
		case q.own == id:
			return conflict(not+"its queue group %q would lose jobs", name, q.group)
		case e.TopicByID(q.own) != nil && (slices.Contains(q.held, id) || slices.Contains(q.dead[:], name)):
			return conflict(not+"a queue group keeps its dead letters there", name) // it may be another tenant's
		}
	}
	e.conflicts.compacting[id] = name
	return nil
}

// clearPending forgets the compaction in flight of a topic, or of all topics if id is 0.
func (c *conflicts) clearPending(id uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.compacting, id)
	if id == 0 {
		clear(c.compacting)
	}
}
