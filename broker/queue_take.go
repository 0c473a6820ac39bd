package broker

import (
	"cmp"
	"container/list"
	"slices"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

// Take says what a worker asks for.
type Take struct {
	Limit   int    // messages
	Bytes   int    // of their keys, values and headers; the first message may exceed it
	LeaseMs uint64 // 0: that of the settings

	NewFirst bool // new messages go before the retries that are due

	// Fits is asked with the size of each message before it is leased, the first one too. May be nil.
	Fits func(size int) bool
}

// Delivery is a message that was taken. It is valid during the call that it is given to.
type Delivery struct {
	Receipt   engine.Receipt
	Attempt   uint32 // from 1
	Topic     string
	Partition uint32 // where the message was produced, even if it has been a dead letter since
	Offset    uint64
	Message   *record.Record

	// Large says that Message lacks its value, which would hold up the loop. Such a message is taken alone. A copy of
	// its Delivery stays valid for Load.
	Large bool
	at    engine.QueueRef
	whole []byte // see copiedRow
}

// Load reads the whole message, and calls visit with it unless it has been deleted. It blocks.
func (d Delivery) Load(r Reader, visit func(*Delivery)) error {
	show := func(_ engine.QueueRef, m copiedRow) bool {
		d.Message = new(queueMessages).decode(m)
		d.Large, d.whole = false, nil
		if d.Message != nil {
			visit(&d)
		}
		return false
	}
	if d.whole != nil {
		show(d.at, copiedRow{encoded: d.whole})
		return nil
	}
	return readEach(r, []engine.QueueRef{d.at}, true, show)
}

// Taken is the result of a take.
type Taken struct {
	Count   int
	Batch   *record.Batch // nobody may see the messages before this is committed
	UntilMs uint64        // when their lease ends, by the wall clock
	Limit   string        // the limit that keeps further messages back, if one does

	// Unreadable is why evicted messages are passed over, if nothing was taken. The group tries again by itself, and
	// wakes a Taker for that.
	Unreadable error
}

// Take leases messages and hands each to deliver. It returns a *Wait if it has taken nothing although there may be
// something: the next message is still being read, too many were gone, or other takes have used up the turn.
func (q *Queue) Take(want Take, deliver func(*Delivery)) (got Taken, err error) {
	l := q.loop
	q.idle = 0
	defer func() { q.stalled = err == ErrStall }()
	if err := CheckArrived(l.engine.TopicByID(q.group.Host().Stream().Topic)); err != nil {
		return got, err
	}
	if err := q.prepare(); err != nil {
		return got, err
	}
	if l.queues.stepsLeft > 0 { // else the end of the turn does it
		if err := q.expire(); err != nil {
			return got, err
		}
	}
	d := q.group.Dispatcher()
	switch {
	case q.ready():
	case d.Stopped():
		return Taken{Limit: d.Limit()}, nil
	case q.store.worthWaiting():
		return got, &Wait{queue: q}
	default:
		return Taken{Limit: d.Limit(), Unreadable: q.store.err}, nil
	}
	if l.queues.copiedBytes >= queueTurnBytes {
		return got, &Wait{queue: q}
	}
	defer q.trimMessages()
	if l.broker.shortage() != aof.NoShortage { // workers may go on, with the small batches that the disk has space for
		want.Limit = min(want.Limit, queueStepChanges/2)
	}
	want.LeaseMs = cmp.Or(want.LeaseMs, q.group.Settings().LeaseMs)
	var failed error
	size := engine.QueueChangesBytes(want.Limit+queueStepChanges, 0)
	batch, err := q.change(size, func(d *engine.Dispatcher, nowMs uint64) {
		got, failed = q.lease(d, nowMs, want, deliver)
	})
	if got.Count == 0 { // else the next take meets the failure again
		return got, cmp.Or(err, failed)
	}
	got.Batch = batch
	return got, nil
}

func (q *Queue) ready() bool {
	d, nowMs := q.dispatcher()
	_, _, ok := d.Next(nowMs)
	return ok
}

// lease looks at one message after the other. It ends when it has made all the changes that Take has space for, or when
// it has used up the turn's steps, so that the loop goes on.
func (q *Queue) lease(d *engine.Dispatcher, nowMs uint64, want Take, deliver func(*Delivery)) (got Taken, _ error) {
	qs := &q.loop.queues
	got.UntilMs = nowMs - q.leadMs + want.LeaseMs
	for looks, bytes := 0, 0; got.Count < want.Limit; looks++ {
		ref, source, ok := d.Next(nowMs)
		if want.NewFirst {
			if first, found := d.NextNew(); found {
				ref, source = first, engine.SourceCursor
			}
		}
		if !ok {
			got.Limit = d.Limit()
			break
		}
		noSpace := d.Changes()+engine.QueueLookChangesMax > want.Limit+queueStepChanges
		if noSpace || (looks > got.Count && qs.stepsLeft <= 0) {
			return got, &Wait{queue: q}
		}
		if source == engine.SourceSpent {
			d.EndBacklog(ref)
			qs.stepsLeft--
			continue
		}
		if d.Drop(ref) {
			qs.stepsLeft--
			continue
		}
		from := engine.QueueSource{Stream: ref.Stream, Source: source}
		m, err := q.message(ref, from, want.Limit-got.Count, nowMs)
		if m == nil && err == nil && q.group.PassesOver(from) && q.isEvicted(ref) {
			qs.stepsLeft--
			if _, _, others := d.Next(nowMs); others {
				continue
			}
		}
		if m == nil {
			return got, cmp.Or[error](err, &Wait{queue: q})
		}
		dueMs, isJob := q.dueMs(d, ref, m, q.messages.frameMs, nowMs)
		if !isJob {
			d.Skip(ref)
			qs.stepsLeft--
			continue
		}
		seen := engine.QueueMessage{Record: m, Bytes: m.Size() + q.messages.leftOut, DueMs: dueMs}
		if d.Passes(ref, source, seen, nowMs) {
			q.pass(d, ref, from, nowMs)
			continue
		}
		payload, large := len(m.Key)+len(m.Value)+q.messages.leftOut, q.messages.leftOut > 0
		size := payload + len(m.Headers)
		full := got.Count > 0 && (large || bytes+size > want.Bytes)
		if full || (dueMs <= nowMs && want.Fits != nil && !want.Fits(size)) {
			break
		}
		leased := q.offer(d, ref, m, dueMs, nowMs, want.LeaseMs)
		q.usedUpTo(from, ref.Offset+1)
		if len(q.messages.fetched) > 0 {
			q.dropFetched(ref)
		}
		if !leased {
			qs.stepsLeft--
			continue
		}
		deliver(&q.messages.delivery)
		got.Count++
		bytes += size
		qs.countCopy(size)
		q.loop.counters.MessagesConsumed.Add(1)
		q.loop.counters.BytesConsumed.Add(uint64(payload))
		if large {
			break
		}
	}
	return got, nil
}

// dueMs is the log's time at which a message may be handed out. One in a dead-letter topic may be no job of the group.
func (q *Queue) dueMs(
	d *engine.Dispatcher, ref engine.QueueRef, m *record.Record, frameMs, nowMs uint64,
) (ms uint64, isJob bool) {
	if ref.Stream.Topic == q.group.Host().Stream().Topic {
		return q.loop.broker.clock.deliveryMs(m, frameMs, nowMs, q.leadMs), true
	}
	_, isJob = readLetter(m, d.ID(), d.NeedsFlag(ref))
	return nowMs, isJob
}

// pass goes past a run of messages that get no job.
func (q *Queue) pass(d *engine.Dispatcher, ref engine.QueueRef, from engine.QueueSource, nowMs uint64) {
	next := d.Pass(ref, from.Source, q.following(d, from, nowMs), nowMs)
	q.usedUpTo(from, next)
	q.loop.queues.stepsLeft -= 1 + int(next-ref.Offset)/engine.QueuePassedPerStep
}

// offer fills q.messages.delivery if it has leased m.
func (q *Queue) offer(
	d *engine.Dispatcher, ref engine.QueueRef, m *record.Record, dueMs, nowMs, leaseMs uint64,
) bool {
	out := &q.messages.delivery
	*out = Delivery{Partition: ref.Stream.Partition, Offset: ref.Offset, Message: m, at: ref}
	out.Large, out.whole = q.messages.leftOut > 0, q.messages.whole
	if t := q.loop.engine.TopicByID(q.group.Host().Stream().Topic); t != nil {
		out.Topic = t.Name()
	}
	if ref.Stream.Topic != q.group.Host().Stream().Topic {
		letter, _ := readLetter(m, d.ID(), false) // dueMs has checked it
		out.Partition, out.Offset = letter.partition, letter.offset
	}
	var leased bool
	out.Receipt, leased = d.Offer(ref, m, dueMs, nowMs, nowMs+leaseMs)
	out.Attempt = d.Attempt(out.Receipt)
	return leased
}

// awaitMessages continues a take once nothing is being read.
func (q *Queue) awaitMessages(take ParkedTask) {
	q.parkedTakes = append(q.parkedTakes, take)
	q.markDirtyAndWake()
}

// resumeTakes continues as many takes as the turn has steps for, or ends all with err.
func (q *Queue) resumeTakes(err error) {
	qs, n := &q.loop.queues, 0
	// A take may park again meanwhile.
	for due := len(q.parkedTakes); n < due && (n == 0 || qs.stepsLeft > 0 || err != nil); n++ {
		qs.stepsLeft -= queueWakeSteps
		q.parkedTakes[n].resume(q.loop, err)
	}
	if q.parkedTakes = slices.Delete(q.parkedTakes, 0, n); len(q.parkedTakes) > 0 && n > 0 {
		q.markDirtyAndWake()
	}
}

// Taker is a take that waits for a message. It is embedded in what waits, and must not be copied while it does.
type Taker struct {
	queue   *Queue // nil: it does not wait
	element *list.Element
	wake    func()
}

// Await has wake called once, when there may be a message for t or the group is gone. Takers are woken one at a time
// and in the order of their coming, so a message does not wake a thousand.
func (q *Queue) Await(t *Taker, wake func()) {
	*t = Taker{queue: q, element: q.takers.PushBack(t), wake: wake}
	q.markDirtyAndWake()
}

// Cancel does nothing if t does not wait.
func (t *Taker) Cancel() {
	if t.queue != nil {
		t.queue.takers.Remove(t.element)
		t.queue.sweepAgain()
		*t = Taker{}
	}
}

func (q *Queue) wakeTaker() {
	if first := q.takers.Front(); first != nil {
		t := first.Value.(*Taker)
		wake := t.wake
		t.Cancel()
		q.loop.queues.spend(queueWakeSteps)
		wake()
	}
}

func (q *Queue) wakeTakers() {
	if q.takers.Len() == 0 {
		return
	}
	q.subscribe()
	// While an earlier take has yet to go on, the messages are there for it.
	for n := 0; q.takers.Len() > 0 && len(q.parkedTakes) == 0 && !q.stalled && q.group.Exists() && q.ready(); n++ {
		if n == notifyPerTurn || (n > 0 && q.loop.queues.stepsLeft <= 0) {
			q.markDirty()
			return
		}
		q.wakeTaker()
	}
}

// subscribe has q maintained when any partition of its topic changes.
func (q *Queue) subscribe() {
	t := q.loop.engine.TopicByID(q.group.Host().Stream().Topic)
	if t == nil || int(t.Partitions()) == len(q.subscriptions) {
		return
	}
	q.unsubscribe()
	q.subscriptions = make([]Subscription, t.Partitions())
	for i := range t.Partitions() {
		q.loop.Subscribe(&q.subscriptions[i], t.Partition(i).Stream(), q.markDirtyAndWake)
	}
}

func (q *Queue) unsubscribe() {
	for i := range q.subscriptions {
		q.loop.Unsubscribe(&q.subscriptions[i])
	}
	q.subscriptions = nil
}
