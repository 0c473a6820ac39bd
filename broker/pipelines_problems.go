package broker

import (
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/netpoll"
)

// StoppedPipeline is a pipeline that has failed on this node, or waits for something other than a message.
type StoppedPipeline struct {
	*engine.Pipeline
	PipelineRun
	LostTopic     bool // its output or an input was deleted
	LostDeadTopic bool // its dead-letter topic was
}

// Failed reports that the pipeline will not go on by itself.
func (r *PipelineRun) Failed() bool { return r.State == stateFailed }

// Waits reports that the pipeline waits for something other than a message, if only for this node to lead.
func (r *PipelineRun) Waits() bool { return r.State == stateWaiting && r.Reason != "" }

func (r *pipelines) stopped() (all []StoppedPipeline) {
	e := r.loop.engine
	for id, p := range r.running {
		if of := e.PipelineByID(id); of != nil && (p.reason != "" || p.waitsForRights()) && !of.Spec().Paused {
			spec := of.Spec()
			all = append(all, StoppedPipeline{of, p.run(), eval.HasLostTopic(e, spec), hasLostDeadTopic(e, spec)})
		}
	}
	return all
}

// CanSee reports whether the token may know of a pipeline.
func (c *Call) CanSee(p *engine.Pipeline) bool { return !c.HasPrefix() || c.canAccessPipeline(p) }

// PipelineWarning is a pipeline that has recently dropped messages, has other input than it needs, or may soon lack
// memory.
type PipelineWarning struct {
	*engine.Pipeline
	PipelineRun
	Late, Skipped, Lost uint64 // in all; 0 if none was recent
	Overtaken           uint64 // of those lost, the ones that it has not come to, because it is not reading

	Changes []string // of its input
}

// PipelineWarnings returns those of all tokens, by name. It visits every partition that pipelines read.
func (b *Broker) PipelineWarnings() (found []PipelineWarning, _ error) {
	c, cancel := b.OwnCall()
	defer cancel()
	all, err := c.Pipelines()
	for i := range all {
		if w := all[i].warning(netpoll.Now()); w.Late+w.Skipped+w.Lost > 0 || w.Changes != nil || w.Memory.NearLimit {
			found = append(found, w)
		}
	}
	return found, err
}

func (s *PipelineStatus) warning(now int64) PipelineWarning {
	w := PipelineWarning{Pipeline: s.Pipeline, PipelineRun: s.PipelineRun}
	recent := func(at int64) bool { return at != 0 && now-at < int64(LossRecent) }
	if s.Counts != nil {
		w.Changes = s.Counts.Changes
	}
	if s.Counts != nil && recent(s.LateAt) {
		w.Late = s.Counts.Late
	}
	if s.Counts != nil && recent(s.SkippedAt) {
		w.Skipped = s.Counts.Skipped
	}
	if s.State != stateRunning || s.WaitingFor != "" { // or its next step counts them, unless it has just read them
		w.Overtaken = s.Overtaken
	}
	if recent(s.LostAt) || w.Overtaken > 0 {
		w.Lost = s.Progress.Lost + w.Overtaken
	}
	return w
}

// warnOfChanges logs that the input is no longer what the pipeline needs, at most once in lossesLogEvery. It leaves out
// what has changed, since that may quote a key.
func (p *pipeline) warnOfChanges(now *eval.Counts) {
	at := p.loop.net.Now()
	if len(now.Changes) <= len(p.report.Counts.Changes) ||
		(p.changeWarnedAt != 0 && at-p.changeWarnedAt < int64(lossesLogEvery)) {
		return
	}
	p.changeWarnedAt = at
	p.loop.broker.options.Logger.Warn("pipeline has other input than it needs; see ayder pipeline describe",
		"pipeline", p.Spec().Name)
}

// warnOfDrops logs the counts if one has grown since the last warning, at most once in lossesLogEvery.
func (p *pipeline) warnOfDrops() {
	now := p.loop.net.Now()
	if max(p.lateAt, p.skippedAt, p.lostAt) <= p.warnedAt ||
		(p.warnedAt != 0 && now-p.warnedAt < int64(lossesLogEvery)) {
		return
	}
	p.warnedAt = now
	p.loop.broker.options.Logger.Warn("pipeline has dropped messages", "pipeline", p.Spec().Name,
		"late", p.report.Counts.Late, "skipped", p.report.Counts.Skipped, "lost", p.report.Lost)
}
