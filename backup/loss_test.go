package backup

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// sampleLog is an engine with two shards, and the frames that it has applied.
type sampleLog struct {
	*testing.T
	e      *engine.Engine
	frames []record.Frame
}

func (l *sampleLog) commit(shard int, fill func(*engine.Shard, *record.Batch) error) {
	l.Helper()
	b := record.NewBatch()
	testkit.Must(l, fill(l.e.Shard(shard), b))
	f, err := record.ReadFrame(bytes.Clone(b.Seal(record.Header{Index: uint64(len(l.frames) + 1), Term: 1}, 1)), 1)
	testkit.Must(l, err)
	testkit.Must(l, l.e.Shard(shard).Apply(f))
	l.frames = append(l.frames, f)
}

func (l *sampleLog) topic(name string, partitions uint32) *engine.Topic {
	l.commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
		_, err := s.Catalogue().CreateTopic(b, engine.TopicSpec{Name: name, Partitions: partitions})
		return err
	})
	return l.e.Topic([]byte(name))
}

func (l *sampleLog) produce(p *engine.Partition) {
	l.commit(p.Shard(), func(s *engine.Shard, b *record.Batch) error {
		_, err := s.Produce(b, p, &record.Record{}, engine.ProduceOptions{})
		return err
	})
}

func (l *sampleLog) decide(q *engine.Queue, decide func(*engine.Dispatcher)) {
	l.commit(q.Host().Shard(), func(_ *engine.Shard, b *record.Batch) error {
		decide(q.Dispatcher())
		q.Dispatcher().Flush(b)
		return nil
	})
}

// partitionOn is a partition of a new topic that belongs to the shard.
func (l *sampleLog) partitionOn(shard int, topic string) *engine.Partition {
	t := l.topic(topic, 2)
	if p := t.Partition(0); p.Shard() == shard {
		return p
	}
	return t.Partition(1)
}

func (l *sampleLog) pipeline(in, out *engine.Partition, start uint64) *engine.Pipeline {
	input := engine.PipelineInput{Topic: in.Stream().Topic, Partition: in.Stream().Partition, Start: []uint64{start}}
	spec := engine.PipelineSpec{Name: "p", Text: []byte("{}"), Into: out.Stream()}
	spec.Inputs = append(spec.Inputs, input)
	l.commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
		_, err := s.Pipelines().Create(func(int) (*record.Batch, error) { return b, nil }, &spec)
		return err
	})
	return l.e.Pipeline([]byte(spec.Name))
}

// readFirst makes a pipeline's first step, over the message at offset 0.
func (l *sampleLog) readFirst(pipe *engine.Pipeline, out *engine.Partition) {
	step := engine.PipelineStep{Pipeline: pipe.ID()}
	step.Pages = []engine.PipelinePage{{Partition: pipe.Spec().Inputs[0].Partition, To: 1}}
	l.commit(out.Shard(), func(s *engine.Shard, b *record.Batch) error { return s.Steps().Add(b, out, &step, nil) })
}

// cut is what a repair makes of a checkpoint at an index, if all frames after it are lost.
func (l *sampleLog) cut(index int, checkpoint ...*engine.Capture) (e *engine.Engine, lost []string) {
	l.Helper()
	report, err := newLossReport(uint64(index), engine.EncodeCaptures(checkpoint))
	testkit.Must(l, err)
	testkit.Must(l, report.finish(nil, uint64(len(l.frames)), true))
	state := engine.EncodeCaptures([]*engine.Capture{report.state.Shard(0).Capture()})
	e, err = restoreEngine(engine.Config{Shards: 2}, state)
	testkit.Must(l, err)
	return e, report.lost
}

func (l *sampleLog) wantFirstOffsetLost(e *engine.Engine, lost []string, p *engine.Partition) {
	l.Helper()
	s := p.Stream()
	name := fmt.Sprintf("topic %s partition %d", e.TopicByID(s.Topic).Name(), s.Partition)
	if next := e.Partition(s).Next(); next != 1 || e.SkipGaps(s, 0) != 1 {
		l.Errorf("%s goes on at offset %d, and has the gaps %v", name, next, e.Gaps(s, 0))
	}
	if !slices.Contains(lost, name+" offsets 0 to 0") {
		l.Errorf("the loss in %s is not among %q", name, lost)
	}
}

// Shards are captured at different moments, so a checkpoint may have a queue group that has seen messages of which the
// same checkpoint knows nothing. If the frames between are lost, only the group shows that these offsets were given.
func TestCutGivesNoOffsetAgainThatAQueueHasSeen(t *testing.T) {
	l := &sampleLog{T: t, e: engine.New(engine.Config{Shards: 2})}
	jobs, dead := l.topic("jobs", 2), l.topic("dead", 1).Partition(0)
	host, other := jobs.Partition(0), jobs.Partition(1)
	l.commit(host.Shard(), func(s *engine.Shard, b *record.Batch) error {
		return s.Queues().Configure(b, jobs, "g", engine.DefaultQueueSettings("jobs", "g"), false)
	})
	early, kept := l.e.Shard(other.Shard()).Capture(), l.frames

	q := host.Queue([]byte("g"))
	l.produce(other)
	var r engine.Receipt
	l.decide(q, func(d *engine.Dispatcher) {
		ref, _, _ := d.Next(0)
		r, _ = d.Offer(ref, &record.Record{}, 0, 0, 1)
		d.ApplyVerdict(r, engine.Verdict{Kind: engine.Reject}, 0)
		d.BeginMove(dead)
	})
	l.produce(dead)
	l.decide(q, func(d *engine.Dispatcher) { d.EndMove([]engine.Receipt{r}, 0, 1) })

	e, lost := l.cut(len(kept), early, l.e.Shard(host.Shard()).Capture())
	l.wantFirstOffsetLost(e, lost, other)
	l.wantFirstOffsetLost(e, lost, dead)
}

// A pipeline's positions are kept with its output, and where it begins is kept with the catalogue.
func TestCutGivesNoOffsetAgainThatAPipelineHasPassed(t *testing.T) {
	for name, start := range map[string]uint64{"read": 0, "begun behind": 1} {
		t.Run(name, func(t *testing.T) {
			l := &sampleLog{T: t, e: engine.New(engine.Config{Shards: 2})}
			in, out := l.partitionOn(1, "in"), l.partitionOn(engine.CatalogueShard, "out")
			early, kept := l.e.Shard(in.Shard()).Capture(), len(l.frames)
			l.produce(in)
			pipe := l.pipeline(in, out, start)
			if start == 0 {
				l.readFirst(pipe, out)
			}
			e, lost := l.cut(kept, early, l.e.Shard(out.Shard()).Capture())
			l.wantFirstOffsetLost(e, lost, in)
		})
	}
}

// The catalogue was captured before the pipeline was created, and its output's shard after its first step.
func TestNewPipelineInheritsNoProgressAfterACut(t *testing.T) {
	l := &sampleLog{T: t, e: engine.New(engine.Config{Shards: 2})}
	in, out := l.partitionOn(1, "in"), l.partitionOn(1, "out")
	l.produce(in)
	early, kept := l.e.Shard(engine.CatalogueShard).Capture(), len(l.frames)
	l.readFirst(l.pipeline(in, out, 0), out)

	l.e, _ = l.cut(kept, early, l.e.Shard(out.Shard()).Capture())
	in, out = l.e.Partition(in.Stream()), l.e.Partition(out.Stream())
	pipe := l.pipeline(in, out, 0)
	if g := l.e.Shard(out.Shard()).Steps().Progress(out, pipe.ID()); g.Steps != 0 {
		t.Errorf("the new pipeline begins with %+v", g)
	}
}
