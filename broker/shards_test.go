package broker

import (
	"sync/atomic"
	"testing"

	"ayder/engine"
	"ayder/internal/metrics"
	"ayder/netpoll"
	"ayder/raftlog"
	"ayder/test/testkit"
)

func TestNothingWaitsForALoopWithoutAShard(t *testing.T) {
	var writers atomic.Int32
	f := newFixture(t, 3, func(o *Options) {
		open := o.OpenLog
		o.Engine = engine.New(engine.Config{Shards: 2})
		o.OpenLog = func(l *netpoll.Loop, wake func()) (Log, error) { writers.Add(1); return open(l, wake) }
	})
	if n := writers.Load(); n != 2 || !f.loops[1].OwnsShard() || f.loops[2].OwnsShard() {
		t.Fatalf("%d writers of the log", n)
	}
	var sample metrics.Sample
	f.Observe(&sample)
	if sample.Loops != 3 || sample.Shards != 2 {
		t.Errorf("the metrics have %d loops and %d shards", sample.Loops, sample.Shards)
	}
	stuck := make(chan struct{})
	defer close(stuck)
	f.loops[2].net.Post(func() { <-stuck })

	var done atomic.Int32
	f.Capture(func([]*engine.Capture) { done.Add(1) })
	f.LiveSnapshots(func([]engine.LiveSnapshot) { done.Add(1) })
	go func() {
		f.unapplied = 2 * unappliedBytesMax
		f.ApplyCommitted(make([]raftlog.Committed, 1))
		f.SubmitOpen()
		if _, err := f.Purge(); err != nil {
			t.Error(err)
		}
		done.Add(1)
	}()
	testkit.Eventually(t, "the work of the shards", func() bool { return done.Load() == 3 })
}
