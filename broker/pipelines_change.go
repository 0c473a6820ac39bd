package broker

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
)

// PausePipeline stops a pipeline until it is resumed. It keeps its position and its open windows.
func (c *Call) PausePipeline(name string) (*engine.Pipeline, error) {
	return c.changePipeline(name, func(l *Loop, _ *engine.Pipeline) (engine.Change, error) {
		return l.updatePipeline(name, engine.PipelineUpdate{Paused: true})
	})
}

// ResumePipeline lets a paused pipeline go on, and starts a failed one again, perhaps without the message that has
// failed it.
func (c *Call) ResumePipeline(name string, skipMessage bool) (*engine.Pipeline, error) {
	p, err := c.changePipeline(name, func(l *Loop, p *engine.Pipeline) (none engine.Change, _ error) {
		switch {
		case c.HasPrefix() && !c.As(auth.Read|auth.Admin).canAccessPipeline(p):
			return none, problem.Forbidden.With("to resume a pipeline, the token must be able to read its inputs")
		case eval.HasLostTopic(l.engine, p.Spec()):
			return none, errLostTopic
		case hasLostDeadTopic(l.engine, p.Spec()):
			return none, problem.PipelineConflict.With("the pipeline's dead-letter topic was deleted; " +
				"repeat its creation, or replace it")
		case skipMessage && p.Spec().Paused:
			return none, problem.PipelineConflict.With("pipeline %q is paused; resume it without skip_message", name)
		}
		return l.updatePipeline(name, engine.PipelineUpdate{})
	})
	if err != nil {
		return nil, err
	}
	return p, c.retryPipeline(p, skipMessage)
}

var errLostTopic = problem.PipelineConflict.With(
	"the pipeline's input or output was deleted, so it cannot go on; create it again")

func (c *Call) retryPipeline(p *engine.Pipeline, skipMessage bool) error {
	var refused error
	err := c.on(c.broker.owner(p.Spec().Into), func(l *Loop) { refused = l.pipelines.retry(p.ID(), skipMessage) })
	return cmp.Or(err, refused)
}

// ReplacePipeline gives a pipeline another definition, with which it goes on from the same positions. Its open
// windows are kept or rebuilt: see eval.Plan.Keeps and eval.Plan.Discards.
func (c *Call) ReplacePipeline(name string, d eval.Definition, openWindows string) (*engine.Pipeline, error) {
	plan, spec, err := c.planPipeline(name, d)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(c.checkSources(plan), c.checkLookups(plan), c.checkOutputs(plan)); err != nil {
		return nil, err
	}
	for {
		p, err := c.replacePipeline(plan, spec, openWindows)
		if err == nil {
			return p, c.retryPipeline(p, false)
		} else if !errors.Is(err, errReplaced) {
			return nil, err
		}
	}
}

// checkSources refuses inputs that the token may not read.
func (c *Call) checkSources(plan *eval.Plan) (err error) {
	for _, s := range plan.Sources() {
		if s.Pattern != "" {
			_, err = c.As(auth.Read).Pattern(s.Pattern)
		} else {
			err = c.As(auth.Read).CheckTopic([]byte(s.Topic))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// errReplaced means that another request has changed the pipeline since its definition was compared.
var errReplaced = errors.New("the pipeline has changed")

// replacePipeline compares the definitions on a worker, because that compiles them, and then logs the new one.
func (c *Call) replacePipeline(
	plan *eval.Plan, spec *engine.PipelineSpec, openWindows string,
) (*engine.Pipeline, error) {
	old, err := c.findPipeline(spec.Name)
	if err != nil {
		return nil, err
	}
	var refused error
	var discard bool
	err = c.broker.pipelineWorkers.Do(c.ctx, c.Scope, func(*eval.Worker) error {
		discard, refused = c.broker.checkReplacement(old.Spec(), plan, openWindows)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c.changePipeline(spec.Name, func(l *Loop, p *engine.Pipeline) (none engine.Change, _ error) {
		switch {
		case p.ID() != old.ID() || !bytes.Equal(p.Spec().Text, old.Spec().Text):
			return none, errReplaced
		case refused != nil:
			return none, refused
		case eval.HasLostTopic(l.engine, p.Spec()):
			return none, errLostTopic
		}
		if err := c.findOutputs(l, plan, spec); err != nil {
			return none, err
		}
		return c.redefinePipeline(l, plan, spec, p, discard)
	})
}

// checkReplacement refuses a plan with which a pipeline cannot go on, and reports whether its open windows must go.
func (b *Broker) checkReplacement(
	old *engine.PipelineSpec, plan *eval.Plan, openWindows string,
) (discard bool, _ error) {
	before, err := eval.ReadPlan(old.Text)
	if err != nil {
		return false, problem.PipelineConflict.With("the pipeline's definition can no longer be read; delete it first")
	}
	if err := plan.CanContinue(before); err != nil {
		return false, err
	}
	if old.ByKey && plan.NamesPartition() {
		return false, problem.PipelineConflict.With("its rows go to their keys' partitions; for into_partition, " +
			"create another pipeline into a new topic")
	}
	// It would begin to read its own letters, or stop reading one of its inputs.
	matched := func(in engine.PipelineInput) bool {
		return in.Pattern.Matches(before.DeadLetterTopic) || in.Pattern.Matches(plan.DeadLetterTopic)
	}
	if plan.DeadLetterTopic != before.DeadLetterTopic && slices.ContainsFunc(old.Inputs, matched) {
		return false, problem.PipelineConflict.With("dead_letter_topic cannot be changed from or to a name that the " +
			"pipeline's pattern matches; no pattern matches a name that ends in .dead")
	}
	if plan.Discards(openWindows, old.Text) {
		return true, plan.CheckDiscard(&b.env, before)
	}
	keeps, err := plan.Keeps(&b.env, before)
	return !keeps, err
}

// redefinePipeline gives p the text, the dead-letter topic and the creator of spec.
func (c *Call) redefinePipeline(
	l *Loop, plan *eval.Plan, spec *engine.PipelineSpec, p *engine.Pipeline, discard bool,
) (engine.Change, error) {
	spec.Inputs, spec.ByKey = p.Spec().Inputs, p.Spec().ByKey
	if err := c.prepareOutputs(l, plan, spec); err != nil {
		return engine.Change{}, err
	}
	return l.updatePipeline(spec.Name, engine.PipelineUpdate{
		Paused: p.Spec().Paused, Text: spec.Text, Discard: discard,
		DeadLetters: spec.DeadLetters, Creator: spec.Creator,
	})
}

// changePipeline runs change on the catalogue's loop, and returns the pipeline as that has left it.
func (c *Call) changePipeline(
	name string, change func(*Loop, *engine.Pipeline) (engine.Change, error),
) (p *engine.Pipeline, err error) {
	err = c.write(Catalogue, func(l *Loop) (command, error) {
		p = l.engine.Pipeline([]byte(name))
		if err := cmp.Or(l.awaitPipelines(), c.checkPipeline(name, p)); err != nil {
			return command{}, err
		}
		if p == nil {
			return command{}, pipelineError(engine.ErrNoPipeline, name)
		}
		made, err := change(l, p)
		cmd, err := pipelineCommand(made, err, name)
		cmd.applied = func() { p = cmp.Or(l.engine.PipelineByID(p.ID()), p) }
		return cmd, err
	})
	return p, err
}

// updatePipeline works while memory is full, and without a text also on a full disk, since it may be the remedy.
func (l *Loop) updatePipeline(name string, u engine.PipelineUpdate) (engine.Change, error) {
	refuseAt := aof.NoCommits
	if u.Text != nil {
		refuseAt = aof.NoData
	}
	return l.shard.Pipelines().Update(l.batches.opener(refuseAt), []byte(name), u)
}
