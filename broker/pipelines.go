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
	"ayder/internal/record"
	"ayder/query"
	"ayder/raftlog"
)

// CreatePipeline ensures that a pipeline of this name and definition exists: a query or join that keeps running and
// writes each of its rows into a topic once.
func (c *Call) CreatePipeline(name string, d eval.Definition) (id uint32, created bool, err error) {
	spec, err := c.pipelineSpec(name, d)
	if err = cmp.Or(err, c.checkPipeline(name, c.broker.Engine().Pipeline([]byte(name)))); err != nil {
		return 0, false, err
	}
	err = c.write(Catalogue, func(l *Loop) (_ command, err error) {
		for _, in := range spec.Inputs {
			if t := l.engine.TopicByID(in.Topic); t != nil {
				if err := l.engine.CheckPipelineInput(t.Name()); err != nil {
					return command{}, topicError(err, t.Name())
				}
			}
		}
		if spec.Into, err = c.pipelineOutput(l, spec, &d); err != nil {
			return command{}, err
		}
		if err := l.prepareForPipeline(spec, d.Into); err != nil {
			return command{}, err
		}
		change, err := l.shard.Pipelines().Create(l.batches.openerToGrow, spec)
		cmd, err := pipelineCommand(change, err, name)
		created = change.Made != nil
		cmd.applied = func() { id = l.engine.Pipeline([]byte(name)).ID() }
		return cmd, err
	})
	return id, created, err
}

// pipelineSpec checks a definition, and finds where reading begins.
func (c *Call) pipelineSpec(name string, d eval.Definition) (*engine.PipelineSpec, error) {
	var plan *eval.Plan
	err := c.broker.pipelineWorkers.Do(c.ctx, c.Scope, func(*eval.Worker) (err error) {
		plan, err = eval.NewPlan(&c.broker.env, d)
		return err
	})
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(&d)
	switch option := plan.NewOption(); {
	case err != nil:
		return nil, problem.BadJSON.With("%v", err)
	case len(text) > engine.PipelineTextMax:
		return nil, pipelineError(engine.ErrPipelineText, name)
	case option != "" && !c.broker.options.allSupport(raftlog.FeaturePieces):
		return nil, problem.NodeConflict.With(
			"to create a pipeline with %s, all nodes must be up and upgraded", option)
	case plan.IgnoresCase() && !c.broker.options.allSupport(raftlog.FeatureIgnoreCase):
		return nil, problem.NodeConflict.With(
			"to create a pipeline with ignore_case, all nodes must be up and upgraded")
	}
	for _, s := range plan.Sources() { // an older leader would stop the pipeline for good
		if d := s.Decode; d != nil && d.SchemaText != "" {
			if err := c.requireReaders(&engine.Schema{Type: d.Type, Text: d.SchemaText}); err != nil {
				return nil, err
			}
		}
	}
	inputs, err := c.inputs(plan.Sources())
	if err != nil {
		return nil, err
	}
	spec := &engine.PipelineSpec{Name: name, Text: text}
	for _, in := range inputs {
		switch t := in.Topic(); {
		case t == nil:
			return nil, problem.BadQuery.With("a pipeline cannot read a pattern")
		case t.Mode() == engine.Rocket:
			return nil, problem.NeedsSealed.With(
				"a pipeline's inputs must be sealed topics: topic %q keeps its messages in memory only", t.Name())
		case t.Name() == d.Into:
			return nil, problem.BadQuery.With("into is %q, which is also an input of the pipeline", t.Name())
		}
		spec.Inputs = append(spec.Inputs, in.ForPipeline())
	}
	if err := c.checkOutput(d.Into); err != nil {
		return nil, err
	}
	if t := c.broker.Engine().Topic([]byte(d.Into)); t != nil && t.Compacted() && plan.Keyless() {
		return nil, problem.KeyRequired.With("topic %q is compacted, and without group_by the rows have no key", d.Into)
	}
	return spec, nil
}

// pipelineOutput finds the partition that rows go to. A missing topic is created, unless the pipeline would be refused.
func (c *Call) pipelineOutput(l *Loop, spec *engine.PipelineSpec, d *eval.Definition) (none record.Stream, _ error) {
	if err := c.checkOutput(d.Into); err != nil { // here, because a queue group may take a free name any time
		return none, err
	}
	settings := l.broker.DefaultSpec(d.Into)
	t, err := l.broker.Topic([]byte(d.Into))
	if t != nil {
		settings = t.Spec()
	}
	switch have := l.engine.Pipeline([]byte(spec.Name)); {
	case t == nil && !l.broker.options.AutoCreate:
		return none, err
	case settings.Mode == engine.Rocket:
		return none, problem.NeedsSealed.With(
			"a pipeline's output must be a sealed topic: topic %q would keep its rows in memory only", d.Into)
	case d.IntoPartition >= settings.Partitions:
		return none, problem.UnknownPartition.With("topic %q has %d partitions", d.Into, settings.Partitions)
	case t != nil:
		return t.Partition(d.IntoPartition).Stream(), nil
	case have != nil && !replaces(l.engine, spec, have):
		return none, pipelineError(engine.ErrPipelineExists, spec.Name)
	case have == nil && len(l.engine.Pipelines()) >= engine.PipelinesMax:
		return none, pipelineError(engine.ErrPipelineLimit, spec.Name)
	}
	return none, l.AutoCreate(&c.Request, []byte(d.Into), 0, nil)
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

// prepareForPipeline rejects a cycle, and deletes the failed pipeline that spec replaces.
func (l *Loop) prepareForPipeline(spec *engine.PipelineSpec, into string) error {
	if err := l.awaitPipelines(); err != nil { // one in flight may be the other half of a cycle
		return err
	}
	switch have := l.engine.Pipeline([]byte(spec.Name)); {
	case have != nil && !replaces(l.engine, spec, have): // the engine reports whether it is the same
	case closesCycle(l.engine.Pipelines(), spec):
		return problem.BadQuery.With("into is %q, which would create a cycle of pipelines", into)
	case have != nil:
		change, err := l.shard.Pipelines().Delete(l.batches.opener(aof.NoCommits), []byte(spec.Name))
		return cmp.Or(pipelineError(err, spec.Name), waitFor(change.Batch()))
	}
	return nil
}

// replaces reports whether have matches spec but has failed permanently, because one of its topics was deleted.
func replaces(e *engine.Engine, spec *engine.PipelineSpec, have *engine.Pipeline) bool {
	old := have.Spec()
	gone := func(in engine.PipelineInput) bool { return e.TopicByID(in.Topic) == nil }
	return bytes.Equal(old.Text, spec.Text) &&
		(e.TopicByID(old.Into.Topic) == nil || slices.ContainsFunc(old.Inputs, gone))
}

// closesCycle reports whether the rows of spec would come back to it through other pipelines.
func closesCycle(others []*engine.Pipeline, spec *engine.PipelineSpec) bool {
	seen := map[record.Stream]bool{spec.Into: true}
	for todo := []record.Stream{spec.Into}; len(todo) > 0; todo = todo[1:] {
		if spec.Reads(todo[0]) {
			return true
		}
		for _, p := range others {
			if into := p.Spec().Into; p.Spec().Reads(todo[0]) && !seen[into] {
				seen[into], todo = true, append(todo, into)
			}
		}
	}
	return false
}

// DeletePipeline removes a pipeline. What it has written stays.
func (c *Call) DeletePipeline(name string) error {
	return c.write(Catalogue, func(l *Loop) (command, error) {
		if err := c.checkPipeline(name, l.engine.Pipeline([]byte(name))); err != nil {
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
		return problem.PipelineExists.With("pipeline %q exists with a different definition; delete it first", name)
	case errors.Is(err, engine.ErrNoPipeline):
		return problem.UnknownPipeline.With("pipeline %q does not exist", name)
	case errors.Is(err, engine.ErrPipelineLimit):
		return problem.PipelineLimit.With("%v", err)
	case errors.Is(err, engine.ErrNoTopic), errors.Is(err, engine.ErrNoPartition):
		return problem.UnknownTopic.With("a topic of the pipeline was deleted")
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

func (r *Request) checkOutput(topic string) error {
	_, output := r.pipelineRoles()
	return output.CheckTopic([]byte(topic))
}

func (r *Request) canAccessPipeline(p *engine.Pipeline) bool {
	inputs, output := r.pipelineRoles()
	foreign := func(s *query.Source) bool { return !inputs.CanAccess(s.Topic) }
	plan, err := eval.ReadPlan(p.Spec().Text)
	return err == nil && output.CanAccess(plan.Into) && !slices.ContainsFunc(plan.Sources(), foreign)
}

// Pipelines are those whose topics the token can access, by name.
func (c *Call) Pipelines() ([]PipelineStatus, error) {
	var all []PipelineStatus
	for _, l := range c.broker.owners {
		read := func(p *engine.Pipeline) (steps int) {
			if c.broker.owner(p.Spec().Into) != l || l.engine.PipelineByID(p.ID()) == nil {
				return 0
			}
			s := l.pipelines.status(p)
			all = append(all, s)
			return len(s.Inputs)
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
	foreign := func(s PipelineStatus) bool { return c.HasPrefix() && !c.canAccessPipeline(s.Pipeline) }
	return slices.DeleteFunc(all, foreign), nil
}

// Pipeline finds one by its name.
func (c *Call) Pipeline(name string) (s PipelineStatus, err error) {
	p, err := find(c, func() (*engine.Pipeline, error) {
		if p := c.broker.Engine().Pipeline([]byte(name)); p != nil {
			return p, nil
		}
		return nil, pipelineError(engine.ErrNoPipeline, name)
	})
	if err = cmp.Or(c.checkPipeline(name, p), err); err != nil {
		return s, err
	}
	err = c.on(c.broker.owner(p.Spec().Into), func(l *Loop) { s = l.pipelines.status(p) })
	if c.broker.Engine().PipelineByID(p.ID()) == nil { // its progress may be gone too
		err = pipelineError(engine.ErrNoPipeline, name)
	}
	return s, err
}
