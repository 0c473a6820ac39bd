package eval

import (
	"slices"

	"ayder/engine"
	"ayder/internal/record"
)

// passesTombstones reports whether one may delete a row: in the output, or in that of a later pipeline of a chain.
// Elsewhere it would only surprise consumers, who expect JSON.
func (r *Executor) passesTombstones() bool {
	if r.deletes == nil {
		r.deletes = new(r.leadsToCompacted())
	}
	return *r.deletes
}

func (r *Executor) leadsToCompacted() bool {
	e := r.env.Engine
	for outputs, i := []record.Stream{r.pipe.Spec().Into}, 0; i < len(outputs); i++ {
		topic := e.TopicByID(outputs[i].Topic)
		if topic == nil {
			continue
		} else if topic.Compacted() {
			return true
		}
		for _, p := range e.Pipelines() {
			spec := p.Spec()
			if !readsAnywhere(e, spec, topic) || slices.Contains(outputs, spec.Into) {
				continue
			}
			if plan, err := ReadPlan(spec.Text); err == nil && !plan.Remembers() {
				outputs = append(outputs, spec.Into)
			}
		}
	}
	return false
}

func readsAnywhere(e *engine.Engine, spec *engine.PipelineSpec, t *engine.Topic) bool {
	for source := range spec.Inputs {
		if PipelineReads(e, spec, source, t) {
			return true
		}
	}
	return false
}

// tombstoneWarning says that deletions do not reach a compacted output.
func (r *Executor) tombstoneWarning() []string {
	if !r.keysByValue || r.watch.Tombstones == 0 || !r.env.Engine.Compacted(r.pipe.Spec().Into) {
		return nil
	}
	return []string{"tombstones delete no rows of its output, because its column _key is not made of the message's " +
		"key alone; leave that column out, or write it as in _key.id AS _key"}
}
