package broker

import (
	"bytes"
	"slices"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
)

// Worker lets a runner work for a queue group. Its methods block, and belong to the runner's goroutine unless they say
// otherwise. A group has at most one, besides any number of clients that take.
type Worker struct {
	call, verdictCall *Call
	loop              *Loop
	group             *engine.Queue
	woken             chan struct{}

	// The loop writes these, and then wakes the worker.
	gone, paused atomic.Bool
	waits        atomic.Bool // taker is in line, so a take would find nothing
	unreadable   atomic.Pointer[problem.Error]

	// These belong to the loop.
	taker Taker
	timer Timer
}

// Job is a delivery that owns its message.
type Job struct {
	Delivery
	Leased time.Time     // when its lease began
	Memory *budget.Claim // for the worker to release
}

// JobVerdict is a verdict about one delivery.
type JobVerdict struct {
	Receipt engine.Receipt
	engine.Verdict
}

// FindQueue returns a queue group's settings and its id, which no other group of that name has had.
func (c *Call) FindQueue(topic, group string) (id uint64, s engine.QueueSettings, err error) {
	err = c.onQueue(topic, group, func(_ *Loop, _ *engine.Topic, q *engine.Queue) (command, error) {
		if q == nil {
			return command{}, unknownQueue([]byte(topic), []byte(group))
		}
		id, s = q.ID(), q.Settings()
		return command{}, nil
	})
	return id, s, err
}

// NewWorker begins to work for the queue group with that id. Close must follow.
func (r *Runner) NewWorker(topic, group string, id uint64) (*Worker, error) {
	w := &Worker{call: r.Call, verdictCall: r.newLastingCall(), woken: make(chan struct{}, 1)}
	err := r.onQueue(topic, group, func(l *Loop, _ *engine.Topic, q *engine.Queue) (command, error) {
		if q == nil || q.ID() != id {
			return command{}, problem.UnknownQueue
		}
		w.loop, w.group = l, q
		return command{}, nil
	})
	if err != nil {
		return nil, err
	}
	return w, r.on(w.loop, func(l *Loop) {
		l.queues.of(w.group).worker = w
		w.observe()
	})
}

// Close does not wait.
func (w *Worker) Close() {
	w.loop.net.Post(func() {
		w.taker.Cancel()
		w.loop.StopTimer(&w.timer)
		w.loop.queues.of(w.group).worker = nil
	})
}

// observe runs on the loop whenever the group may have changed.
func (w *Worker) observe() {
	if gone, paused := !w.group.Exists(), w.group.Settings().Paused; gone != w.Gone() || paused != w.Paused() {
		w.gone.Store(gone)
		w.paused.Store(paused)
		w.Wake()
	}
}

// Gone reports whether the group or its topic was deleted.
func (w *Worker) Gone() bool { return w.gone.Load() }

// Paused reports whether the group is paused.
func (w *Worker) Paused() bool { return w.paused.Load() }

// Unreadable returns why the last takes have passed over evicted messages, or nil. Any goroutine may call it.
func (w *Worker) Unreadable() *problem.Error { return w.unreadable.Load() }

// Wake ends the current Sleep, or else the next one. Any goroutine may call it.
func (w *Worker) Wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// Sleep waits until there may be a job after an empty Take, Gone or Paused has changed, or the runner is stopped. If
// until is not 0, it also ends at that steady time of Options.Clock.
func (w *Worker) Sleep(until time.Duration) {
	l := w.loop
	if until != 0 {
		l.net.Post(func() {
			_, now := l.broker.options.Clock.Read()
			l.SetTimer(&w.timer, l.net.Now()+int64(until-now), func(int64) { w.Wake() })
		})
	}
	select {
	case <-w.woken:
	case <-w.call.ctx.Done():
	}
}

// write runs f once nothing about the group is pending, and waits until a majority has its command.
func (w *Worker) write(c *Call, f func(*Queue) (command, error)) error {
	return c.write(w.group.Host().Stream(), func(l *Loop) (command, error) {
		if !w.group.Exists() {
			return command{}, problem.UnknownQueue
		}
		if err := waitFor(w.group.Pending()); err != nil {
			return command{}, err
		}
		cmd, err := f(l.queues.of(w.group))
		cmd.target, cmd.concern = w.group.Host(), ConcernMajority
		return cmd, err
	})
}

// Take leases the jobs that are at hand, and returns once that is committed. want.Fits must reserve memory for a
// message, or see to a Wake when there is some. claim hands that memory over.
func (w *Worker) Take(want Take, claim func() *budget.Claim) ([]Job, error) {
	if w.waits.Load() {
		return nil, nil
	}
	var jobs []Job
	fits, full := want.Fits, false
	want.Fits = func(size int) bool {
		full = !fits(size)
		return !full
	}
	err := w.write(w.call, func(q *Queue) (command, error) {
		now := time.Now()
		got, err := q.Take(want, func(d *Delivery) { jobs = append(jobs, Job{d.clone(), now, claim()}) })
		if q.store.err != nil {
			w.unreadable.Store(problem.From(q.store.err))
		} else if err == nil {
			w.unreadable.Store(nil)
		}
		if err == nil && !full && (got.Count == 0 || !q.ready()) && !w.waits.Swap(true) {
			q.Await(&w.taker, w.takeAgain)
		}
		return command{batch: got.Batch}, err
	})
	if err == errStopped { // the loop may still be adding to jobs
		return nil, err
	}
	if err == nil && len(jobs) == 1 && jobs[0].Large {
		err = w.call.OffloadRead(ShortRead, func(r Reader) error {
			return jobs[0].Load(r, func(d *Delivery) { jobs[0].Delivery = d.clone() })
		})
	}
	if err != nil || (len(jobs) == 1 && jobs[0].Large) { // in the second case it has been deleted
		for i := range jobs {
			jobs[i].Memory.Release()
		}
		w.Wake()
		return nil, err
	}
	return jobs, nil
}

// takeAgain runs on the loop, and ends the wait for a job.
func (w *Worker) takeAgain() {
	w.taker.Cancel()
	w.waits.Store(false)
	w.Wake()
}

func (d Delivery) clone() Delivery {
	m := *d.Message
	m.Key = bytes.Clone(m.Key)
	m.Headers = bytes.Clone(m.Headers)
	m.Value = bytes.Clone(m.Value)
	d.Message = &m
	return d
}

// CommitVerdicts commits some verdicts, and ignores those that come too late. One other goroutine may call it beside
// the runner's, also after the runner was told to stop.
func (w *Worker) CommitVerdicts(all []JobVerdict) error {
	step := len(all)
	if w.loop.broker.shortage() != aof.NoShortage { // there is disk space only for small batches
		step = queueStepChanges / 4
	}
	for some := range slices.Chunk(all, step) {
		reasonBytes := 0
		for _, s := range some {
			reasonBytes = max(reasonBytes, len(s.Reason))
		}
		err := w.write(w.verdictCall, func(q *Queue) (command, error) {
			b, err := q.change(engine.QueueChangesBytes(len(some), reasonBytes), func(d *engine.Dispatcher, ms uint64) {
				for _, s := range some {
					d.ApplyVerdict(s.Receipt, s.Verdict, ms)
				}
			})
			return command{batch: b}, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Pause pauses the group.
func (w *Worker) Pause() error {
	return w.write(w.call, func(q *Queue) (command, error) {
		t, s := q.loop.engine.TopicByID(q.group.Host().Stream().Topic), q.group.Settings()
		s.Paused = true
		if t == nil {
			return command{}, problem.UnknownQueue
		}
		b, err := q.loop.queues.configure(t, q.group.Name(), s, false)
		return command{batch: b, applied: w.observe}, err
	})
}
