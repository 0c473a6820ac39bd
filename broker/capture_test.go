package broker

import (
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/test/testkit"
)

// framesOfADeletedPipeline creates two topics and a pipeline that writes on shard 1, makes two steps, and deletes it.
func framesOfADeletedPipeline(t *testing.T) (all []raftlog.Committed) {
	e := engine.New(engine.Config{Shards: 2})
	commit := func(shard int, fill func(*engine.Shard, *record.Batch) error) {
		b := record.NewBatch()
		testkit.Must(t, fill(e.Shard(shard), b))
		f, err := record.ReadFrame(b.Seal(record.Header{Kind: record.KindBatch, Index: uint64(len(all) + 1)}, 1), 1)
		testkit.Must(t, err)
		testkit.Must(t, e.Shard(shard).Apply(f))
		all = append(all, raftlog.Committed{Frame: f})
	}
	for _, name := range []string{"out", "in"} {
		commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
			_, err := s.Catalogue().CreateTopic(b, engine.TopicSpec{Name: name, Partitions: 1})
			return err
		})
	}
	spec := &engine.PipelineSpec{Name: "p", Text: []byte("{}"), Into: record.Stream{Topic: 1}}
	spec.Inputs = []engine.PipelineInput{{Topic: 2, All: true}}
	commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
		_, err := s.Pipelines().Create(func(int) (*record.Batch, error) { return b, nil }, spec)
		return err
	})
	for number := range uint64(2) {
		commit(1, func(s *engine.Shard, b *record.Batch) error {
			step := engine.PipelineStep{Pipeline: 1, Number: number}
			return s.Steps().Add(b, e.Partition(spec.Into), &step, nil)
		})
	}
	commit(engine.CatalogueShard, func(s *engine.Shard, b *record.Batch) error {
		_, err := s.Pipelines().Delete(func(int) (*record.Batch, error) { return b, nil }, []byte("p"))
		return err
	})
	return all
}

// A slow loop sees a pipeline's deletion before it has applied the last step, and leaves the progress out of its part.
func TestACheckpointKnowsEveryDeletionThatAShardHasSeen(t *testing.T) {
	frames := framesOfADeletedPipeline(t)
	f := newFixture(t, 2)
	f.EndTerm()
	before, after := frames[:len(frames)-2], frames[len(frames)-2:]
	f.ApplyCommitted(before)
	f.awaitLoops(f.owners...)

	slow, payload := make(chan struct{}), make(chan []byte, 1)
	f.loops[1].net.Post(func() { <-slow })
	f.Capture(func(all []*engine.Capture) { payload <- engine.EncodeCaptures(all) })
	time.Sleep(50 * time.Millisecond) // so that the capture is ahead of the frames; any order must work
	f.ApplyCommitted(after)
	close(slow)

	e := engine.New(engine.Config{})
	testkit.Must(t, e.Restore(<-payload))
	for _, c := range after {
		testkit.Must(t, e.ApplyReplay(c.Frame))
	}
}
