package broker

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/test/testkit"
)

// A write that is refused applies no frame, and may be all that a node with full memory gets.
func TestFullMemoryEndsTheRestOfRetention(t *testing.T) {
	var full atomic.Bool
	f := newFixture(t, 1, func(o *Options) { o.MemoryFull, o.RetentionNs = full.Load, int64(time.Hour) })
	var dueIn time.Duration
	note := func(l *Loop) { dueIn = time.Duration(l.retention.timer.at - l.net.Now()) }
	f.onLoops(f.loops, func(l *Loop) {
		l.retention.retain(l.net.Now())
		note(l)
	})
	if dueIn <= time.Hour {
		t.Fatalf("it does not rest: the next check is in %v", dueIn)
	}
	full.Store(true)
	if f.MayGrow() == nil {
		t.Fatal("a write is not refused")
	}
	f.onLoops(f.loops, note)
	if dueIn > time.Hour {
		t.Errorf("memory is freed only in %v", dueIn)
	}
}

// Producers that fill every batch must not keep retention from freeing the disk.
func TestFloorsMoveThoughEveryBatchIsFull(t *testing.T) {
	f := newFixture(t, 1, func(o *Options) { o.RetentionNs = int64(time.Millisecond) })
	_, _, err := f.call().CreateTopic(engine.TopicSpec{Name: "t", Partitions: 1, MaxBytes: 1})
	testkit.Must(t, err)
	p, value := f.Engine().Topic([]byte("t")).Partition(0), strings.Repeat("x", BatchBytes)
	f.hold()
	const writes = 24
	for range writes {
		f.append(p, value)
	}
	for p.Floor() == 0 {
		if p.Next() > writes-4 {
			t.Fatal("the floor waits for the producers to end")
		}
		f.awaitCommits(f.options.Window.Size())
		f.AdvanceTimers(time.Second)
		f.log.Set(func(l *brokertest.Log) {
			l.Held[0]()
			l.Held = l.Held[1:]
		})
	}
	f.log.Release()
}
