package broker

import (
	"errors"
	"fmt"
	"testing"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// releaseThen lets the held commits go, and runs do right behind them, before anything that comes of them.
func (f *fixture) releaseThen(do func(*Loop) error) {
	f.t.Helper()
	result := make(chan error)
	f.on(Catalogue, func(l *Loop) {
		f.log.Release()
		l.net.Post(func() { result <- do(l) })
	})
	testkit.Must(f.t, <-result)
}

// Between a change's commit and its answer somebody else undoes it. It is not made again.
func TestUndoneBeforeTheAnswer(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	f.create("p", 1)
	name := []byte("p")
	group := []byte("g")
	create := createPipeline("p", `{"source":{"topic":"t"}}`)
	undone := func(change func(*Call) error, undo func(*engine.Shard, engine.Opener) (engine.Change, error)) {
		t.Helper()
		f.hold()
		answered := f.begin(change)
		f.awaitCommits(1)
		f.releaseThen(func(l *Loop) error {
			c, err := undo(l.shard, l.batches.opener(aof.NoData))
			if c.Made == nil {
				return fmt.Errorf("it cannot be undone: %v", err)
			}
			return err
		})
		testkit.Must(f.t, <-answered)
		testkit.Must(f.t, <-f.write(Catalogue, func(l *Loop) (*record.Batch, error) { return l.LastBatch(), nil }))
	}

	undone(create, func(s *engine.Shard, o engine.Opener) (engine.Change, error) {
		return s.Pipelines().Delete(o, name)
	})
	if f.Engine().Pipeline(name) != nil {
		t.Error("the pipeline was created again")
	}

	testkit.Must(f.t, create(f.call()))
	spec := f.Engine().Pipeline(name).Spec()
	undone(func(c *Call) error { return c.DeletePipeline("p") },
		func(s *engine.Shard, o engine.Opener) (engine.Change, error) { return s.Pipelines().Create(o, spec) })
	if f.Engine().Pipeline(name) == nil {
		t.Error("the pipeline was deleted again")
	}

	undone(joinAs("m"),
		func(s *engine.Shard, o engine.Opener) (engine.Change, error) {
			return s.Memberships().Leave(o, group, []string{"m"})
		})
	if f.isMember("m") {
		t.Error("the member joined again")
	}

	testkit.Must(f.t, joinAs("m")(f.call()))
	undone(func(c *Call) error { return c.Leave("g", "m") },
		func(s *engine.Shard, o engine.Opener) (engine.Change, error) {
			return s.Memberships().Join(o, group, member("m"))
		})
	if !f.isMember("m") {
		t.Error("the member left again")
	}
}

// The topic is deleted and made anew while the first loop's offsets are made durable. All of the new one's are set.
func TestResetOfATopicMadeAnew(t *testing.T) {
	f := newFixture(t, 3, func(o *Options) { o.Cluster = new(leadingCluster) })
	spec := f.create("t", 6).Spec()
	f.hold()
	var offsets map[record.Stream]uint64
	reset := f.begin(func(c *Call) (err error) {
		offsets, err = c.ResetGroup(Reset{Group: "g", Topic: "t"})
		return err
	})
	f.awaitCommits(1)
	deleted := f.begin(func(c *Call) error { return c.DeleteTopic("t") })
	f.awaitCommits(2)
	f.releaseThen(func(l *Loop) error {
		c, err := l.batches.batchFor(aof.NoData, commandBytes)
		if err == nil {
			_, err = l.shard.Catalogue().CreateTopic(c.batch, spec)
		}
		return err
	})
	testkit.Must(f.t, errors.Join(<-deleted, <-reset))
	set := 0
	_, err := f.call().Positions("g", func(Position) { set++ })
	if err != nil || set != 6 || len(offsets) != 6 {
		t.Errorf("%d offsets are set, the answer is %v: %v", set, offsets, err)
	}
}
