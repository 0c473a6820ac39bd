package broker

import (
	"container/list"
	"slices"
	"strings"
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
	"ayder/raftlog"
)

const queueRetryAfter = 100 * time.Millisecond // after the log has refused a change

// queues is a loop's part of the queue groups: those of the topics whose partition 0 it owns.
type queues struct {
	loop   *Loop
	active map[*engine.Queue]*Queue
	dirty  []*Queue // to be maintained at the end of the turn
	sweep  queueSweep

	// stepsLeft is how many steps the groups may still take: for the requests of a turn, and once more at its end. Work
	// that is begun is finished, so it may fall a little below zero.
	stepsLeft int

	copiedBytes    int // bytes of messages, since stepsLeft was last renewed
	readAheadBytes int // bytes that the groups have read ahead
}

// Queue is an active queue group on the leader. The engine decides; Queue reads the messages, sets the timers and wakes
// waiting takes. It belongs to one loop.
type Queue struct {
	loop  *Loop
	group *engine.Queue

	dirty    bool
	swept    bool // there was a sweep since it was last maintained
	sweepDue bool // it is in queueSweep.due, or in the current sweep
	idle     int  // sweeps since the last take
	timer    Timer
	leadMs   uint64 // of the log's time, as the dispatcher was last told

	stalled bool // the last take waits for space in a batch; a sweep resets this, as that take may have been given up

	takers        list.List // of *Taker, longest waiting first
	subscriptions []Subscription
	parkedTakes   []ParkedTask // takes that continue once nothing is being read
	messages      queueMessages
	store         storeReads
	move          deadLetterMove
	worker        *Worker // may be nil
}

func (qs *queues) start(l *Loop) {
	qs.loop = l
	qs.active = map[*engine.Queue]*Queue{}
}

func (qs *queues) endTurn() {
	l := qs.loop
	qs.stepsLeft, qs.copiedBytes = queueTurnSteps, 0
	qs.sweepSome()
	qs.setSweepTimer() // after the sweep's last step, because an idle loop may have no next turn
	n := 0
	// Those that are marked from here on belong to the next turn.
	for due := len(qs.dirty); n < due && (n == 0 || qs.stepsLeft > 0); n++ {
		q := qs.dirty[n]
		q.dirty = false
		q.maintain()
	}
	qs.stepsLeft, qs.copiedBytes = queueTurnSteps, 0
	if qs.dirty = slices.Delete(qs.dirty, 0, n); len(qs.dirty) > 0 || qs.sweep.running() {
		l.net.WakeAt(l.net.Now())
	}
}

// spend counts steps that the engine does not see.
func (qs *queues) spend(steps int) {
	qs.stepsLeft -= steps
	qs.loop.shard.Work.Add(steps)
}

// countCopy ends the turn's steps with its bytes. A take or group that was run in vain would lose its place in line.
func (qs *queues) countCopy(bytes int) {
	qs.copiedBytes += bytes
	if qs.copiedBytes >= queueTurnBytes {
		qs.stepsLeft = 0
	}
}

// of returns the active form of a group that is about to be used.
func (qs *queues) of(group *engine.Queue) *Queue {
	q := qs.activate(group)
	q.sweepAgain()
	return q
}

func (qs *queues) activate(group *engine.Queue) *Queue {
	q := qs.active[group]
	if q == nil {
		q = &Queue{loop: qs.loop, group: group}
		qs.active[group] = q
	}
	return q
}

// ErrRocketDelay refuses a delayed message for a rocket topic.
var ErrRocketDelay = problem.NeedsSealed.With("a delay is for queue groups, and a rocket topic has none")

// CheckDelay reports whether messages with a time of delivery may be appended to p.
func (b *Broker) CheckDelay(p *engine.Partition) error {
	if p.Rocket() {
		return ErrRocketDelay
	}
	return nil
}

// find routes r to the loop of a topic's queue groups. The group is nil if it does not exist.
func (qs *queues) find(r *Request, topic, group []byte) (*engine.Topic, *engine.Queue, error) {
	t, err := qs.loop.broker.Topic(topic)
	if err != nil {
		return nil, nil, err
	}
	host := t.Partition(0)
	if host.Rocket() {
		return nil, nil, problem.NeedsSealed.With("a queue group needs a sealed topic: a rocket topic loses jobs")
	}
	if err := qs.loop.Route(r, host.Stream()); err != nil {
		return nil, nil, err
	}
	q := host.Queue(group)
	if q != nil && q.Pending() != nil {
		return nil, nil, &Wait{batch: q.Pending()}
	}
	return t, q, nil
}

func unknownQueue(topic, group []byte) error {
	return problem.UnknownQueue.With("topic %q has no queue group %q", topic, group)
}

// OpenQueue finds a queue group and routes r, which must be LeaderOnly, to it. With create, a missing group is created
// with the default settings, and r has to Wait. The result is valid until the loop's next operation.
func (l *Loop) OpenQueue(r *Request, topic, group []byte, create bool) (*Queue, error) {
	t, q, err := l.queues.find(r, topic, group)
	switch {
	case err != nil:
		return nil, err
	case q != nil:
		return l.queues.of(q), nil
	case !create:
		return nil, unknownQueue(topic, group)
	case !r.As(auth.Write).canAccess(topic): // its dead letters would make a topic, and fill it
		return nil, problem.Forbidden.With(
			"topic %q has no queue group %q, and a take needs the write role to create one", topic, group)
	case !r.As(auth.EveryGroup).canAccess(topic): // or one user could make all that a topic, or the server, can have
		return nil, problem.Forbidden.With(
			"topic %q has no queue group %q, and a take with a group grant does not create one", topic, group)
	}
	b, err := l.queues.configure(t, string(group), r.queueDefaults(l.engine, t.Name(), string(group)), false)
	if err != nil {
		return nil, err
	}
	r.MadeQueue = true
	return nil, &Wait{batch: b}
}

func (qs *queues) configure(
	t *engine.Topic, group string, s engine.QueueSettings, latest bool,
) (*record.Batch, error) {
	l := qs.loop
	if err := l.broker.CheckHome("the group's dead_letter_topic", s.DeadTopic); err != nil {
		return nil, err
	}
	if err := l.broker.Require(raftlog.VersionDispatch); err != nil && s.Dispatch != engine.DispatchBatched {
		return nil, err
	}
	refused := aof.NoCommits // on a full disk, resuming a group may be what frees space
	if t.Partition(0).Queue([]byte(group)) == nil {
		if err := l.broker.MayGrow(); err != nil {
			return nil, err
		}
		refused = aof.NoData
	}
	open, err := l.batches.batchFor(refused, 2*commandBytes+10*int(t.Partitions()))
	if err != nil {
		return nil, err
	}
	err = l.shard.Queues().Configure(open.batch, t, group, s, latest)
	if _, is := err.(engine.ConflictError); is {
		return nil, topicError(err, t.Name())
	} else if err != nil {
		return nil, problem.LimitReached.With("%v", err)
	}
	return open.batch, nil
}

// dispatcher returns the group's dispatcher and the log's time.
func (q *Queue) dispatcher() (_ *engine.Dispatcher, nowMs uint64) {
	d := q.group.Dispatcher()
	nowMs, q.leadMs = q.loop.broker.clock.nowAndLead()
	d.SetTime(nowMs, q.leadMs)
	d.AllowDeferring(q.loop.broker.Require(raftlog.VersionDispatch) == nil)
	return d, nowMs
}

// prepare returns a *Wait until the dispatcher may decide. In a new term it first looks at all jobs, over many turns.
func (q *Queue) prepare() error {
	d, _ := q.dispatcher()
	qs := &q.loop.queues
	if !d.Prepared() {
		qs.stepsLeft = d.Prepare(qs.stepsLeft)
		if !d.Prepared() {
			q.markDirtyAndWake()
			return &Wait{queue: q}
		}
	}
	return nil
}

// change calls decide, which may make changes of up to size bytes, and puts them into the open batch. It returns that
// batch, or nil if nothing has changed.
func (q *Queue) change(size int, decide func(d *engine.Dispatcher, nowMs uint64)) (*record.Batch, error) {
	return q.changeUnless(refusedFrom(size), size, decide)
}

// changeUnless is change, with the shortage from which on it is refused.
func (q *Queue) changeUnless(
	refused aof.Shortage, size int, decide func(d *engine.Dispatcher, nowMs uint64),
) (*record.Batch, error) {
	if err := q.prepare(); err != nil {
		return nil, err
	}
	l := q.loop
	open, err := l.batches.batchFor(refused, size)
	if err != nil {
		return nil, err
	}
	l.broker.clock.advance(open.batch) // a jump of the clock is noted before it decides anything
	d, nowMs := q.dispatcher()
	decide(d, nowMs)
	if !d.Flush(open.batch) {
		return nil, nil
	}
	q.markDirty()
	return open.batch, nil
}

// ApplyVerdict acts on a worker's verdict about some deliveries, and returns the receipts that came too late. The
// result is final once the returned batch is committed, or at once if that is nil.
func (q *Queue) ApplyVerdict(receipts []Receipt, v engine.Verdict) (_ *record.Batch, stale []Receipt, err error) {
	_, err = q.change(engine.QueueChangesBytes(len(receipts), len(v.Reason)), func(d *engine.Dispatcher, nowMs uint64) {
		for _, receipt := range receipts {
			if q.loop.broker.HasLost(receipt.History) || !d.ApplyVerdict(receipt.Receipt, v, nowMs) {
				stale = append(stale, receipt)
			}
		}
	})
	if err != nil {
		return nil, nil, err
	}
	return q.loop.LastBatch(), stale, nil // a receipt may be stale because of a change in flight
}

// Acknowledge is ApplyVerdict for one job that is done. The caller parks a Waiter on the batch, which may linger.
func (q *Queue) Acknowledge(receipt Receipt) (_ *record.Batch, stale []Receipt, err error) {
	size := engine.QueueChangesBytes(1, 0)
	if err := q.prepare(); err != nil {
		return nil, nil, err
	}
	open, err := q.loop.batches.batchFor(refusedFrom(size), size)
	if err != nil {
		return nil, nil, err
	}
	onlyProgress := open.hasOnlyProgress()
	b, stale, err := q.ApplyVerdict([]Receipt{receipt}, engine.Verdict{Kind: engine.Ack})
	if onlyProgress && b == open.batch {
		open.lingering.bytes = b.Size()
	}
	return b, stale, err
}

// CutReason returns as much of a worker's reason as a verdict may have.
func CutReason(reason string) string {
	return strings.ToValidUTF8(reason[:min(len(reason), engine.QueueReasonMax)], "")
}

// Waiter is what to Park on a batch that the group has returned.
func (q *Queue) Waiter() Waiter {
	return Waiter{Target: q.group.Host(), Concern: q.loop.CommandConcern()}
}

// AfterCommit returns a *Wait for a request that is to be run again once b, which ApplyVerdict has returned to it, is
// committed. If b is lost, the request fails like any write.
func (q *Queue) AfterCommit(b *record.Batch) error { return &Wait{batch: b, queue: q} }

func (q *Queue) markDirty() {
	if !q.dirty {
		q.dirty = true
		q.loop.queues.dirty = append(q.loop.queues.dirty, q)
	}
}

// markDirtyAndWake is like markDirty, but also wakes the loop, in case this turn has maintained the queues already.
func (q *Queue) markDirtyAndWake() {
	q.markDirty()
	q.loop.net.WakeAt(q.loop.net.Now())
}

// maintain does what is due: it ends leases, wakes takers and starts writing dead letters.
func (q *Queue) maintain() {
	l, swept := q.loop, q.swept
	l.queues.spend(queueWakeSteps + q.group.Lanes()/queueWakeSteps)
	if q.worker != nil {
		q.worker.observe()
	}
	if q.group.Exists() && l.mayMaintain() && q.group.Pending() == nil && q.prepare() != nil {
		return
	}
	q.swept = false
	if swept {
		q.releaseIfIdle()
	} else {
		q.sweepAgain()
	}
	switch {
	case q.messages.loading:
	case q.awaitsStore():
		q.subscribe() // for the parked takes, which any other partition may serve
	default:
		q.resumeTakes(nil)
	}
	if !q.group.Exists() {
		for range min(q.takers.Len(), notifyPerTurn) {
			q.wakeTaker()
		}
		if q.takers.Len() > 0 {
			q.markDirty()
		}
	}
	if !q.group.Exists() || !l.mayMaintain() {
		q.close()
		l.queues.sweep.untilFull = 0 // this node may lead again before the sweep can see that it did not
		return
	}
	if q.group.Pending() != nil {
		q.wakeIn(queueRetryAfter)
		return
	}
	err := q.expire()
	if swept && err == nil {
		err = q.dropGone()
	}
	q.wakeTakers()
	q.moveDeadLetters()
	if swept && q.needsSweeps() {
		q.sweepAgain()
	}
	if err != nil {
		q.wakeIn(queueRetryAfter)
	} else if q.group.Exists() {
		q.setTimer()
	}
}

// releaseIfIdle frees the messages read ahead if no take came since the last sweep, and the subscriptions if none
// waits. What came from the disk stays longer while there is memory, or slow workers would have it read for each job.
func (q *Queue) releaseIfIdle() {
	qs := &q.loop.queues
	if q.idle > queueColdSweeps || (q.idle > 0 && (!q.messages.fromDisk || qs.readAheadBytes > qs.spareBytes())) {
		q.forgetMessages()
	}
	q.idle++
	if q.takers.Len() == 0 {
		q.unsubscribe()
	}
}

// close forgets q, unless something still refers to it.
func (q *Queue) close() {
	if q.takers.Len() == 0 && len(q.parkedTakes) == 0 && !q.messages.loading && !q.move.running && !q.dirty &&
		q.worker == nil && len(q.store.running) == 0 {
		q.unsubscribe()
		q.forgetStoreFailures()
		q.forgetMessages()
		q.loop.StopTimer(&q.timer)
		delete(q.loop.queues.active, q.group)
	}
}

func (q *Queue) expire() (err error) {
	if at := q.group.Dispatcher().NextExpiry(); at != 0 && at <= q.loop.broker.clock.now() {
		_, err = q.change(engine.QueueChangesBytes(queueStepChanges, 0), func(d *engine.Dispatcher, nowMs uint64) {
			d.Expire(nowMs, queueStepChanges)
		})
		q.loop.queues.stepsLeft -= queueStepChanges
	}
	return err
}

// dropGone counts the messages that retention has removed, and forgets them.
func (q *Queue) dropGone() error {
	gone := q.group.Dispatcher().Gone(queueStepChanges)
	q.loop.queues.stepsLeft -= len(gone) + q.group.Lanes()
	if len(gone) == 0 {
		return nil
	}
	q.swept = true // there may be more
	_, err := q.change(engine.QueueChangesBytes(len(gone), 0), func(d *engine.Dispatcher, _ uint64) {
		for _, ref := range gone {
			d.Drop(ref)
		}
	})
	return err
}

// setTimer has q maintained when the next lease ends, or when a job becomes due that somebody waits for.
func (q *Queue) setTimer() {
	d, nowMs := q.dispatcher()
	at := d.NextExpiry()
	wanted := q.takers.Len() > 0 || (len(q.parkedTakes) > 0 && q.store.worthWaiting() && !q.messages.loading)
	if due := d.NextDue(); wanted && due != 0 && !d.Stopped() && (at == 0 || due < at) {
		at = due
	}
	if at == 0 {
		q.loop.StopTimer(&q.timer)
		return
	}
	q.wakeIn(time.Duration(min(max(at, nowMs+1)-nowMs, engine.QueueLeaseMsMax)) * time.Millisecond)
}

func (q *Queue) wakeIn(d time.Duration) {
	q.loop.SetTimer(&q.timer, q.loop.net.Now()+int64(d), func(int64) { q.markDirtyAndWake() })
}
