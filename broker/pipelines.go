package broker

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
)

// CreatePipeline ensures that a pipeline of this name and definition exists: a query or join that keeps running and
// writes each of its rows into a topic once.
func (c *Call) CreatePipeline(name string, d eval.Definition) (id uint32, created bool, err error) {
	plan, spec, err := c.planPipeline(name, d)
	if err == nil {
		spec.Inputs, err = c.pipelineInputs(plan)
	}
	if err == nil {
		err = cmp.Or(c.checkLookups(plan), c.checkOutputs(plan),
			c.checkPipeline(name, c.broker.Engine().Pipeline([]byte(name))))
	}
	if err != nil {
		return 0, false, err
	}
	if have := c.broker.Engine().Pipeline([]byte(name)); have != nil && plan.Respells(have.Spec().Text) {
		spec.Text = have.Spec().Text
	}
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		change, isNew, err := c.createPipeline(l, plan, spec)
		cmd, err := pipelineCommand(change, err, name)
		created = isNew
		cmd.applied = func() { id = l.engine.Pipeline([]byte(name)).ID() }
		return cmd, err
	})
	return id, created, err
}

// createPipeline is the step of CreatePipeline.
func (c *Call) createPipeline(
	l *Loop, plan *eval.Plan, spec *engine.PipelineSpec,
) (none engine.Change, created bool, _ error) {
	if err := cmp.Or(c.findOutputs(l, plan, spec), l.awaitPipelines()); err != nil {
		return none, false, err
	}
	have := l.engine.Pipeline([]byte(spec.Name))
	switch {
	case have == nil && len(l.engine.Pipelines()) >= engine.PipelinesMax:
		return none, false, engine.ErrPipelineLimit
	case have == nil:
	case !bytes.Equal(have.Spec().Text, spec.Text):
		return none, false, engine.ErrPipelineExists
	case eval.HasLostTopic(l.engine, have.Spec()):
	case !slices.EqualFunc(have.Spec().Inputs, spec.Inputs, samePattern):
		return none, false, problem.PipelineExists.With("pipeline %q exists, but its pattern has the rights of "+
			"another token, or of an earlier time; to read other topics, delete it first", spec.Name)
	case have.Spec().DeadLetters == spec.DeadLetters && (plan.DeadLetterTopic == "" || spec.DeadLetters.Topic != 0) &&
		pipelineMayRun(l.engine, c.broker.successors(), have):
		return none, false, nil
	default: // it has lost its dead-letter topic or its rights, which is no reason to write all rows again
		change, err := c.redefinePipeline(l, plan, spec, have, false)
		return change, false, err
	}
	spec.ByKey = l.engine.Compacted(spec.Into) && !plan.NamesPartition() && l.broker.env.Upgraded()
	if err := c.prepareOutputs(l, plan, spec); err != nil {
		return none, false, err
	}
	if have != nil {
		change, err := l.shard.Pipelines().Delete(l.batches.opener(aof.NoCommits), []byte(spec.Name))
		return none, false, cmp.Or(err, waitFor(change.Batch()))
	}
	change, err := l.shard.Pipelines().Create(l.batches.openerToGrow, spec)
	return change, change.Made != nil, err
}

func samePattern(a, b engine.PipelineInput) bool { return a.Pattern.Equal(b.Pattern) }

// planPipeline checks a definition by itself. The spec has no topics yet.
func (c *Call) planPipeline(name string, d eval.Definition) (plan *eval.Plan, _ *engine.PipelineSpec, _ error) {
	err := c.broker.pipelineWorkers.Do(c.ctx, c.Scope, func(*eval.Worker) (err error) {
		plan, err = eval.NewPlan(&c.broker.env, d, func(s *engine.Schema) error {
			return c.checkSchema(s, c.broker.formOf)
		})
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	text, err := json.Marshal(&d)
	switch {
	case err != nil:
		return nil, nil, problem.BadJSON.With("%v", err)
	case len(text) > engine.PipelineTextMax:
		return nil, nil, pipelineError(engine.ErrPipelineText, name)
	}
	return plan, &engine.PipelineSpec{Name: name, Text: text, Creator: engine.PipelineCreator(c.Creator())}, nil
}

// pipelineInputs finds where reading begins.
func (c *Call) pipelineInputs(plan *eval.Plan) (found []engine.PipelineInput, _ error) {
	inputs, err := c.inputs(plan.Sources())
	if err != nil {
		return nil, err
	}
	for _, in := range inputs {
		if t := in.Topic(); t != nil && t.Mode() == engine.Rocket {
			return nil, problem.NeedsSealed.With(
				"a pipeline's inputs must be sealed topics: topic %q keeps its messages in memory only", t.Name())
		}
		found = append(found, in.ForPipeline())
	}
	return found, nil
}

// checkLookups refuses tables that the token may not read, that are missing, or that are not compacted.
func (c *Call) checkLookups(plan *eval.Plan) error {
	inputs, err := c.findInputs(plan.Lookups())
	for i := 0; i < len(inputs) && err == nil; i++ {
		err = plan.CheckLookup(i, &inputs[i])
	}
	return err
}

// awaitPipelines returns a *Wait while a change to the list of pipelines is in flight.
func (l *Loop) awaitPipelines() error {
	for c := range l.batches.uncommitted {
		if c.pipelines && c.term == l.term.number {
			return &Wait{batch: c.batch}
		}
	}
	return nil
}

// hasLostDeadTopic reports whether a pipeline's dead-letter topic was deleted. A new one of that name does not count.
func hasLostDeadTopic(e *engine.Engine, spec *engine.PipelineSpec) bool {
	return spec.DeadLetters.Topic != 0 && e.TopicByID(spec.DeadLetters.Topic) == nil
}

// DeletePipeline removes a pipeline. What it has written stays.
func (c *Call) DeletePipeline(name string) error {
	return c.write(Catalogue, func(l *Loop) (command, error) {
		p := l.engine.Pipeline([]byte(name))
		if err := c.checkPipeline(name, p); err != nil && (p == nil || !c.canDeleteOrphan(c.broker.successors(), p)) {
			return command{}, err
		}
		change, err := l.shard.Pipelines().Delete(l.batches.opener(aof.NoCommits), []byte(name))
		return pipelineCommand(change, err, name)
	})
}

func pipelineCommand(change engine.Change, err error, name string) (command, error) {
	if change.Made != nil {
		change.Made.Tag.(*pendingBatch).pipelines = true
	}
	return command{batch: change.Made}, cmp.Or(pipelineError(err, name), waitFor(change.Pending))
}

func pipelineError(err error, name string) error {
	switch {
	case errors.Is(err, engine.ErrPipelineExists):
		return problem.PipelineExists.With(
			"pipeline %q exists with a different definition; replace it, or delete it first", name)
	case errors.Is(err, engine.ErrNoPipeline):
		return problem.UnknownPipeline.With("pipeline %q does not exist", name)
	case errors.Is(err, engine.ErrPipelineLimit):
		return problem.PipelineLimit.With("%v", err)
	case errors.Is(err, engine.ErrNoTopic), errors.Is(err, engine.ErrNoPartition):
		return problem.UnknownTopic.With("a topic of the pipeline was deleted")
	case errors.As(err, new(engine.ConflictError)):
		return problem.CompactionConflict.With("%v", err)
	case errors.Is(err, engine.ErrPipelineText), errors.Is(err, engine.ErrPipelineInputs),
		errors.Is(err, engine.ErrPipelineName):
		return problem.BadQuery.With("%v", err)
	}
	return err
}

// checkPipeline reports whether the token can access all topics of the pipeline of that name, which is p. If there is
// none, a name in another tenant's prefix is refused alike, so that it can be neither taken nor probed.
func (r *Request) checkPipeline(name string, p *engine.Pipeline) error {
	_, output := r.pipelineRoles()
	if (p == nil && output.isOthersName(name, auth.Admin)) || (p != nil && r.HasPrefix() && !r.canAccessPipeline(p)) {
		return problem.Forbidden.With("the token has no access to pipeline %q", name)
	}
	return nil
}

func (r *Request) canAccessPipeline(p *engine.Pipeline) bool {
	inputs, output := r.pipelineRoles()
	return reachesPipeline(inputs, output, p)
}

// reachesPipeline reports whether one request can access all that p reads, and the other all that it writes.
func reachesPipeline(inputs, output *Request, p *engine.Pipeline) bool {
	writes, reads, ok := eval.ReadNames(p.Spec().Text)
	if !ok || !output.CanAccessAll(writes) {
		return false
	}
	for i, in := range p.Spec().Inputs {
		if !inputs.Reach().hasInput(reads[i], in.Pattern) {
			return false
		}
	}
	return inputs.CanAccessAll(reads[len(p.Spec().Inputs):]) // its lookups
}

// Pipelines are those whose topics the token can access, by name. They lack the lists of partitions and topics, which
// each pattern could have thousands of.
func (c *Call) Pipelines() ([]PipelineStatus, error) {
	var all []PipelineStatus
	for _, l := range c.broker.owners {
		read := func(p *engine.Pipeline) (steps int) {
			if c.broker.owner(p.Spec().Into) != l || l.engine.PipelineByID(p.ID()) == nil {
				return 0
			}
			s := l.pipelines.status(p)
			steps = len(s.Inputs)
			if slices.ContainsFunc(p.Spec().Inputs, func(in engine.PipelineInput) bool { return in.Pattern != nil }) {
				steps = walkSteps // it has looked at every topic
			}
			s.Inputs, s.Ignored = nil, nil
			s.Progress.Positions = nil
			all = append(all, s)
			return steps
		}
		for left := l.engine.Pipelines(); len(left) > 0; {
			n, err := visitSome(c, l, left, read)
			if err != nil {
				return nil, err
			}
			left = left[n:]
		}
	}
	slices.SortFunc(all, func(a, b PipelineStatus) int { return cmp.Compare(a.Spec().Name, b.Spec().Name) })
	foreign := func(s PipelineStatus) bool { return !c.CanSee(s.Pipeline) }
	return slices.DeleteFunc(all, foreign), nil
}

// findPipeline refuses one that the token cannot access.
func (c *Call) findPipeline(name string) (*engine.Pipeline, error) {
	p, err := find(c, func() (*engine.Pipeline, error) {
		if p := c.broker.Engine().Pipeline([]byte(name)); p != nil {
			return p, nil
		}
		return nil, pipelineError(engine.ErrNoPipeline, name)
	})
	return p, cmp.Or(c.checkPipeline(name, p), err)
}

// Pipeline finds one by its name.
func (c *Call) Pipeline(name string) (s PipelineStatus, err error) {
	p, err := c.findPipeline(name)
	if err != nil {
		return s, err
	}
	err = c.on(c.broker.owner(p.Spec().Into), func(l *Loop) { s = l.pipelines.status(p) })
	if c.broker.Engine().PipelineByID(p.ID()) == nil { // its progress may be gone too
		err = pipelineError(engine.ErrNoPipeline, name)
	}
	return s, err
}
