package broker

import (
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query"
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
	LostRights  bool   // it waits, because its creator lacks a right that it uses
	Memory      eval.MemoryUse
	Tables      []eval.TableReport // of its lookups, while it is in memory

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

// pipelineReport is what the executors of a pipeline have told its loop.
type pipelineReport struct {
	report  eval.Report
	counted bool // report has counts
	current bool // report is of the present executor
	dropTimes
}

// dropTimes outlast a failure, so that resuming a pipeline does not hide what it has dropped.
type dropTimes struct {
	lateAt, skippedAt, lostAt int64
	warnedAt, changeWarnedAt  int64 // in the log
}

// takeReport is called while the loop has the executor.
func (p *pipeline) takeReport() {
	now, known := p.executor.Report()
	if !known {
		return
	}
	note := func(at *int64, before, now uint64) {
		if p.current && now > before {
			*at = p.loop.net.Now()
		}
	}
	note(&p.lateAt, p.report.Counts.Late, now.Counts.Late)
	note(&p.skippedAt, p.report.Counts.Skipped, now.Counts.Skipped)
	note(&p.lostAt, p.report.Lost, now.Lost)
	p.warnOfChanges(&now.Counts)
	p.report = now
	p.counted, p.current = true, true
	p.warnOfDrops()
}

func (p *pipelineReport) forgetExecutor() {
	p.current = false
	p.report.MemoryBytes, p.report.WaitsFor = 0, nil
	p.report.Tables = nil
}

// run is cheap: it looks at no partition.
func (p *pipeline) run() PipelineRun {
	memory := p.loop.broker.env.StateMemory
	run := PipelineRun{
		State: p.state, Reason: p.reason, WatermarkMs: p.report.WatermarkMs, CanSkip: p.failedBy != nil,
		LateAt: p.lateAt, SkippedAt: p.skippedAt, LostAt: p.lostAt, Tables: p.report.Tables,
		Memory: memory.UseOf(p.Spec().Creator.Tenant, p.report.MemoryBytes, p.restart.WantedBytes),
	}
	if p.counted {
		run.Counts = new(p.report.Counts)
	}
	switch {
	case p.waitsForRights():
		run.State, run.Reason = stateWaiting, lostRights
		run.LostRights = true
	case p.state != stateRunning:
	case p.current:
		run.WaitingFor = p.report.WaitsFor.String()
	default:
		run.WaitingFor = "its state to be loaded"
	}
	return run
}

func (r *pipelines) status(of *engine.Pipeline) PipelineStatus {
	l, spec := r.loop, of.Spec()
	const starting = "it is about to start"
	s := PipelineStatus{Pipeline: of, PipelineRun: PipelineRun{State: stateWaiting, Reason: starting}}
	switch p := r.running[of.ID()]; {
	case !l.Leads(spec.Into):
		s.Reason = "this node is not the leader"
	case l.batches.failed != nil:
		s.Reason = problem.StorageFailed.Message
	case p != nil:
		s.PipelineRun = p.run()
	}
	if spec.Paused { // also if it still saves its state
		s.State, s.Reason = statePaused, ""
	} else if s.State == statePaused {
		s.State, s.Reason = stateWaiting, starting
	}
	if into := l.engine.Partition(spec.Into); into != nil {
		s.Progress = l.shard.Steps().Progress(into, of.ID())
	}
	s.StateBytes = uint64(len(s.Progress.State))
	sum := &s.Progress.Summary
	if s.Progress.Journaled {
		s.StateBytes = sum.StateBytes
		if s.Counts == nil {
			s.Counts = &eval.Counts{Counts: query.Counts{Scanned: sum.Scanned, Skipped: sum.Skipped, Late: sum.Late}}
			s.Counts.FirstSkipped = make([]query.Skip, len(spec.Inputs))
		}
	}
	for i := range spec.Inputs {
		s.addInput(l.engine, i)
	}
	return s
}

func (s *PipelineStatus) addInput(e *engine.Engine, source int) {
	in := &s.Spec().Inputs[source]
	if in.Pattern == nil {
		if t := e.TopicByID(in.Topic); t != nil {
			for _, stream := range eval.Streams(e, in) {
				s.addPartition(source, t, 0, t.Partition(stream.Partition))
			}
		}
		return
	}
	for t := range e.AllTopics() {
		reads, ignored := e.PipelineReads(s.Spec(), source, t)
		if ignored != "" {
			s.Ignored = append(s.Ignored, IgnoredTopic{t.Name(), ignored})
		}
		for n := uint32(0); reads && n < t.Partitions(); n++ {
			s.addPartition(source, t, t.ID(), t.Partition(n))
		}
	}
}

func (s *PipelineStatus) addPartition(source int, t *engine.Topic, topic uint32, p *engine.Partition) {
	if p == nil { // the topic has grown since t was looked up
		return
	}
	st, n := p.Stats(), p.Stream().Partition
	next := s.Position(&s.Progress, uint8(source), topic, n)
	s.Lag += st.Next - min(st.Next, max(next, st.Floor))
	s.Overtaken += st.Floor - min(st.Floor, next)
	s.Inputs = append(s.Inputs, InputStatus{source, t.Name(), n, next, st.Next})
}
