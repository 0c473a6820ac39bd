package api

import (
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/broker"
	"ayder/internal/metrics"
	"ayder/netpoll"
)

func runOn(l *netpoll.Loop, do func()) {
	done := make(chan struct{})
	l.Post(func() { do(); close(done) })
	<-done
}

// on runs do on a loop and waits for it.
func (l *loop) on(do func()) { runOn(l.net, do) }

// awaitLoops waits until the loops have started, and done all that was posted to them.
func (f *fixture) awaitLoops() {
	for _, l := range f.net.Loops() {
		runOn(l, func() {})
	}
}

// onLoops runs do on one loop after the other.
func (f *fixture) onLoops(do func(*loop)) {
	for _, l := range f.server.loops {
		l.on(func() { do(l) })
	}
}

func (l *loop) depth(queue string) int {
	all := l.broker.Queues()
	return all[slices.IndexFunc(all, func(q metrics.Queue) bool { return q.Name == queue })].Depth
}

// parked is how many answers wait for a commit.
func (f *fixture) parked() (n int) {
	f.onLoops(func(l *loop) { n += l.depth("parked_replies") })
	return n
}

// trailing is how many answers wait on loops whose writes are all committed.
func (f *fixture) trailing() (n int) {
	f.onLoops(func(l *loop) {
		if l.broker.LastBatch() == nil {
			n += l.depth("parked_replies")
		}
	})
	return n
}

// heldBack is how many requests wait for space in a batch.
func (f *fixture) heldBack() (n int) {
	f.onLoops(func(l *loop) { n += l.depth("held_back") })
	return n
}

// busy reports whether any loop has writes under way.
func (f *fixture) busy() (busy bool) {
	f.onLoops(func(l *loop) { busy = busy || l.broker.Busy() })
	return busy
}

// queries is what the query workers have done so far.
func (f *fixture) queries() metrics.Queries {
	var s metrics.Sample
	f.broker.Observe(&s)
	return s.Queries
}

// peek reads a private field of the broker's loop. It is for what the front end may leave behind there that no answer
// shows: the broker's own tests cannot see that, because they have no front end.
func (l *loop) peek(path ...string) reflect.Value {
	v := reflect.ValueOf(l.broker).Elem()
	for _, name := range path {
		v = v.FieldByName(name)
	}
	return v
}

// awaitNoSubscriptions waits until every subscription has been given back.
func (f *fixture) awaitNoSubscriptions() {
	f.t.Helper()
	waitFor(f.t, "loops without subscriptions", func() bool {
		n := 0
		f.onLoops(func(l *loop) { n += l.peek("notifier", "feeds").Len() })
		return n == 0
	})
}

// checkTimers finds timers that were set on one loop and stopped on another.
func (f *fixture) checkTimers() {
	f.onLoops(func(l *loop) {
		for i, timer := range l.peek("timers").Seq2() {
			if slot := timer.Elem().FieldByName("slot").Int(); slot != i.Int()+1 {
				f.t.Errorf("loop %d: the timer at %d has slot %d", l.index, i.Int(), slot)
			}
		}
	})
}

// occupyReaders keeps all readers busy, and their queue full, until free is called.
func (f *fixture) occupyReaders() (free func()) {
	var begun atomic.Int32
	release := make(chan struct{})
	job := func(broker.Reader) error { begun.Add(1); <-release; return nil }
	fill := func(l *loop) {
		for _, cost := range []broker.ReadCost{broker.ShortRead, broker.LongRead} {
			for l.broker.OffloadRead(cost, job, func(error) {}) == nil {
			}
		}
	}
	free = sync.OnceFunc(func() { close(release) })
	f.t.Cleanup(free)
	f.onLoops(fill)
	waitFor(f.t, "all readers to be busy", func() bool { return int(begun.Load()) == 2*f.readers() })
	f.onLoops(fill)
	return free
}

// holdNextRead calls start, and keeps the worker that then reads the log there until free is called.
func (f *fixture) holdNextRead(start func()) (free func()) {
	var taken atomic.Bool
	release := make(chan struct{})
	free = sync.OnceFunc(func() { close(release) })
	f.t.Cleanup(free)
	f.log.Set(func(m *memLog) {
		m.Gate = func() {
			if !taken.Swap(true) {
				<-release
			}
		}
	})
	start()
	waitFor(f.t, "a read", taken.Load)
	return free
}
