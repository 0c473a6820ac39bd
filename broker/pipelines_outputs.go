package broker

import (
	"cmp"
	"slices"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
)

// A pipeline writes to its output and to its dead-letter topic. Both are created if they are missing, but only once
// nothing else would refuse the pipeline. Until then, a missing topic has the zero Stream.

// checkOutputs refuses outputs that the token may not use, or that do not suit the plan.
func (c *Call) checkOutputs(plan *eval.Plan) error {
	for i, name := range plan.Outputs() {
		if slices.ContainsFunc(plan.Reads(), func(s *query.Source) bool { return s.Topic == name && name != "" }) {
			return problem.BadQuery.With("%s is %q, which is also an input of the pipeline", outputMembers[i], name)
		}
		if err := c.checkOutput(name); err != nil {
			return err
		}
	}
	into, dead := c.Engine.Topic([]byte(plan.Into)), c.Engine.Topic([]byte(plan.DeadLetterTopic))
	switch {
	case plan.DeadLetterTopic == plan.Into:
		return problem.BadQuery.With("dead_letter_topic must differ from into")
	case into != nil && into.Compacted() && plan.Keyless():
		grouping := "group_by"
		if plan.SQL != "" {
			grouping = "a column named _key, or a column in GROUP BY,"
		}
		return problem.KeyRequired.With("topic %q is compacted, and without %s the rows have no key",
			plan.Into, grouping)
	case dead != nil && dead.MayHaveHoles():
		return problem.CompactionConflict.With("topic %q cannot take dead letters: it is or was compacted", dead.Name())
	}
	return nil
}

// outputMembers are what a request calls the Outputs of its plan.
var outputMembers = [...]string{"into", "dead_letter_topic"}

func (r *Request) checkOutput(topic string) error {
	_, output := r.pipelineRoles()
	return output.CheckTopic([]byte(topic))
}

// findOutputs sets the streams that spec writes to.
func (c *Call) findOutputs(l *Loop, plan *eval.Plan, spec *engine.PipelineSpec) (err error) {
	spec.Into, err = c.findOutput(l, plan.Into, plan.IntoPartition)
	if err == nil && plan.DeadLetterTopic != "" {
		spec.DeadLetters, err = c.findOutput(l, plan.DeadLetterTopic, 0)
	}
	return cmp.Or(err, plan.CheckOutput(l.engine.Topic([]byte(plan.Into))))
}

// findOutput returns the zero Stream for a topic that is missing and can be created.
func (c *Call) findOutput(l *Loop, topic string, partition uint32) (none record.Stream, _ error) {
	if err := c.checkOutput(topic); err != nil { // again, because a queue group may take a free name any time
		return none, err
	}
	settings := l.broker.DefaultSpec(topic)
	t, err := l.broker.Topic([]byte(topic))
	if t != nil {
		settings = t.Spec()
	}
	switch {
	case t == nil && !l.broker.options.AutoCreate:
		return none, err
	case settings.Mode == engine.Rocket:
		return none, problem.NeedsSealed.With(
			"a pipeline's output must be a sealed topic: topic %q would keep its rows in memory only", topic)
	case partition >= settings.Partitions:
		return none, problem.UnknownPartition.With("topic %q has %d partitions", topic, settings.Partitions)
	case t == nil:
		return none, nil
	}
	return t.Partition(partition).Stream(), nil
}

// prepareOutputs rejects a cycle, and creates a missing topic, for which it returns a *Wait. No change of a pipeline
// may be in flight, since it may be the other half of a cycle.
func (c *Call) prepareOutputs(l *Loop, plan *eval.Plan, spec *engine.PipelineSpec) error {
	if err := c.prepareCompacted(l, plan, spec); err != nil {
		return err
	}
	own := pipelineEnds{inputs: spec.Inputs}
	for i, name := range plan.Outputs() {
		own.outputs = append(own.outputs, pipelineOutput{topic: name, stream: outputStreams(spec)[i]})
	}
	own.outputs[0].spread = spec.ByKey
	others := otherPipelines(l.engine, spec.Name)
	for i, out := range own.outputs {
		if own.readsAgain(out, others) {
			return problem.BadQuery.With("%s is %q, which would create a cycle of pipelines",
				outputMembers[i], out.topic)
		}
	}
	for i, out := range own.outputs {
		if out.stream.Topic == 0 {
			return l.autoCreate(&c.Request, plan.OutputSpec(i, l.broker.DefaultSpec(out.topic)), 0, nil)
		}
	}
	return nil
}

func outputStreams(spec *engine.PipelineSpec) [2]record.Stream {
	return [...]record.Stream{spec.Into, spec.DeadLetters}
}

// pipelineOutput has the topic's name too, because a pattern may match it before it exists.
type pipelineOutput struct {
	topic  string
	stream record.Stream
	spread bool // rows may go to any partition
}

// pipelineEnds is what a pipeline reads and writes.
type pipelineEnds struct {
	inputs  []engine.PipelineInput
	outputs []pipelineOutput
}

// otherPipelines returns the ends of all pipelines but one.
func otherPipelines(e *engine.Engine, except string) (all []pipelineEnds) {
	for _, p := range e.Pipelines() {
		if p.Spec().Name != except {
			all = append(all, endsOf(e, p.Spec()))
		}
	}
	return all
}

func endsOf(e *engine.Engine, spec *engine.PipelineSpec) pipelineEnds {
	ends := pipelineEnds{inputs: spec.Inputs}
	for _, s := range outputStreams(spec) {
		if t := e.TopicByID(s.Topic); t != nil {
			ends.outputs = append(ends.outputs, pipelineOutput{t.Name(), s, spec.ByKey && s == spec.Into})
		}
	}
	return ends
}

func (p *pipelineEnds) reads(from pipelineOutput) bool {
	own := func(out pipelineOutput) bool { return out.topic == from.topic }
	return slices.ContainsFunc(p.inputs, func(in engine.PipelineInput) bool {
		if in.Pattern != nil {
			return in.Pattern.Matches(from.topic) && !slices.ContainsFunc(p.outputs, own)
		}
		return in.Topic == from.stream.Topic && (in.All || from.spread || in.Partition == from.stream.Partition)
	})
}

// readsAgain reports whether what p writes to one of its outputs would come back to it through other pipelines.
func (p *pipelineEnds) readsAgain(out pipelineOutput, others []pipelineEnds) bool {
	reached := make([]bool, len(others))
	for todo := []pipelineOutput{out}; len(todo) > 0; todo = todo[1:] {
		if p.reads(todo[0]) {
			return true
		}
		for i := range others {
			if !reached[i] && others[i].reads(todo[0]) {
				reached[i], todo = true, append(todo, others[i].outputs...)
			}
		}
	}
	return false
}
