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

	changes int // in body

	shared   jobShare
	walks    []jobWalk // that Prepare has yet to finish
	unlisted []laneKey // backlogs that it has yet to look at

	dueFromMs     uint64     // no waiting job is due earlier
	delayedFromMs uint64     // nor a block of delayed messages
	exhausted     []QueueRef // oldest first; some may be moved by now
	keys          keyLines   // of an ordered group
	mayDefer      bool
	jobsOverLimit int // made since the group has reached its limit, less those that have ended: see mayRecall
	scans         map[record.Stream]*laneScans
	trailUse      trailUse

	// Jobs that are due go first. Trails make one after the other, so after each run of those the rest gets a run.
	recalls, looksBeforeJobs int

	turn, delayedTurn rotation // of DispatchBatched
	fairTurn          int      // of DispatchFair: the lane behind the one whose turn has ended last
	fairLooks         rotation // in a row at one lane, since then
	idle              idleLanes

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
		q.host.owner.Work.Add(1)
		if l.firstUnfinished() < q.host.owner.engine.floorOf(l.stream) {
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

// Changes counts those that Flush has yet to append.
func (d *Dispatcher) Changes() int { return d.changes }

// Flush appends the changes since the last call to b, and reports whether there were any.
func (d *Dispatcher) Flush(b *record.Batch) bool {
	changed := len(d.body) > 0
	if changed {
		b.AppendCommand(record.SectionQueueChanges, d.queue.host.stream, d.state.ID, d.body)
		d.body, d.changes = d.body[:0], 0
		d.shared.inFlight++
	}
	if changed || d.trailUse != d.queue.trailUse {
		d.queue.charge()
	}
	d.idle = idleLanes{}
	d.share()
	return changed
}

func (d *Dispatcher) change(c queueChange) {
	if len(d.body) == 0 {
		d.body = appendShortName(d.body, d.state.Name)
	}
	d.body = c.appendTo(d.body)
	d.changes++
	d.unshare(c.ref)
	backlogs := d.state.backlogs.count
	if err := d.state.apply(&c); err != nil {
		panic("bug: a queue group has decided on a change that it cannot make")
	}
	if d.state.backlogs.count < backlogs {
		d.forgetTrails(c.ref.Stream, c.key)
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
	d.idle.remove(ref.Stream.Partition)
	if j.dueMs != dueMs {
		j.dueMs = dueMs
		d.state.findLane(ref.Stream).jobs.replace(j)
		d.unshare(ref)
	}
}

// firstLease finds the one that ends first. Its end is at least heldMs if there is none.
func (d *Dispatcher) firstLease() (ref QueueRef, endMs uint64) {
	var first *lane
	endMs = heldMs
	if d.state.counts[jobLeased] > 0 {
		for l := range d.state.allLanes {
			if ms := l.jobs.dueMs(jobLeased); ms < endMs {
				first, endMs = l, ms
			}
		}
	}
	if first == nil {
		return ref, endMs
	}
	return QueueRef{first.stream, first.jobs.earliest(jobLeased)}, endMs
}

// finish removes a job, and frees its key for the next one. It may make two changes, but these are so small that they
// fit the space of one.
func (d *Dispatcher) finish(kind changeKind, ref QueueRef, j job) {
	d.change(queueChange{kind: kind, ref: ref})
	if j.state != 0 {
		d.jobsOverLimit = max(d.jobsOverLimit-1, 0)
	}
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
	if l := d.state.findLane(ref.Stream); l != nil {
		d.recallNext(l, j.key)
	}
}

func (d *Dispatcher) orders(key uint64) bool { return key != 0 && d.state.Settings.Ordered }

// joinKey puts a job behind the others of its key, and reports whether it is the first.
func (d *Dispatcher) joinKey(ref QueueRef, key uint64) (first bool) {
	return !d.orders(key) || d.keys.join(ref, key)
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
	if l.deferredAt(ref.Offset) != nil {
		d.change(queueChange{kind: changeExpireDeferred, ref: ref, to: to})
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
	if d.state.findLane(ref.Stream).deferredAt(ref.Offset) != nil {
		d.change(queueChange{kind: changeExpireDeferred, ref: ref, to: ref.Offset + 1})
		return
	}
	d.looked(ref, SourceCursor)
	d.change(queueChange{kind: changeSkip, ref: ref, to: ref.Offset + 1})
}

// Offer leases the message that Next has returned until untilMs, and returns the receipt. Before its first attempt, a
// message may have to wait instead, for dueMs or for its key.
func (d *Dispatcher) Offer(ref QueueRef, m *record.Record, dueMs, nowMs, untilMs uint64) (r Receipt, leased bool) {
	l := d.state.lane(ref.Stream)
	j := l.jobs.get(ref.Offset)
	next := job{deliveries: min(j.deliveries, math.MaxUint32-1) + 1, marks: j.marks &^ markLapsed}
	c := queueChange{kind: changeLease, ref: ref, n: next.history(), to: untilMs}
	from, blocked := SourceJobs, false
	if j.state == 0 {
		from, c.key = l.sourceOf(ref.Offset), jobKey(m)
		blocked = !d.joinKey(ref, c.key)
		d.countNewJob(from)
	}
	d.looked(ref, from)
	if blocked || (j.deliveries == 0 && dueMs > nowMs) { // a job that a repair has made does not know its time yet
		c.kind = changeWait
		c.n = 0
		c.to = d.dateOf(dueMs)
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
	} else {
		d.endFairTurn(ref)
	}
	if from == SourceDelayed || from == SourceBlocked {
		d.recalled(l, from, ref.Offset, c.key)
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
func (d *Dispatcher) NextExpiry() uint64 {
	_, endMs := d.firstLease()
	return timeOrZero(endMs)
}

// Expire ends leases that have run out. It makes at most the given number of changes.
func (d *Dispatcher) Expire(nowMs uint64, changes int) {
	for ; changes > 0; changes-- {
		ref, endMs := d.firstLease()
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
		for _, set := range [...]*deferredSet{&l.delayed, &l.blocked} {
			for b := range set.blocks(0, floor) {
				if len(refs) == n {
					break
				}
				d.work(1)
				refs = append(refs, QueueRef{l.stream, b.lowest()})
			}
		}
		if l.next < floor && len(refs) < n && (l.stream.Topic == d.state.Topic || l.next < l.written) {
			refs = append(refs, QueueRef{l.stream, l.next})
		}
	}
	return refs
}
