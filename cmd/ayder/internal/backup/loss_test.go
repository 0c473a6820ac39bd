package backup

import (
	"bytes"
	"slices"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

// sampleLog is an engine with two shards, and the frames that it has applied.
type sampleLog struct {
	*testing.T
	e      *engine.Engine
	frames []record.Frame
}

func (l *sampleLog) must(err error) {
	if l.Helper(); err != nil {
		l.Fatal(err)
	}
}

func (l *sampleLog) commit(shard int, fill func(*engine.Shard, *record.Batch) error) {
	l.Helper()
	b := record.NewBatch()
	l.must(fill(l.e.Shard(shard), b))
	f, err := record.ReadFrame(bytes.Clone(b.Seal(record.Header{Index: uint64(len(l.frames) + 1), Term: 1}, 1)), 1)
	l.must(err)
	l.must(l.e.Shard(shard).Apply(f))
	l.frames = append(l.frames, f)
}

func (l *sampleLog) topic(name string, partitions uint32) *engine.Topic {
	l.commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
		_, err := s.CreateTopic(b, engine.TopicSpec{Name: name, Partitions: partitions})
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

// Shards are captured at different moments, so a checkpoint may have a queue group that has seen messages of which the
// same checkpoint knows nothing. If the frames between are lost, only the group shows that these offsets were given.
func TestCutGivesNoOffsetAgainThatAQueueHasSeen(t *testing.T) {
	l := &sampleLog{T: t, e: engine.New(engine.Config{Shards: 2})}
	jobs, dead := l.topic("jobs", 2), l.topic("dead", 1).Partition(0)
	host, other := jobs.Partition(0), jobs.Partition(1)
	l.commit(host.Shard(), func(s *engine.Shard, b *record.Batch) error {
		return s.ConfigureQueue(b, jobs, "g", engine.DefaultQueueSettings("jobs", "g"), false)
	})
	early, kept := l.e.Shard(other.Shard()).Capture(), l.frames

	q := host.Queue([]byte("g"))
	l.produce(other)
	var r engine.Receipt
	l.decide(q, func(d *engine.Dispatcher) {
		ref, _, _ := d.Next(0)
		r, _ = d.Offer(ref, &record.Record{}, 0, 0, 1)
		d.Settle(r, engine.Verdict{Kind: engine.Reject}, 0)
		d.BeginBurial(dead)
	})
	l.produce(dead)
	l.decide(q, func(d *engine.Dispatcher) { d.EndBurial([]engine.Receipt{r}, 0, 1) })

	end, late := uint64(len(kept)), l.e.Shard(host.Shard()).Capture()
	report, err := newLossReport(end, engine.EncodeCaptures([]*engine.Capture{early, late}))
	l.must(err)
	l.must(report.finish(nil, end, true))
	e, err := restoreEngine(engine.Config{}, engine.EncodeCaptures([]*engine.Capture{report.state.Shard(0).Capture()}))
	l.must(err)
	for name, p := range map[string]*engine.Partition{"jobs partition 1": other, "dead partition 0": dead} {
		s := p.Stream()
		if next := e.Partition(s).Next(); next != 1 || e.SkipGaps(s, 0) != 1 {
			t.Errorf("%s goes on at offset %d, and has the gaps %v", name, next, e.Gaps(s, 0))
		}
		if !slices.Contains(report.lost, "topic "+name+" offsets 0 to 0") {
			t.Errorf("the loss in %s is not among %q", name, report.lost)
		}
	}
}
