package together

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
)

const (
	writerCount = 3
	stepsMax    = 200 // that may be ordered and not begun

	// stalledAfter ends a wait for writes that a disturbance may hold up. It decides only how much is written.
	stalledAfter = 300 * time.Millisecond
)

// load has the writers make the steps that were ordered, so the amount of data does not depend on the machine's speed.
type load struct {
	writers    []*writer
	orders     chan struct{}
	unfinished atomic.Int64 // steps; at 0, the test's goroutine may use the writers
}

func startLoad(tr *trial) *load {
	l := &load{orders: make(chan struct{}, stepsMax)}
	var running sync.WaitGroup
	for i := range writerCount {
		w := &writer{
			report: tr.report, id: i, random: testkit.Random(tr.t), client: tr.cluster.NewClient(i), now: newModel(),
		}
		l.writers = append(l.writers, w)
		running.Go(func() {
			for w.ctx.Err() == nil {
				select {
				case <-w.ctx.Done():
				case <-l.orders:
					w.step()
					l.unfinished.Add(-1)
				}
			}
		})
	}
	tr.t.Cleanup(running.Wait)
	return l
}

func (l *load) setUp() {
	var all sync.WaitGroup
	for _, w := range l.writers {
		all.Go(w.setUp)
	}
	all.Wait()
}

// order does not wait.
func (l *load) order(steps int) {
	for range min(steps, stepsMax-len(l.orders)) {
		l.unfinished.Add(1)
		l.orders <- struct{}{}
	}
}

// awaitAllBut waits until only so many steps are left, as long as they flow.
func (l *load) awaitAllBut(left int64) {
	for was := l.unfinished.Load(); was > left; was = l.unfinished.Load() {
		if !testkit.Within(stalledAfter, func() bool { return l.unfinished.Load() < was }) {
			return
		}
	}
}

// callOff takes back the orders, and returns an error while steps are under way.
func (l *load) callOff() error {
	for {
		select {
		case <-l.orders:
			l.unfinished.Add(-1)
		default:
			if n := l.unfinished.Load(); n > 0 {
				return fmt.Errorf("%d writers have no answer", n)
			}
			return nil
		}
	}
}

// acknowledged is the index of the last write.
func (l *load) acknowledged() (index uint64) {
	for _, w := range l.writers {
		last, _ := w.history.reach()
		index = max(index, last)
	}
	return index
}

// work has the writers make some steps, if they can.
func (tr *trial) work(steps int) {
	tr.load.order(steps)
	if tr.hasMajority() {
		tr.load.awaitAllBut(0)
	}
	tr.endIfFailed()
}

// getBusy returns while the writers are in the middle of their work.
func (tr *trial) getBusy() {
	tr.load.order(20 + tr.random.IntN(20))
	if tr.hasMajority() {
		tr.load.awaitAllBut(15)
	}
}

// write makes requests of the test's choice, and returns the last one's index. The load must be idle.
func (tr *trial) write(requests func(*writer)) uint64 {
	tr.withinPatience(func() { requests(tr.load.writers[0]) })
	return tr.load.acknowledged()
}

func (tr *trial) writeOne() uint64 {
	return tr.write(func(w *writer) { w.produce("done", 0, w.upTo(100)) })
}

func (tr *trial) writeBulk(size int) uint64 {
	return tr.write(func(w *writer) { w.produce("bulk", 0, w.message(size)) })
}

func (tr *trial) withinPatience(requests func()) {
	guard := time.AfterFunc(tr.patience, func() { tr.failf("a write has had no answer for %v", tr.patience) })
	requests()
	guard.Stop()
	tr.endIfFailed()
}
