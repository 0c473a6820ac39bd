package broker

import (
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
)

// PipelineStatus is a pipeline's status. Every node knows its progress; only the leader knows how it runs.
type PipelineStatus struct {
	*engine.Pipeline
	PipelineRun
	Progress   engine.PipelineProgress
	StateBytes uint64
	Inputs     []InputStatus
	Ignored    []IgnoredTopic
	Lag        uint64
	Overtaken  uint64 // unread messages that were deleted; they count as lost once it reads on
}

// PipelineRun is how a pipeline runs on this node.
type PipelineRun struct {
	State  string       // waiting, running, paused or failed
	Reason string       // why it waits or has failed
	Counts *eval.Counts // nil: not known here

	WaitingFor  string // of a running one: what must happen before it reads on or closes its next window
	WatermarkMs *int64 // nil: it has no windows, or no time yet
	CanSkip     bool   // one message has failed it, so it can go on without that
	Memory      eval.MemoryUse

	// When a count last grew while this node ran it, by netpoll.Now; 0: never.
	LateAt, SkippedAt, LostAt int64
}

// InputStatus is how far a pipeline has read a partition.
type InputStatus struct {
	Source    int
	Topic     string
	Partition uint32
	Next, End uint64
}

// IgnoredTopic matches a pipeline's pattern, but cannot be its input.
type IgnoredTopic struct{ Topic, Reason string }

// PipelineMemory returns how much of the pipelines' shared budget is in use. Any goroutine may ask.
func (b *Broker) PipelineMemory() (used, limit int64) { return b.env.StateMemory.Use() }

// run is cheap: it looks at no partition.
func (p *pipeline) run() PipelineRun {
	return PipelineRun{State: p.state, Reason: p.reason, Counts: new(p.counts)}
}

func (r *pipelines) status(of *engine.Pipeline) PipelineStatus {
	l, spec := r.loop, of.Spec()
	s := PipelineStatus{Pipeline: of, PipelineRun: PipelineRun{State: stateWaiting, Reason: "it is about to start"}}
	switch p := r.running[of.ID()]; {
	case !l.Leads(spec.Into):
		s.Reason = "this node is not the leader"
	case l.batches.failed != nil:
		s.Reason = problem.StorageFailed.Message
	case p != nil:
		s.PipelineRun = p.run()
	}
	if into := l.engine.Partition(spec.Into); into != nil {
		s.Progress = l.shard.Steps().Progress(into, of.ID())
	}
	s.StateBytes = uint64(len(s.Progress.State))
	for i := range spec.Inputs {
		for _, stream := range eval.Streams(l.engine, &spec.Inputs[i]) {
			t := l.engine.TopicByID(stream.Topic)
			if t == nil {
				continue
			}
			st, next := t.Partition(stream.Partition).Stats(), of.Position(&s.Progress, uint8(i), 0, stream.Partition)
			s.Lag += st.Next - min(st.Next, max(next, st.Floor))
			s.Overtaken += st.Floor - min(st.Floor, next)
			s.Inputs = append(s.Inputs, InputStatus{i, t.Name(), stream.Partition, next, st.Next})
		}
	}
	return s
}
