package engine

import (
	"math"

	"ayder/internal/record"
)

// Dispatcher decides for a queue group on the leader. It works on a copy of the group's state that includes the changes
// in flight, so a rollback just discards the dispatcher.
//
// Each decision changes that copy at once. Before the loop does anything else, Flush must put the changes into a batch.
type Dispatcher struct {
	queue *Queue
	state QueueState
	body  []byte // of the section that Flush appends

	shared jobShare
	walks  []jobWalk // that Prepare has yet to finish

	dueFromMs uint64     // no waiting job is due earlier
	exhausted []QueueRef // oldest first; some may be moved by now
	keys      keyLines   // of an ordered group
	turn      int        // the lane that new messages are taken from
	run       int        // how many in a row were taken from it

	leadMs, leadMsMax uint64 // of the log's time over the wall's: now, and the most that the jobs' dueMs count on
	nowMs             uint64 // as of SetTime
	timed             bool   // SetTime was called
}

// Idle reports whether the group can do without a dispatcher until the next take: it has no leases, no dead letters to
// write, and no unfinished messages that retention has removed.
func (q *Queue) Idle() bool {
	s := &q.state
	if q.dispatcher != nil || s.counts[jobLeased]+s.counts[jobExhausted] > 0 {
		return false
	}
	for l := range s.allLanes {
		floor := q.host.owner.engine.floorOf(l.stream)
		lowest := l.next
		for j := range l.jobs.all {
			lowest = min(lowest, j.offset)
			break
		}
		q.host.owner.Work.Add(1)
		if lowest < floor {
			return false
		}
	}
	return true
}

// ID is the group's id.
func (d *Dispatcher) ID() uint64 { return d.state.ID }

func (d *Dispatcher) engine() *Engine { return d.queue.host.owner.engine }

func (d *Dispatcher) work(steps int) { d.queue.host.owner.Work.Add(steps) }

// QueueChangesBytes is the most space that Flush needs for this many changes, each with a reason of reasonBytes.
func QueueChangesBytes(changes, reasonBytes int) int {
	return 1 + NameBytesMax + changes*(queueChangeBytes+reasonBytes)
}

// Flush appends the changes since the last call to b, and reports whether there were any.
func (d *Dispatcher) Flush(b *record.Batch) bool {
	changed := len(d.body) > 0
	if changed {
		b.AppendCommand(record.SectionQueueChanges, d.queue.host.stream, d.state.ID, d.body)
		d.body = d.body[:0]
		d.shared.inFlight++
		d.queue.charge()
	}
	d.share()
	return changed
}

func (d *Dispatcher) change(c queueChange) {
	if len(d.body) == 0 {
		d.body = appendShortName(d.body, d.state.Name)
	}
	d.body = c.appendTo(d.body)
	d.unshare(c.ref)
	if err := d.state.apply(&c); err != nil {
		panic("bug: a queue group has decided on a change that it cannot make")
	}
}

// set gives a job another state.
func (d *Dispatcher) set(ref QueueRef, j job, reason string) {
	d.change(queueChange{kind: changeKind(j.state), ref: ref, n: j.history(), to: j.atMs, text: reason})
	j.dueMs = j.atMs
	switch j.state {
	case jobExhausted:
		d.exhausted = append(d.exhausted, ref)
	case jobWaiting:
		d.schedule(ref, j, j.atMs)
	}
}

// schedule has a waiting job looked at from dueMs on, unless it waits for its key.
func (d *Dispatcher) schedule(ref QueueRef, j job, dueMs uint64) {
	if d.orders(j.key) && d.keys.first[j.key] != ref {
		dueMs = heldMs
	}
	d.dueFromMs = min(d.dueFromMs, dueMs)
	if j.dueMs != dueMs {
		j.dueMs = dueMs
		d.state.findLane(ref.Stream).jobs.replace(j)
		d.unshare(ref)
	}
}

// earliest finds the job of a state that is due first. Its time is at least heldMs if none will be.
func (d *Dispatcher) earliest(state jobState) (ref QueueRef, dueMs uint64) {
	var first *lane
	dueMs = heldMs
	if d.state.counts[state] > 0 {
		for l := range d.state.allLanes {
			ms := l.jobs.dueMs(state)
			switch {
			case ms >= dueMs:
			case state != jobWaiting || !d.passesOver(l, false):
				first, dueMs = l, ms
			default:
				if offset, ms := l.jobs.earliestFrom(state, d.engine().LocalFloor(l.stream)); ms < dueMs {
					first, dueMs = nil, ms
					ref = QueueRef{l.stream, offset}
				}
			}
		}
	}
	if first == nil {
		return ref, dueMs
	}
	return QueueRef{first.stream, first.jobs.earliest(state)}, dueMs
}

// due returns the waiting job that has been due for longest, if any is.
func (d *Dispatcher) due(nowMs uint64) (ref QueueRef, ok bool) {
	if d.dueFromMs > nowMs {
		return ref, false
	}
	ref, dueMs := d.earliest(jobWaiting)
	if len(d.queue.passedOver) == 0 { // or one of those may be earlier
		d.dueFromMs = dueMs
	}
	return ref, dueMs <= nowMs
}

// finish removes a job, and frees its key for the next one.
func (d *Dispatcher) finish(kind changeKind, ref QueueRef, j job) {
	d.change(queueChange{kind: kind, ref: ref})
	if !d.orders(j.key) {
		return
	}
	if next, freed := d.keys.leave(ref, j.key); freed {
		if j := d.state.job(next); j.state == jobWaiting {
			d.schedule(next, j, j.atMs)
			if j.atMs+d.leadMs > d.nowMs {
				d.overtake(j.key)
			}
		}
	}
}

func (d *Dispatcher) orders(key uint64) bool { return key != 0 && d.state.Settings.Ordered }

// joinKey puts a job behind the others of its key, and reports whether it is the first.
func (d *Dispatcher) joinKey(ref QueueRef, key uint64) (first bool) {
	return !d.orders(key) || d.keys.join(ref, key)
}

// Next is the message to look at next: a job that is due, else a new one. The caller goes on with Drop, Skip or Offer.
func (d *Dispatcher) Next(nowMs uint64) (ref QueueRef, isNew, ok bool) {
	if first, ok := d.due(nowMs); ok && !d.Stopped() {
		return first, false, true
	}
	t := d.engine().TopicByID(d.state.Topic)
	if t == nil || d.Limit() != "" {
		return ref, false, false
	}
	s := &d.state
	s.lane(t.partitions[len(t.partitions)-1].stream)
	if d.run >= QueueRunMax {
		d.turn, d.run = d.turn+1, 0
	}
	for range len(t.partitions) + len(s.dead) {
		d.turn %= len(t.partitions) + len(s.dead)
		if d.turn < len(t.partitions) {
			if l := &s.lanes[d.turn]; l.next < t.partitions[d.turn].Next() && !d.passesOver(l, true) {
				return QueueRef{l.stream, l.next}, true, true
			}
		} else if l := &s.dead[d.turn-len(t.partitions)]; l.next < l.end && !d.passesOver(l, true) {
			return QueueRef{l.stream, l.next}, true, true
		}
		d.turn, d.run = d.turn+1, 0
	}
	return ref, false, false
}

// Due lists up to n jobs that are due, in the order in which Next would return them.
func (d *Dispatcher) Due(nowMs uint64, n int) (refs []QueueRef) {
	var jobs []job
	for len(refs) < n {
		ref, ok := d.due(nowMs)
		if !ok {
			break
		}
		j := d.state.job(ref)
		refs, jobs = append(refs, ref), append(jobs, j)
		d.schedule(ref, j, heldMs) // which uncovers the next
	}
	for i, ref := range refs {
		d.schedule(ref, d.state.job(ref), jobs[i].dueMs)
	}
	return refs
}

// Drop gives up a message that Next has returned, or an exhausted one, if it is gone from its partition or
// known to be foreign.
func (d *Dispatcher) Drop(ref QueueRef) (gone bool) {
	e, l := d.engine(), d.state.lane(ref.Stream)
	to := l.skipForeign(e.SkipGaps(ref.Stream, max(ref.Offset, e.floorOf(ref.Stream))))
	if to == ref.Offset {
		return false
	}
	d.work(1)
	if j := d.state.job(ref); j.state != 0 {
		d.finish(changeExpire, ref, j)
		return true
	}
	lost := l.own(l.next, to)
	if ref.Stream.Topic != d.state.Topic { // a dead letter counts as lost only if it was redriven
		to, lost = min(to, l.written), l.own(l.next, min(to, l.end))
	} else if to == math.MaxUint64 { // the group is about to go with its topic
		return true
	}
	if to > l.next {
		d.change(queueChange{kind: changeSkip, ref: ref, n: lost, to: to})
	}
	return true
}

// Skip passes over a message in a dead-letter topic that is not one of this group's letters.
func (d *Dispatcher) Skip(ref QueueRef) {
	if j := d.state.job(ref); j.state != 0 { // a repair makes jobs without reading their messages
		d.finish(changeExpire, ref, j)
		return
	}
	d.run++
	d.change(queueChange{kind: changeSkip, ref: ref, to: ref.Offset + 1})
}

// Offer leases the message that Next has returned until untilMs, and returns the receipt. Before its first attempt, a
// message may have to wait instead, for dueMs or for its key. That wait is logged as a date, which is never later than
// the log's time for it, whatever becomes of the clock.
func (d *Dispatcher) Offer(ref QueueRef, m *record.Record, dueMs, nowMs, untilMs uint64) (r Receipt, leased bool) {
	j := d.state.job(ref)
	next := job{deliveries: min(j.deliveries, math.MaxUint32-1) + 1, marks: j.marks &^ markLapsed}
	c := queueChange{kind: changeLease, ref: ref, n: next.history(), to: untilMs}
	blocked := false
	if j.state == 0 {
		d.run++
		c.key = jobKey(m)
		blocked = !d.joinKey(ref, c.key)
	}
	if blocked || (j.deliveries == 0 && dueMs > nowMs) { // a job that a repair has made does not know its time yet
		c.kind = changeWait
		c.n = 0
		c.to = dueMs - min(dueMs, d.leadMs)
	}
	if c.kind != changeWait || j.state == 0 || j.atMs != c.to {
		d.change(c)
	}
	if c.kind == changeWait {
		d.work(1)
		if d.leadMs <= queueLeadSlackMs && c.to > nowMs {
			dueMs = c.to // a look that is a moment early costs less than remembering two times
		}
		d.enqueue(ref, d.state.job(ref), dueMs)
	}
	return Receipt{d.state.ID, ref, uint32(c.n)}, c.kind == changeLease
}

// Attempt is the number of the attempt that Offer has just begun, from 1.
func (d *Dispatcher) Attempt(r Receipt) uint32 {
	if r.Delivery <= 1 {
		return r.Delivery
	}
	j := d.state.job(r.QueueRef)
	return j.attempts()
}

// NextExpiry is when the first lease ends, 0 if there is none.
func (d *Dispatcher) NextExpiry() uint64 { return d.firstMs(jobLeased) }

// NextDue is when the first waiting job may be taken, 0 if there is none.
func (d *Dispatcher) NextDue() uint64 { return d.firstMs(jobWaiting) }

func (d *Dispatcher) firstMs(state jobState) uint64 {
	if _, ms := d.earliest(state); ms < heldMs {
		return max(ms, 1)
	}
	return 0
}

// Expire ends leases that have run out. It makes at most the given number of changes.
func (d *Dispatcher) Expire(nowMs uint64, changes int) {
	for ; changes > 0; changes-- {
		ref, endMs := d.earliest(jobLeased)
		if endMs > nowMs {
			return
		}
		d.work(1)
		j := d.state.job(ref)
		j.marks |= markLapsed
		d.fail(ref, j, j.atMs+d.backoff(ref, j), reasonExpired)
	}
}

// Gone lists at most n messages that retention has removed, for Drop. Those in flight may still be acknowledged.
func (d *Dispatcher) Gone(n int) (refs []QueueRef) {
	for l := range d.state.allLanes {
		floor := d.engine().floorOf(l.stream)
		for j := range l.jobs.from(jobWaiting, 0) {
			d.work(1)
			if j.offset >= floor || len(refs) == n {
				break
			}
			refs = append(refs, QueueRef{l.stream, j.offset})
		}
		if l.next < floor && len(refs) < n && (l.stream.Topic == d.state.Topic || l.next < l.written) {
			refs = append(refs, QueueRef{l.stream, l.next})
		}
	}
	return refs
}
