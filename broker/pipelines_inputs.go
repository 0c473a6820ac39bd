package broker

import (
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

// pipelineInputs are the subscriptions that wake a pipeline.
type pipelineInputs struct {
	inputs    map[record.Stream]*Subscription
	followed  [engine.PipelineInputsMax]uint32 // partitions of a topic, or the last topic that a pattern has seen
	catalogue Subscription                     // of a pipeline with a pattern
}

func (p *pipeline) unsubscribe() {
	for _, sub := range p.inputs {
		p.loop.Unsubscribe(sub)
	}
	clear(p.inputs)
	p.loop.Unsubscribe(&p.catalogue)
}

// subscribe follows the partitions that the pipeline's topics have now, and returns how many it has looked at. It is
// not done if that is walkSteps or more.
func (p *pipeline) subscribe() (steps int) {
	if p.state == stateFailed {
		return 0
	}
	spec := p.Spec()
	if p.loop.engine.Partition(spec.Into) == nil {
		p.fail("the output topic was deleted")
		return 0
	}
	for i := range spec.Inputs {
		if spec.Inputs[i].Pattern != nil {
			steps += p.subscribeToPattern(i)
			continue
		}
		t := p.loop.engine.TopicByID(spec.Inputs[i].Topic)
		if t == nil {
			p.fail("an input topic was deleted")
			break
		}
		if t.Partitions() == p.followed[i] {
			continue
		}
		p.followed[i] = t.Partitions()
		for _, s := range eval.Streams(p.loop.engine, &spec.Inputs[i]) {
			steps++
			p.subscribeTo(s, p.notify)
			p.notified = true
		}
	}
	return steps
}

func (p *pipeline) subscribeTo(s record.Stream, notify func()) {
	if p.inputs[s] == nil {
		p.inputs[s] = new(Subscription)
		p.loop.Subscribe(p.inputs[s], s, notify)
	}
}

// subscribeToPattern looks only at new topics, since each of the others tells its own subscribers of a change.
func (p *pipeline) subscribeToPattern(source int) (steps int) {
	l := p.loop
	if p.catalogue.feed == nil {
		l.Subscribe(&p.catalogue, Catalogue, func() {
			if l.engine.TopicChanges() != l.pipelines.topicChanges {
				l.pipelines.reconcileIn(nextTurn)
			}
		})
	}
	for t := range l.engine.TopicsAfter(p.followed[source]) {
		steps++
		if eval.PipelineReads(l.engine, p.Spec(), source, t) {
			steps += p.subscribeToTopic(t)
			p.notified = true
		}
		p.followed[source] = t.ID()
		if steps >= walkSteps {
			break
		}
	}
	return steps
}

func (p *pipeline) subscribeToTopic(t *engine.Topic) (steps int) {
	for n := range t.Partitions() {
		s := t.Partition(n).Stream()
		p.subscribeTo(s, func() {
			switch now := p.loop.engine.TopicByID(s.Topic); {
			case now == nil:
				p.loop.Unsubscribe(p.inputs[s])
				delete(p.inputs, s)
			case s.Partition == 0 && p.inputs[now.Partition(now.Partitions()-1).Stream()] == nil:
				p.subscribeToTopic(now)
			}
			p.notify()
		})
	}
	return int(t.Partitions())
}
