package broker

import (
	"errors"
	"math"
	"slices"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// spreadStep is a step with rows for the partitions of other loops. A round writes them and the step as one frame.
//
// The pipeline goes on as soon as the round has encoded the step, as it does when a step is in a batch. The round holds
// the loop's writes until its frame is appended, so the next step cannot overtake it.
type spreadStep struct {
	pipeline *pipeline // only its loop may use it
	step     *eval.Step
	into     *engine.Partition
	request  Request
}

// shareOverheadMax is a section's header and its padding.
const shareOverheadMax = 2 * record.SectionHeaderBytes

// A step leaves room for a share of every partition.
const _ = uint(batchOverheadMax - engine.TopicPartitionsMax*shareOverheadMax)

// isSpread reports whether other loops own some partitions of a step's rows.
func (l *Loop) isSpread(step *eval.Step) bool {
	return slices.ContainsFunc(step.Shares, func(s eval.Share) bool { return s.Partition.Shard() != l.index })
}

// spread hands the pipeline's step to a round.
func (p *pipeline) spread(into *engine.Partition) {
	r := &p.loop.pipelines
	if slices.ContainsFunc(r.inRounds[p.ID()], func(s *spreadStep) bool { return s.step == p.step }) {
		return // pipelines.ready may list it twice
	}
	s := &spreadStep{pipeline: p, step: p.step, into: into, request: Request{Access: LeaderOnly, Engine: p.loop.engine}}
	r.inRounds[p.ID()] = append(r.inRounds[p.ID()], s)
	catalogue := p.loop.broker.owner(Catalogue)
	catalogue.net.Post(func() { catalogue.Run(s) })
}

// Begin implements Task.
func (s *spreadStep) Begin(*Loop) (*Request, error) { return &s.request, nil }

// Keep implements Task.
func (s *spreadStep) Keep(l *Loop) ParkedTask {
	return ParkedTask{Task: s, Deadline: l.commitDeadline()}
}

// Abandon implements Task.
func (s *spreadStep) Abandon(*Loop, bool) bool { return false }

// Refuse implements Task.
func (s *spreadStep) Refuse(_ *Loop, err error, _ *record.Batch) { s.end(err) }

// Try implements Task. The first operation is the step itself, and the others are its shares.
func (s *spreadStep) Try(l *Loop) error {
	if s.into.DeletedAt() != 0 {
		return problem.UnknownTopic
	}
	partitions := []*engine.Partition{s.into}
	for _, share := range s.step.Shares {
		partitions = append(partitions, share.Partition)
	}
	size := s.step.Size + len(s.step.Shares)*shareOverheadMax
	a, err := l.atomics.RouteAll(&s.request, partitions, size, s.check, s.encode)
	if err == nil {
		l.atomics.JoinRound(a, &s.request, s.Keep(l), Waiter{To: errorFunc(s.end), Deadline: math.MaxInt64})
	}
	return err
}

// errStepGivenUp refuses a step whose executor is gone.
var errStepGivenUp = errors.New("the step was given up")

func (s *spreadStep) check(i int, l *Loop) error {
	p := s.pipeline
	if i > 0 {
		return nil
	}
	if p.step == s.step {
		if err := l.shard.Steps().Check(s.into, &s.step.PipelineStep); err != nil {
			p.wait(err.Error()) // somebody else has moved it, or it is gone
		}
	}
	if p.step != s.step {
		return errStepGivenUp
	}
	return nil
}

func (s *spreadStep) encode(i int, to Appender) {
	l, p := to.loop, s.pipeline
	if i > 0 {
		l.addShare(to.pending, s.step.Shares[i-1])
		return
	}
	// Since the check, only a deletion of the pipeline can have been applied, and after that a step has no effect.
	err := l.shard.Steps().AddWithoutRows(to.Batch(), s.into, &s.step.PipelineStep, len(s.step.Rows))
	if err != nil && err != engine.ErrNoPipeline {
		panic("bug: a step that was checked cannot be written: " + err.Error())
	}
	if p.step != s.step {
		return
	}
	if p.letters == nil {
		p.uncount()
	} else {
		l.pipelines.ready = append(l.pipelines.ready, p)
	}
	p.onStepAdded()
}

// addShare puts rows into a batch of their partition's loop.
func (l *Loop) addShare(c *pendingBatch, share eval.Share) {
	for _, row := range share.Rows {
		l.shard.Steps().AddRow(c.batch, share.Partition, row)
	}
	l.countRows(c, len(share.Rows))
}

// end is called when every loop has applied the step, or when it has failed. If it fails after it was encoded, the term
// or the log has ended, which stops the pipeline.
func (s *spreadStep) end(err error) {
	p := s.pipeline
	r := &p.loop.pipelines
	p.loop.net.Post(func() {
		id := s.step.Pipeline
		r.inRounds[id] = slices.DeleteFunc(r.inRounds[id], func(other *spreadStep) bool { return other == s })
		if len(r.inRounds[id]) == 0 {
			delete(r.inRounds, id)
		}
		switch {
		case p.step != s.step:
		case errors.Is(err, problem.DiskFull):
			p.writeLater(problem.DiskFull.Message)
		default:
			p.writeLater(problem.From(err).Message)
		}
	})
}

// visibleSteps is how many of a pipeline's steps have been applied by all loops that have their rows.
func (p *pipeline) visibleSteps(into *engine.Partition) uint64 {
	applied, _ := p.loop.shard.Steps().Count(into, p.ID())
	for _, s := range p.loop.pipelines.inRounds[p.ID()] {
		applied = min(applied, s.step.Number)
	}
	return applied
}
