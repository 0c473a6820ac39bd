package broker

import (
	"errors"
	"slices"
	"time"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

const (
	stepsInFlightMax  = 2                     // of one pipeline
	reconcileEvery    = time.Second           // between checks of which pipelines should run
	pipelineLeadEvery = 20 * time.Millisecond // the same, on a node that is about to lead
)

// pipelines runs those that write to its loop's partitions, while this node is the leader. A worker computes a
// step, and the loop adds it to a batch while the next one is computed.
//
// Nothing waits for a step to commit. The shard tracks the pipeline's position and rejects a step that does not
// continue from it; the executor is then discarded and a new one starts at that position. The same happens when
// leadership is lost.
type pipelines struct {
	loop    *Loop
	running map[uint32]*pipeline // by id
	ready   []*pipeline          // whose step waits for a batch
	timer   Timer

	// reconcile looks at no pipeline unless one is due, or the pipelines or topics have changed since it last did.
	due          bool // a pipeline is to be started, and nothing will notify it
	listed       []*engine.Pipeline
	topicChanges uint64
}

// The states of a pipeline.
const (
	stateWaiting = "waiting" // for something other than a message
	stateRunning = "running"
	stateFailed  = "failed"
	statePaused  = "paused"
)

// pipeline is one that runs here.
type pipeline struct {
	*engine.Pipeline
	loop     *Loop
	executor *eval.Executor // nil: to be made
	busy     bool           // a worker has the executor
	notified bool           // there may be work that no worker has seen
	step     *eval.Step
	state    string
	reason   string
	counts   eval.Counts
	inputs   map[record.Stream]*Subscription
	followed [engine.PipelineInputsMax]uint32 // partitions of each input's topic, when it last subscribed
	timer    Timer                            // for eval.Result.RetryAt
}

func (r *pipelines) reconcileIn(d time.Duration) {
	r.loop.SetTimer(&r.timer, r.loop.net.Now()+int64(d), func(int64) { r.reconcile() })
}

// reconcile starts the pipelines that should be running, and stops those that should not.
func (r *pipelines) reconcile() {
	l := r.loop
	if !l.OwnsShard() {
		return
	}
	all := l.engine.Pipelines()
	if !l.mayMaintain() {
		r.stopAll()
		if len(all) > 0 && !l.term.over && !l.net.Draining() && l.batches.failed == nil {
			r.reconcileIn(pipelineLeadEvery) // the term has begun and this node is about to lead
		}
		return
	}
	if changes := l.engine.TopicChanges(); r.due || changes != r.topicChanges || !slices.Equal(all, r.listed) {
		r.listed, r.topicChanges = all, changes
		r.due = false
		if !r.startSome() {
			r.due = true
			r.reconcileIn(nextTurn)
			return
		}
	}
	if len(r.running) > 0 {
		r.reconcileIn(reconcileEvery)
	}
}

// startSome makes one turn's share of the missing subscriptions, and reports whether it has reached every pipeline.
func (r *pipelines) startSome() (done bool) {
	l := r.loop
	for id, p := range r.running {
		if l.engine.PipelineByID(id) == nil {
			r.stop(p)
		}
	}
	l.shard.Work.Add(len(r.listed))
	steps := 0
	for _, of := range r.listed {
		if l.broker.owner(of.Spec().Into) != l {
			continue
		}
		if steps >= walkSteps {
			return false
		}
		p := r.running[of.ID()]
		if p == nil {
			p = &pipeline{Pipeline: of, loop: l, state: stateWaiting, inputs: map[record.Stream]*Subscription{}}
			r.running[of.ID()] = p
		}
		n := p.subscribe()
		steps += n
		l.shard.Work.Add(n)
		if n > 0 || p.notified || p.executor == nil {
			p.notify()
		}
	}
	return true
}

func (r *pipelines) stopAll() {
	for _, p := range r.running {
		r.stop(p)
	}
	r.ready = nil
}

func (r *pipelines) stop(p *pipeline) {
	delete(r.running, p.ID())
	r.due = true
	p.release()
}

// writeSteps puts the steps that are ready into batches, as far as they fit.
func (r *pipelines) writeSteps() {
	switch {
	case len(r.ready) == 0:
	case !r.loop.mayMaintain():
		r.stopAll()
	default:
		r.ready = slices.DeleteFunc(r.ready, func(p *pipeline) bool { return p.step == nil || p.write() })
	}
}

// retry starts a failed pipeline again. With skipMessage, it passes over the message that has failed it.
func (r *pipelines) retry(id uint32, skipMessage bool) error {
	p := r.running[id]
	if p == nil || p.state != stateFailed {
		if skipMessage {
			return problem.BadQuery.With("skip_message applies only to a pipeline that a message has failed")
		}
		return nil
	}
	r.stop(p)
	r.reconcile()
	return nil
}

// release drops the executor and everything that could wake the pipeline.
func (p *pipeline) release() {
	for _, sub := range p.inputs {
		p.loop.Unsubscribe(sub)
	}
	clear(p.inputs)
	p.loop.StopTimer(&p.timer)
	p.executor, p.step = nil, nil
}

// fail ends the pipeline on this node for good.
func (p *pipeline) fail(reason string) {
	p.state, p.reason = stateFailed, reason
	p.release()
	p.loop.broker.options.Logger.Warn("pipeline failed", "pipeline", p.Spec().Name, "reason", reason)
}

// wait gives the executor up; reconcile begins another.
func (p *pipeline) wait(reason string) {
	p.state, p.reason = stateWaiting, reason
	p.executor, p.step = nil, nil
	p.loop.pipelines.due = true
}

// subscribe follows the partitions that the pipeline's topics have now, and returns how many it has looked at.
func (p *pipeline) subscribe() (steps int) {
	if p.state == stateFailed {
		return 0
	}
	spec := p.Spec()
	if p.loop.engine.Partition(spec.Into) == nil {
		p.fail("the output topic was deleted")
		return 0
	}
	for i := range spec.Inputs {
		t := p.loop.engine.TopicByID(spec.Inputs[i].Topic)
		if t == nil {
			p.fail("an input topic was deleted")
			break
		}
		if t.Partitions() == p.followed[i] {
			continue
		}
		p.followed[i] = t.Partitions()
		for _, s := range eval.Streams(p.loop.engine, &spec.Inputs[i]) {
			steps++
			if p.inputs[s] == nil {
				p.inputs[s] = new(Subscription)
				p.loop.Subscribe(p.inputs[s], s, p.notify)
			}
		}
	}
	return steps
}

// notify starts the pipeline, unless a worker has it or its step has yet to be written. If it cannot, reconcile tries
// again.
func (p *pipeline) notify() {
	p.notified = true
	if p.busy || p.step != nil || p.state == stateFailed {
		return
	}
	if p.busy = p.start(); p.busy {
		p.notified = false
	} else {
		p.loop.pipelines.due = true
	}
}

// start reports whether it has given the executor to a worker.
func (p *pipeline) start() bool {
	l := p.loop
	if !l.mayMaintain() {
		return false
	}
	if p.executor == nil {
		into := l.engine.Partition(p.Spec().Into)
		if into == nil {
			return false
		}
		progress := l.shard.Steps().Progress(into, p.ID())
		if progress.InFlight > 0 {
			return false
		}
		p.executor = eval.NewExecutor(&l.broker.env, p.Pipeline, progress)
	}
	executor := p.executor
	return l.broker.pipelineWorkers.Add(func(w *eval.Worker) {
		executor.Work(w, func(r eval.Result) { l.net.Post(func() { p.onWorkDone(executor, r) }) })
	})
}

// onWorkDone takes the executor back from a worker.
func (p *pipeline) onWorkDone(executor *eval.Executor, r eval.Result) {
	l := p.loop
	p.busy = false
	if counts, known := executor.Counts(); known {
		p.counts = counts
	}
	switch {
	case l.pipelines.running[p.ID()] != p:
		return
	case p.executor != executor:
		p.notify()
		return
	case eval.IsFinal(r.Err):
		p.fail(r.Err.Error())
		return
	case r.Err != nil:
		p.wait(problem.From(r.Err).Message)
		return
	}
	p.state, p.reason = stateRunning, ""
	switch {
	case r.Step != nil:
		p.step = r.Step
		l.pipelines.ready = append(l.pipelines.ready, p)
	case r.More || p.notified:
		p.notify()
	default:
		executor.Shrink()
		if r.RetryAt != 0 {
			l.SetTimer(&p.timer, r.RetryAt, func(int64) { p.notify() })
		}
	}
}

// write puts the pipeline's step into a batch; false: later.
func (p *pipeline) write() (done bool) {
	l, step := p.loop, p.step
	at := l.engine.Partition(p.Spec().Into)
	if at == nil {
		p.fail("the output topic was deleted")
		return true
	}
	const noKey = "a row has no key, and the output topic is compacted"
	keyless := func(row record.Record) bool { return !row.HasKey }
	if l.engine.Compacted(at.Stream()) && (p.reason == noKey || slices.ContainsFunc(step.Rows, keyless)) {
		p.state, p.reason = stateWaiting, noKey
		return false
	}
	if err := l.checkOpen(at); err != nil {
		p.state, p.reason = stateWaiting, problem.From(err).Message
		return false
	}
	if _, inFlight := l.shard.Steps().Count(at, p.ID()); inFlight >= stepsInFlightMax {
		return false
	}
	if step.Piece && !l.broker.options.allSupport(raftlog.FeaturePieces) {
		p.state = stateWaiting
		p.reason = "a window's rows exceed one batch: all nodes must be up and upgraded"
		return false
	}
	c, err := l.batches.batchFor(aof.NoData, step.Size+batchOverheadMax)
	switch {
	case err == ErrStall:
		return false
	case errors.Is(err, problem.DiskFull):
		p.state, p.reason = stateWaiting, problem.DiskFull.Message
		return false
	case err == ErrNotLeader, errors.Is(err, problem.StorageFailed):
		p.wait("")
		return true
	case err != nil:
		p.fail("its rows and state do not fit in a batch: " + problem.From(err).Message)
		return true
	}
	err = l.shard.Steps().Add(c.batch, at, &step.PipelineStep, step.Rows)
	switch {
	case errors.Is(err, engine.ErrPipelineState):
		p.fail("state too large: " + err.Error())
	case err != nil: // somebody else has moved it, or it is gone
		p.wait(err.Error())
	default:
		c.messages += len(step.Rows)
		l.counters.MessagesPiped.Add(uint64(len(step.Rows)))
		l.counters.MessagesAppended.Add(uint64(len(step.Rows)))
		p.step = nil
		p.state = stateRunning
		p.reason = ""
		p.notify()
	}
	return true
}
