package broker

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
)

const (
	stepsInFlightMax  = 2                     // of one pipeline
	reconcileEvery    = time.Second           // between checks of which pipelines should run
	pipelineLeadEvery = 20 * time.Millisecond // the same, on a node that is about to lead

	parsedBytesPerStep = 256 // of a definition whose rights are judged, for walkSteps
)

// pipelines runs those that write to its loop's partitions, while this node is the leader. A worker computes a
// step, and the loop adds it to a batch while the next one is computed.
//
// Nothing waits for a step to commit. The shard tracks the pipeline's position and rejects a step that does not
// continue from it; the executor is then discarded and a new one starts at that position. The same happens when
// leadership is lost.
type pipelines struct {
	loop       *Loop
	running    map[uint32]*pipeline // by id
	ready      []*pipeline          // whose step waits for a batch
	publishing []*pipeline          // whose frontier waits for its step
	timer      Timer

	inRounds  map[uint32][]*spreadStep // by the pipeline's id, until their rounds are over
	unwritten unwrittenSteps

	// reconcile looks at no pipeline unless one is due, or the pipelines, topics or tokens have changed.
	due          bool // a pipeline is to be started, and nothing will notify it
	listed       []*engine.Pipeline
	topicChanges uint64
	tokens       *auth.Successors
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
	pipelineInputs
	loop      *Loop
	executor  *eval.Executor // nil: to be made
	restart   eval.Restart   // for the next one
	busy      bool           // a worker has the executor
	resting   bool           // its executor wants no work before the timer
	notified  bool           // there may be work that no worker has seen
	step      *eval.Step
	letters   *pipelineLetters
	frontiers []*eval.Frontier
	timer     Timer // for eval.Result.RetryAt

	unwrittenBytes int64 // that step and letters count for in pipelines.unwritten

	verdict   atomic.Pointer[pipelineVerdict] // see mayRun; replaced, never changed
	dismissed bool                            // its last executor has saved its state and left, for lack of rights

	state, reason string
	failedBy      *eval.MessageID
	startAfter    int64            // while it waits for memory
	unreadable    *eval.Unreadable // that has stopped it, until it has got further
	pipelineReport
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
	if tokens := l.broker.successors(); tokens != r.tokens {
		r.tokens, r.due = tokens, true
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
		p := r.update(of)
		n := p.subscribe()
		if v := p.verdict.Load(); v == nil || v.tokens != r.tokens {
			n += len(of.Spec().Text) / parsedBytesPerStep
		}
		steps += n
		l.shard.Work.Add(n)
		if allowed := p.mayRun(of); !allowed || p.notified || p.executor == nil {
			p.notify()
		}
	}
	return steps < walkSteps
}

// update returns the running pipeline for the newest specification. One that has failed gets another try with it.
func (r *pipelines) update(of *engine.Pipeline) *pipeline {
	p := r.running[of.ID()]
	switch {
	case p == nil || (p.Pipeline != of && p.state == stateFailed):
		failed := p
		p = &pipeline{Pipeline: of, loop: r.loop, state: stateWaiting}
		if failed != nil {
			p.dropTimes = failed.dropTimes
		}
		p.inputs = map[record.Stream]*Subscription{}
		r.running[of.ID()] = p
	case p.Pipeline != of:
		if p.step != nil && p.state == stateWaiting && of.Spec().Revision != p.Spec().Revision {
			p.wait("") // the new definition may make a step that can be written
		}
		p.Pipeline, p.notified = of, true
		p.restart.WantedBytes, p.startAfter = 0, 0
		p.unreadable = nil
	}
	return p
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
	r.loop.broker.env.Chains.Forget(p.ID())
}

// writeSteps puts the steps that are ready into batches, as far as they fit.
func (r *pipelines) writeSteps() {
	switch {
	case len(r.ready) == 0:
	case !r.loop.mayMaintain():
		r.stopAll()
	default:
		r.ready = slices.DeleteFunc(r.ready, (*pipeline).write)
	}
	r.publishing = slices.DeleteFunc(r.publishing, (*pipeline).publishFrontiers)
	r.resumePostponed()
}

// retry starts a failed pipeline again. With skipMessage, it passes over the message that has failed it.
func (r *pipelines) retry(id uint32, skipMessage bool) error {
	p := r.running[id]
	switch {
	case skipMessage && (p == nil || p.failedBy == nil):
		return problem.BadQuery.With("skip_message applies only to a pipeline that a message has failed")
	case p == nil || p.state != stateFailed:
		return nil
	}
	r.stop(p)
	again := r.update(p.Pipeline)
	again.dropTimes = p.dropTimes
	if skipMessage {
		again.restart.Skip = append(p.restart.Skip, *p.failedBy) // the step that has skipped those was not written
	}
	r.reconcile()
	return nil
}

// release drops the executor and everything that could wake the pipeline.
func (p *pipeline) release() {
	p.unsubscribe()
	p.dropExecutor()
}

// dropExecutor leaves one that a worker has to be closed when it comes back.
func (p *pipeline) dropExecutor() {
	if p.executor != nil && !p.busy {
		p.executor.Close()
	}
	p.loop.StopTimer(&p.timer)
	p.uncount()
	p.executor, p.step = nil, nil
	p.letters, p.resting = nil, false
	p.frontiers = nil
	p.forgetExecutor()
}

// fail ends the pipeline on this node, until it is resumed or replaced.
func (p *pipeline) fail(reason string) {
	p.state, p.reason = stateFailed, reason
	p.release()
	p.loop.broker.options.Logger.Warn("pipeline failed", "pipeline", p.Spec().Name, "reason", reason)
}

// wait gives the executor up; reconcile begins another.
func (p *pipeline) wait(reason string) {
	p.state, p.reason = stateWaiting, reason
	p.dropExecutor()
	p.loop.pipelines.due = true
}

// onError deals with what has ended the executor.
func (p *pipeline) onError(err error) {
	failure, failed := errors.AsType[*eval.Failure](err)
	shortage, short := errors.AsType[*eval.MemoryShortage](err)
	unreadable, evicted := errors.AsType[*eval.Unreadable](err)
	switch {
	case evicted:
		p.awaitStore(unreadable)
	case failed && p.executor.Spec().Revision < p.Spec().Revision: // it was replaced meanwhile
		p.wait("")
	case failed:
		p.failedBy = failure.Message
		p.fail(failure.Reason)
	case short:
		if p.restart.WantedBytes == 0 {
			p.loop.broker.options.Logger.Warn("pipeline waits for memory",
				"pipeline", p.Spec().Name, "bytes", shortage.Bytes)
		}
		p.restart.WantedBytes, p.startAfter = shortage.Bytes, p.loop.net.Now()+int64(reconcileEvery/2)
		p.wait(shortage.Error())
	case errors.As(err, new(*eval.MissingTable)):
		p.startAfter = p.loop.net.Now() + int64(reconcileEvery/2) // and not with each new message
		p.wait(err.Error())
	case errors.Is(err, eval.ErrPaused):
		p.dropExecutor()
		p.state, p.reason = statePaused, ""
	case errors.Is(err, eval.ErrNoRights):
		p.wait("")
		p.dismissed = true
	default:
		p.wait(problem.From(err).Message)
	}
}

// notify starts the pipeline, unless a worker has it or its step has yet to be written. If it cannot, reconcile tries
// again.
func (p *pipeline) notify() {
	p.notified = true
	if p.busy || p.resting || p.step != nil || p.letters != nil || p.state == stateFailed {
		return
	}
	if p.executor == nil && p.Spec().Paused && (p.state == statePaused || p.isSaved()) {
		p.state, p.reason = statePaused, ""
		return
	}
	if p.executor == nil && p.waitsForRights() && (p.dismissed || p.isSaved()) {
		p.state, p.reason = stateWaiting, ""
		return
	}
	if p.busy = p.start(); p.busy {
		p.notified = false
	} else {
		p.loop.pipelines.due = true
	}
}

// isSaved reports whether the pipeline's state needs no messages. If that of one that has to stop does, an executor
// saves it first, since retention may take those messages.
func (p *pipeline) isSaved() bool {
	into := p.loop.engine.Partition(p.Spec().Into)
	if into == nil {
		return true
	}
	g := p.loop.shard.Steps().Progress(into, p.ID())
	unsaved := func(at engine.PipelinePosition) bool { return g.Journaled && at.Saved != at.Offset }
	return g.InFlight == 0 && len(g.Journal) == 0 && !slices.ContainsFunc(g.Positions, unsaved)
}

// start reports whether it has given the executor to a worker.
func (p *pipeline) start() bool {
	l := p.loop
	if !l.mayMaintain() {
		return false
	}
	if p.executor == nil {
		into := l.engine.Partition(p.Spec().Into)
		if into == nil || l.net.Now() < p.startAfter || !p.storeIsBack() {
			return false
		}
		progress := l.shard.Steps().Progress(into, p.ID())
		if progress.InFlight > 0 || l.pipelines.inRounds[p.ID()] != nil {
			return false
		}
		p.executor = eval.NewExecutor(&l.broker.env, p.Pipeline, progress)
		p.executor.Restart, p.executor.MayRun = p.restart, p.mayRun
		p.dismissed = false
	}
	executor := p.executor
	return l.pipelines.work(executor, func(r eval.Result, bytes int64) {
		p.unwrittenBytes += bytes
		p.onWorkDone(executor, r)
	})
}

// onWorkDone takes the executor back from a worker.
func (p *pipeline) onWorkDone(executor *eval.Executor, r eval.Result) {
	l := p.loop
	p.busy = false
	if p.executor != executor {
		executor.Close()
		p.uncount()
		if l.pipelines.running[p.ID()] == p {
			p.notify()
		}
		return
	}
	p.takeReport()
	if r.Err != nil {
		p.onError(r.Err)
		return
	}
	p.state, p.reason = stateRunning, ""
	p.restart.WantedBytes = 0
	p.step = r.Step
	if r.Step != nil || !r.More {
		p.unreadable = nil
	}
	if r.Frontier != nil {
		p.holdFrontier(r.Frontier)
	}
	if r.Letters != nil {
		p.letters = &pipelineLetters{DeadLetters: r.Letters}
	}
	switch {
	case p.step != nil || p.letters != nil:
		l.pipelines.ready = append(l.pipelines.ready, p)
	case r.More || (p.notified && !r.Resting):
		p.notify()
	case r.RetryAt != 0:
		p.resting = r.Resting
		l.SetTimer(&p.timer, r.RetryAt, func(int64) {
			p.resting = false
			p.notify()
		})
	}
}

// write puts the pipeline's step into a batch, and sends its dead letters after it; false: later.
func (p *pipeline) write() (done bool) {
	if p.step == nil && p.letters == nil {
		return true
	}
	at := p.loop.engine.Partition(p.Spec().Into)
	switch {
	case at == nil:
		p.fail("the output topic was deleted")
		return true
	case p.step != nil && !p.writeStep(at):
		p.uncountIfStuck()
		return false
	case p.step != nil: // a round has it
		return true
	}
	if p.letters != nil {
		return p.sendLetters(at)
	}
	p.uncount()
	return true
}

func (p *pipeline) writeStep(at *engine.Partition) (done bool) {
	l, step := p.loop, p.step
	keyless := func(row record.Record) bool { return !row.HasKey }
	if l.engine.Compacted(at.Stream()) && slices.ContainsFunc(step.Rows, keyless) {
		p.wait("") // the topic has just become compacted; the next executor skips those rows
		return true
	}
	if err := l.checkOpen(at); err != nil {
		p.state, p.reason = stateWaiting, problem.From(err).Message
		return false
	}
	if _, inFlight := l.shard.Steps().Count(at, p.ID()); inFlight >= stepsInFlightMax {
		return false
	}
	if step.RecordsMs > 0 { // Followers take a later time than its frame's for a producer's, and would stamp before it.
		l.broker.clock.passBeyond(step.RecordsMs - 1)
	}
	if l.isSpread(step) {
		p.spread(at)
		return true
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
	if err := l.addStep(c, at, step); err != nil {
		p.wait(err.Error()) // somebody else has moved it, or it is gone
		return true
	}
	p.onStepAdded()
	return true
}

// addStep puts a step into a batch. The loop must own the partitions of all its rows.
func (l *Loop) addStep(c *pendingBatch, into *engine.Partition, step *eval.Step) (err error) {
	if step.Shares == nil {
		if err = l.shard.Steps().Add(c.batch, into, &step.PipelineStep, step.Rows); err == nil {
			l.countRows(c, len(step.Rows))
		}
		return err
	}
	err = l.shard.Steps().AddWithoutRows(c.batch, into, &step.PipelineStep, len(step.Rows))
	for i := 0; err == nil && i < len(step.Shares); i++ {
		l.addShare(c, step.Shares[i])
	}
	return err
}

func (l *Loop) countRows(c *pendingBatch, rows int) {
	c.messages += rows
	l.counters.MessagesPiped.Add(uint64(rows))
	l.counters.MessagesAppended.Add(uint64(rows))
}

// onStepAdded lets the pipeline make its next step.
func (p *pipeline) onStepAdded() {
	if p.letters != nil {
		p.letters.steps = p.step.Number + 1
	}
	p.step = nil
	p.state, p.reason = stateRunning, ""
	p.notify()
}

// writeLater tries again after a while to write the step or the dead letters.
func (p *pipeline) writeLater(reason string) {
	l := p.loop
	p.state, p.reason = stateWaiting, reason
	p.uncountIfStuck()
	l.SetTimer(&p.timer, l.net.Now()+int64(deadLetterRetryAfter), func(int64) {
		l.pipelines.ready = append(l.pipelines.ready, p)
		l.net.WakeAt(l.net.Now())
	})
}

// uncountIfStuck lets other pipelines make steps, unless this one's waits for what theirs would wait for too.
func (p *pipeline) uncountIfStuck() {
	if p.state == stateWaiting && p.reason != problem.DiskFull.Message {
		p.uncount()
	}
}
