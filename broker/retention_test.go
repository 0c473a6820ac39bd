package broker

import (
	"sync/atomic"
	"testing"
	"time"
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
