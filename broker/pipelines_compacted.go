package broker

import (
	"slices"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/raftlog"
)

// Only some pipelines can read a compacted topic. The catalogue's loop checks that when a pipeline is defined, and when
// compaction is turned on.

// prepareCompacted refuses a plan that cannot follow a compacted input. It creates a missing output as a compacted
// topic if deletions can reach that, and then returns a *Wait.
func (c *Call) prepareCompacted(l *Loop, plan *eval.Plan, spec *engine.PipelineSpec) error {
	input, why := plan.CheckCompacted(l.engine, spec, l.engine.CompactedSoon)
	switch {
	case input == nil:
		return nil
	case why != "":
		return problem.CompactionConflict.With("topic %q is or was compacted, so %s", input.Name(), why)
	}
	err := l.broker.Require(raftlog.VersionCompactedInputs)
	if err != nil || spec.Into.Topic != 0 || !input.Compacted() || !plan.KeepsKeys() {
		return err
	}
	into := l.broker.DefaultSpec(plan.Into)
	into.Compaction = engine.DefaultCompaction()
	return l.autoCreate(&c.Request, into, 0, nil)
}

// pipelinePlans are parsed in advance, which may take too long for a loop.
type pipelinePlans map[*engine.Pipeline]*eval.Plan

// plansBeforeCompaction has the pipelines that name a topic, unless that is compacted already.
func (c *Call) plansBeforeCompaction(name string) pipelinePlans {
	plans, t := pipelinePlans{}, c.Engine.Topic([]byte(name))
	for _, p := range c.Engine.Pipelines() {
		if t == nil || t.Compacted() || !namesTopic(p.Spec(), t) {
			continue
		}
		if plan, err := eval.ReadPlan(p.Spec().Text); err == nil {
			plans[p] = plan
		}
	}
	return plans
}

func namesTopic(spec *engine.PipelineSpec, t *engine.Topic) bool {
	return spec.Into.Topic == t.ID() ||
		slices.ContainsFunc(spec.Inputs, func(in engine.PipelineInput) bool { return in.Topic == t.ID() })
}

// checkPipelinesFollow refuses to compact a topic if a pipeline would then go wrong.
func (c *Call) checkPipelinesFollow(t *engine.Topic, plans pipelinePlans) error {
	compacted := func(other *engine.Topic) bool { return other.ID() == t.ID() || c.Engine.CompactedSoon(other) }
	for _, p := range c.Engine.Pipelines() {
		if !namesTopic(p.Spec(), t) {
			continue
		}
		input, why := t, "it has just changed, or its definition cannot be read; try again"
		if plan := plans[p]; plan != nil {
			input, why = plan.CheckCompacted(c.Engine, p.Spec(), compacted)
		}
		switch {
		case why != "" && !c.CanSee(p):
			return errUnseenPipeline(t)
		case why != "":
			return problem.CompactionConflict.With("topic %q cannot be compacted: in pipeline %q, %s",
				t.Name(), p.Spec().Name, why)
		case input != nil:
			if err := c.broker.Require(raftlog.VersionCompactedInputs); err != nil {
				return err
			}
		}
	}
	return nil
}

func errUnseenPipeline(t *engine.Topic) error {
	return problem.CompactionConflict.With("topic %q cannot be compacted: a pipeline needs all its messages", t.Name())
}
