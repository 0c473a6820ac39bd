package plain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ayder/broker"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/health"
	"ayder/raftlog"
)

func (r *Request) addPipelines(l *health.List, stopped []broker.StoppedPipeline) {
	for _, p := range stopped {
		switch sees := r.CanSee(p.Pipeline); {
		case p.LostRights && (sees || r.AdministersPartOf(p.Pipeline)):
			l.Add(r.rightsProblem(&p))
		case sees:
			l.Add(stoppedProblem(&p))
		}
	}
}

func stoppedProblem(p *broker.StoppedPipeline) health.Problem {
	name, state := p.Spec().Name, "is held up"
	if p.Failed() {
		state = "has failed"
	}
	advice := "remove the cause; the pipeline then goes on by itself"
	switch {
	case p.LostTopic:
		advice = "create the topic and then the pipeline again, or delete the pipeline"
	case p.LostDeadTopic:
		advice = "repeat the pipeline's creation, or give it another dead_letter_topic (ayder pipeline replace)"
	case p.Failed() && p.CanSkip:
		advice = "go on without that message (ayder pipeline resume " + name + " --skip-message), or change the " +
			"definition (ayder pipeline replace)"
	case p.Failed():
		advice = "remove the cause and run ayder pipeline resume " + name + ", or change the definition " +
			"(ayder pipeline replace)"
	case p.Memory.Wanted > 0:
		advice = memoryAdvice(p.Memory) + "; it goes on by itself when there is room"
	}
	return health.Problem{
		Kind: health.Pipeline, Subject: name, Advice: advice,
		Reason: fmt.Sprintf("the pipeline %s %s: %s", name, state, p.Reason),
	}
}

func memoryAdvice(m eval.MemoryUse) string {
	others := "other pipelines"
	if m.OfTenant {
		others = "other pipelines of its tenant"
	}
	return "raise --memory-limit, pause or delete " + others + ", or give it fewer groups or shorter windows " +
		"(ayder pipeline replace)"
}

func (r *Request) addPipelineWarnings(l *health.List) {
	found := r.Server.checks.losses.pipelines.Load()
	if found == nil {
		return
	}
	for _, w := range *found {
		if r.Engine.PipelineByID(w.ID()) == nil || !r.CanSee(w.Pipeline) {
			continue
		}
		for _, p := range pipelineWarnings(&w) {
			l.Add(p)
		}
	}
}

// pipelineOptions is what advice calls the options of a pipeline.
type pipelineOptions struct{ lateness, idleTimeout, formatOrTime string }

func optionsOf(p *engine.Pipeline) pipelineOptions {
	if eval.IsSQL(p.Spec().Text) {
		return pipelineOptions{"allowed_lateness in its WITH", "idle_timeout in its WITH", "format or time column"}
	}
	return pipelineOptions{"window.allowed_lateness_ms", "window.idle_timeout_ms", "decode or window.ts_field"}
}

// changesShownMax is how many changes of its input a pipeline's problem names.
const changesShownMax = 5

func pipelineWarnings(w *broker.PipelineWarning) (all []health.Problem) {
	name := w.Spec().Name
	add := func(kind health.Kind, advice, format string, args ...any) {
		reason := "the pipeline " + name + " " + fmt.Sprintf(format, args...)
		all = append(all, health.Problem{Kind: kind, Subject: name, Reason: reason, Advice: advice})
	}
	dropped, keep := health.PipelineLoss, "; dead_letter_topic keeps such messages"
	if w.Spec().DeadLetters.Topic != 0 {
		dropped, keep = health.PipelineDeadLetters, "; they are in its dead-letter topic"
	}
	options := optionsOf(w.Pipeline)
	if w.Late > 0 {
		add(dropped, "raise "+options.lateness+" (ayder pipeline replace), or check the producers' clocks"+keep,
			"has left out messages that came after their windows had closed: %d in all", w.Late)
	}
	if w.Skipped > 0 {
		first := ""
		if why := cmp.Or(w.Counts.FirstSkipped...).Reason; why != "" {
			first = "; the first: " + why
		}
		add(dropped, "fix the producer, or the pipeline's "+options.formatOrTime+" (ayder pipeline replace)"+keep,
			"has skipped messages that it could not use: %d in all%s", w.Skipped, first)
	}
	if w.Lost > 0 {
		add(health.PipelineLoss, lossAdvice(w), "has lost messages that were deleted before it read them: %d in all",
			w.Lost)
	}
	if n := len(w.Changes); n > 0 {
		more := ""
		if n > changesShownMax {
			more = fmt.Sprintf("; ayder pipeline describe shows %d more", n-changesShownMax)
		}
		add(health.PipelineInput, "fix the producer, or change the pipeline (ayder pipeline replace); if the input is "+
			"as it should be, replace the pipeline with --discard-windows, so that it learns anew what to expect; "+
			"for a live table, add a comment to its statement instead",
			"has other input than it needs: %s%s", strings.Join(w.Changes[:min(n, changesShownMax)], "; "), more)
	}
	if m := w.Memory; m.NearLimit && !w.Spec().Paused {
		of := "the memory for pipelines"
		if m.OfTenant {
			of = "its tenant's share of the memory for pipelines"
		}
		add(health.PipelineMemory, memoryAdvice(m),
			"may soon have to wait: it takes %.1f MiB, and %.1f MiB of %s are left",
			float64(m.Bytes)/(1<<20), float64(max(m.Room-m.Bytes, 0))/(1<<20), of)
	}
	return all
}

func lossAdvice(w *broker.PipelineWarning) string {
	const keep = "keep messages longer (ayder topic retention)"
	switch {
	case w.Spec().Paused:
		return "resume it (ayder pipeline resume " + w.Spec().Name + "), or " + keep
	case len(w.Spec().Inputs) > 1:
		return keep + "; if the join waits for a quiet side, set " + optionsOf(w.Pipeline).idleTimeout +
			" (ayder pipeline replace)"
	}
	return keep + "; ayder pipeline describe shows its lag, and what it waits for"
}

// rightsProblem is also for the owners of the pipeline's topics, who may know nothing else of it.
func (r *Request) rightsProblem(p *broker.StoppedPipeline) health.Problem {
	name := p.Spec().Name
	reason := "the pipeline " + name + " waits: " + p.Reason
	if r.administersAll() {
		reason += " (token " + p.Spec().Creator.Token + ")"
	}
	return health.Problem{
		Kind: health.PipelineRights, Subject: name, Reason: reason,
		Advice: "give the right back, take the pipeline over with a token that has it (ayder pipeline replace), " +
			"or delete the pipeline",
	}
}

// addSplitPipelines reports patterns of which new routes have given names to another cluster. A consumer of such a
// pattern is refused, but a pipeline has nobody to refuse.
func (r *Request) addSplitPipelines(l *health.List) {
	if r.Server.Router == nil || r.Server.Broker.Status().Role != raftlog.RoleLeader {
		return
	}
	v := r.Server.Router.View()
	split := func(in engine.PipelineInput) bool {
		p := in.Pattern
		return p != nil && (v.CheckPattern(p.Glob) != nil || v.Owner([]byte(p.Glob)) != v.Self)
	}
	for _, p := range r.Engine.Pipelines() {
		name := p.Spec().Name
		if slices.ContainsFunc(p.Spec().Inputs, split) && r.CanSee(p) {
			l.Add(health.Problem{
				Kind: health.Pipeline, Subject: name,
				Reason: "the pipeline " + name + " misses topics: the routes give another cluster names that its " +
					"pattern matches",
				Advice: "give those names back to this cluster, or create the pipeline again with a narrower pattern",
			})
		}
	}
}
