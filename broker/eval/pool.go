package eval

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"ayder/broker/problem"
	"ayder/internal/budget"
	"ayder/internal/metrics"
	"ayder/netpoll"
	"ayder/query/sql"
)

// slotBytes is what a job counts for in a Semaphore: the least that it does not let pass.
const slotBytes = budget.SmallBytes

// returnWaitMax is how long a job waits for its turn after Worker.aside. Then it goes on without one, because the jobs
// that have the turns may be waiting for something that it holds.
const returnWaitMax = time.Second

// WorkerReader is a Reader that may have to wait for the tier store.
type WorkerReader interface {
	Reader
	// WaitWith gives it the function through which it must run such waits, on the goroutine that reads.
	WaitWith(aside func(wait func()))
	Close()
}

// PoolOptions size a Pool.
type PoolOptions struct {
	Parallel  int    // jobs that run at the same time
	Started   int    // jobs that have begun; they take turns, so that a short one need not wait for a long one
	Queued    int    // jobs that wait to begin
	StandIns  int    // jobs that have begun beyond Started, because others have had to wait for the tier store
	Prepare   func() // if set, each worker has a thread of its own and calls this on it first
	NewReader func() Reader
	// Cores, if set, returns how many cores other pools leave. Idle workers help the running jobs on those.
	Cores func() int
}

// Pool is a set of goroutines for work that a loop must not do, because it takes long or waits for the disk.
// They start with the first job.
type Pool struct {
	options PoolOptions
	jobs    chan func(*Worker)
	extra   chan func(*Worker) // see AddAnyway
	helps   chan func()        // see lend
	turns   chan struct{}      // holds a token for each job that runs now
	slots   *budget.Semaphore  // for the jobs of Do, until they end or are replaced
	quit    chan struct{}
	once    sync.Once
	done    sync.WaitGroup

	mu   sync.Mutex
	idle []*Worker // one for each goroutine that has no job

	standIns atomic.Int64
	lent     atomic.Int64 // workers
	running  atomic.Int64
	ended    atomic.Uint64
	refused  atomic.Uint64 // the queue was full, or the turn did not come in time
	scanned  atomic.Uint64 // messages
	workedNs atomic.Uint64
}

// Worker is what a job of a pool works with.
type Worker struct {
	pool     *Pool
	readers  [2]Reader // a join reads two streams at a time
	pages    [sql.StreamsMax]scanPage
	began    int64 // its turn
	hasTurn  bool
	replaced bool          // by a stand-in, so its goroutine ends with the job
	counted  bool          // among the pool's StandIns
	seat     *budget.Claim // of its job, if Do has added that
	ticket   *budget.Claim // see ReleaseOnWait
}

// ReleaseOnWait gives up a claim that has let a job of Do in, like its seat, once another worker takes the job's place.
// ticket may be nil.
func (w *Worker) ReleaseOnWait(ticket *budget.Claim) { w.ticket = ticket }

// Reader is the worker's own.
func (w *Worker) Reader() Reader { return w.readers[0] }

// NewPool returns a pool that has no goroutines yet.
func NewPool(o PoolOptions) *Pool {
	return &Pool{
		options: o, jobs: make(chan func(*Worker), o.Queued), extra: make(chan func(*Worker)),
		turns: make(chan struct{}, o.Parallel), helps: make(chan func()), quit: make(chan struct{}),
		slots: budget.NewSemaphore((o.Started + o.Queued) * slotBytes),
	}
}

func (p *Pool) start() {
	for range p.options.Started {
		p.done.Go(p.work)
	}
}

// AddAnyway is Add for jobs whose number the caller bounds. They take turns with the queue, and do not fill it.
func (p *Pool) AddAnyway(job func(*Worker)) {
	p.once.Do(p.start)
	select {
	case p.extra <- job: // a worker is idle
		return
	default:
	}
	go func() {
		select {
		case p.extra <- job:
		case <-p.quit:
		}
	}()
}

// Add queues a job and does not block. False: the queue is full.
func (p *Pool) Add(job func(*Worker)) bool {
	p.once.Do(p.start)
	select {
	case p.jobs <- job:
		return true
	default:
		p.refused.Add(1)
		return false
	}
}

var errQueueFull = problem.Overloaded.With("too many requests are waiting for a worker; try again")

// Do runs a job and waits for it. If ctx ends before the job has begun, it never runs. An owner, such as a
// token, gets about half of the places that the others leave.
func (p *Pool) Do(ctx context.Context, owner any, job func(*Worker) error) error {
	late := problem.Overloaded.With("timed out waiting for a worker; try again")
	if ctx.Err() != nil {
		return late
	}
	seat := p.slots.Claim(owner)
	if !seat.Reserve(slotBytes, nil) {
		p.refused.Add(1)
		return errQueueFull
	}
	result := make(chan error, 1)
	claim := context.AfterFunc(ctx, func() {
		p.refused.Add(1)
		result <- late
	})
	queued := p.Add(func(w *Worker) {
		if !claim() {
			seat.Release()
			return
		}
		w.seat = seat
		err := job(w)
		w.seat, w.ticket = nil, nil
		seat.Release()
		result <- err
	})
	if !queued {
		seat.Release()
		if claim() {
			return errQueueFull
		}
	}
	return <-result
}

func (p *Pool) work() {
	o := &p.options
	if o.Prepare != nil {
		runtime.LockOSThread() // for good: the thread is fit for nothing else afterwards
		o.Prepare()
	}
	p.putWorker(p.newWorker())
	for {
		var job func(*Worker)
		select {
		case job = <-p.jobs:
		case job = <-p.extra:
		case help := <-p.helps:
			p.runLent(help)
			continue
		case <-p.quit:
			return
		}
		w := p.takeWorker()
		p.running.Add(1)
		w.beginTurn()
		job(w)
		p.running.Add(-1)
		p.ended.Add(1)
		w.endTurn()
		if w.replaced {
			w.close()
			if w.counted {
				p.standIns.Add(-1)
			}
			return
		}
		p.putWorker(w)
	}
}

func (p *Pool) newWorker() *Worker {
	w := &Worker{pool: p}
	for i := range w.readers {
		w.readers[i] = p.options.NewReader()
		if r, ok := w.readers[i].(WorkerReader); ok {
			r.WaitWith(w.aside)
		}
	}
	return w
}

func (w *Worker) close() {
	for _, r := range w.readers {
		if r, ok := r.(WorkerReader); ok {
			r.Close()
		}
	}
}

// aside calls wait without the worker's turn. A new goroutine takes its place, so that no job queues behind it, or is
// refused because of it.
func (w *Worker) aside(wait func()) {
	p := w.pool
	if !w.replaced {
		if w.counted = p.standIns.Add(1) <= int64(p.options.StandIns); w.counted {
			w.replace()
		} else {
			p.standIns.Add(-1)
		}
	}
	w.endTurn()
	wait()
	select {
	case p.turns <- struct{}{}:
		w.hasTurn = true
	case <-time.After(returnWaitMax):
	}
	w.began = netpoll.Now()
}

// leave is aside for jobs whose number the caller bounds: they always get a stand-in.
func (w *Worker) leave(wait func()) {
	if !w.replaced {
		w.replace()
	}
	w.aside(wait)
}

func (w *Worker) replace() {
	w.replaced = true
	w.pool.done.Go(w.pool.work)
	w.seat.Release()
	w.ticket.Release()
}

// takeWorker returns the one that was used last: its reader may still hold the section that a client goes on with.
func (p *Pool) takeWorker() (w *Worker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	w, p.idle = p.idle[last], p.idle[:last]
	return w
}

func (p *Pool) putWorker(w *Worker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, w)
}

func (w *Worker) beginTurn() {
	w.pool.turns <- struct{}{}
	w.began, w.hasTurn = netpoll.Now(), true
}

func (w *Worker) endTurn() {
	w.pool.workedNs.Add(uint64(netpoll.Now() - w.began))
	if w.hasTurn {
		w.hasTurn = false
		<-w.pool.turns
	}
}

// yield lets the other jobs run if this one's turn is over.
func (w *Worker) yield() {
	if netpoll.Now()-w.began >= int64(queryTurn) {
		w.endTurn()
		w.beginTurn()
	}
}

// Stats returns what the pool has done so far.
func (p *Pool) Stats() metrics.Queries {
	return metrics.Queries{
		Running: p.running.Load(), Waiting: len(p.jobs), Ended: p.ended.Load(), Refused: p.refused.Load(),
		Scanned: p.scanned.Load(), WorkedNs: p.workedNs.Load(),
	}
}

// Close waits for the jobs that have begun. The others may never run: end the contexts of Do first.
func (p *Pool) Close() {
	p.once.Do(func() {}) // no later job starts the workers
	close(p.quit)
	p.done.Wait()
}
