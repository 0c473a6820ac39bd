package api

import (
	"runtime"
	"sync"
	"sync/atomic"

	"ayder/internal/metrics"
)

// Workers: the goroutines that evaluate queries and joins, which take long.
//
// Each has a thread (Options.Background) and Readers of its own. Only a few work at a time, and they take turns, so that
// a short query need not wait for the end of one over a whole topic. What waits for them is bounded; a full queue is an
// answer to the client. The loops never wait for them: a task leaves its loop as a function and comes back as a posted
// one.
//
// Rejected: evaluating on the readers, because a consumer of old messages would wait behind a query.
// docs/decisions/0015-queries-beside-producers.md has what producers notice of it, measured.

// workers are the goroutines, and what they have done so far.
type workers struct {
	jobs    chan func(*worker)
	turns   chan struct{} // holds a token for each goroutine that works now
	size    int
	prepare func() // called once on each thread, may be nil
	new     func() Reader
	quit    chan struct{}
	once    sync.Once
	done    sync.WaitGroup

	running  atomic.Int64
	ended    atomic.Uint64
	refused  atomic.Uint64 // the queue was full, or the turn did not come in time
	scanned  atomic.Uint64 // messages
	workedNs atomic.Uint64
}

// worker is one of them. A join reads two streams at a time.
type worker struct {
	readers [2]Reader
	pages   [2]scanPage
	began   int64 // its turn
}

// QueryWorkersFor is the Options.QueryWorkers that suits a process with so many cores.
func QueryWorkersFor(cores int) int { return max(1, cores/2) }

// newWorkers makes them; they start with the first job. size of them work at a time, of size*sharing in all.
func newWorkers(size, sharing, queued int, prepare func(), newReader func() Reader) *workers {
	if size <= 0 {
		size = QueryWorkersFor(runtime.GOMAXPROCS(0))
	}
	return &workers{
		jobs: make(chan func(*worker), queued), turns: make(chan struct{}, size), size: size * sharing,
		prepare: prepare, new: newReader, quit: make(chan struct{}),
	}
}

// add queues a job; false means that the queue is full.
func (w *workers) add(job func(*worker)) bool {
	w.once.Do(func() {
		for range w.size {
			w.done.Go(w.work)
		}
	})
	select {
	case w.jobs <- job:
		return true
	default:
		w.refused.Add(1)
		return false
	}
}

// work is one goroutine's life. Its thread ends with it, because it is not fit for anything else any more.
func (w *workers) work() {
	runtime.LockOSThread()
	if w.prepare != nil {
		w.prepare()
	}
	me := &worker{readers: [2]Reader{w.new(), w.new()}}
	for {
		select {
		case job := <-w.jobs:
			w.run(me, job)
		case <-w.quit:
			return
		}
	}
}

func (w *workers) run(me *worker, job func(*worker)) {
	w.running.Add(1)
	w.beginTurn(me)
	job(me)
	w.running.Add(-1)
	w.ended.Add(1)
	w.endTurn(me)
}

// beginTurn waits behind those who came first.
func (w *workers) beginTurn(me *worker) {
	w.turns <- struct{}{}
	me.began = now()
}

func (w *workers) endTurn(me *worker) {
	w.workedNs.Add(uint64(now() - me.began))
	<-w.turns
}

// share lets the others have their turns if that of me is over.
func (w *workers) share(me *worker) {
	if now()-me.began >= int64(queryTurn) {
		w.endTurn(me)
		w.beginTurn(me)
	}
}

// sample is what /metrics shows of them.
func (w *workers) sample() metrics.Queries {
	return metrics.Queries{
		Running: w.running.Load(), Waiting: len(w.jobs), Ended: w.ended.Load(), Refused: w.refused.Load(),
		Scanned: w.scanned.Load(), WorkedNs: w.workedNs.Load(),
	}
}

// close ends the goroutines, once what they are at has noticed that the server ends.
func (w *workers) close() {
	close(w.quit)
	w.done.Wait()
}
