package engine

import (
	"cmp"
	"math"
	"slices"

	"ayder/internal/record"
)

// Why a message was given up. A worker's own words may follow after a colon.
const (
	reasonExpired  = "lease_expired"
	reasonNacked   = "nacked"
	reasonRejected = "rejected"
)

// Dispatcher decides for a queue group on the leader. It works on a copy of the group's state that includes the changes
// in flight, so a rollback just discards the dispatcher.
//
// Each decision changes that copy at once. Before the loop does anything else, Flush must put the changes into a batch.
type Dispatcher struct {
	queue *Queue
	state QueueState
	body  []byte // of the section that Flush appends

	due       jobHeap    // waiting jobs whose key is free
	leases    jobHeap    // leased ones
	exhausted []QueueRef // oldest first; some may be moved by now
	turn      int        // the lane that new messages are taken from
	run       int        // how many in a row were taken from it

	leadMs, leadMsMax uint64 // of the log's time over the wall's: now, and the most that due counts on
	timed             bool   // SetTime was called

	// Of an ordered group. Most keys have one job, so that one costs no slice.
	first   map[uint64]QueueRef   // each key's first job, the only one that may be taken
	behind  map[uint64][]QueueRef // its other jobs, in order
	blocked int                   // jobs in behind
}

// Dispatcher must be called only while this node leads, and not while the group is Pending.
// The first call of a term walks all jobs.
func (q *Queue) Dispatcher() *Dispatcher {
	if q.dispatcher != nil {
		return q.dispatcher
	}
	d := &Dispatcher{queue: q, state: q.state.clone(), behind: map[uint64][]QueueRef{}}
	d.first = make(map[uint64]QueueRef, d.orderedJobs()) // growing it would take most of the time
	d.due = jobHeap{state: jobWaiting, items: make([]timedRef, 0, d.state.counts[jobWaiting])}
	d.leases.state = jobLeased
	for _, waiting := range [...]bool{false, true} { // a job in flight holds its key, whichever partition it is from
		for l := range d.state.allLanes {
			for j := range l.jobs.all {
				if ref := (QueueRef{l.stream, j.offset}); (j.state == jobWaiting) == waiting {
					d.joinKey(ref, j.key)
					d.index(ref, j)
				}
			}
		}
	}
	q.dispatcher = d
	return d
}

// SetTime tells d the log's time, and how far that is ahead of the wall's. When the lead shrinks, the jobs that wait
// for a date are looked at again. The first call does that for far dates, because 0.2.0 has logged them with its lead.
func (d *Dispatcher) SetTime(nowMs, leadMs uint64) {
	shrunk := leadMs+queueLeadSlackMs < d.leadMsMax
	if d.leadMs, d.leadMsMax = leadMs, max(d.leadMsMax, leadMs); d.timed && !shrunk {
		return
	}
	d.timed, d.leadMsMax = true, leadMs
	for i := range d.due.items {
		item := &d.due.items[i]
		if shrunk || item.atMs > nowMs+queueBackoffMsMax {
			if j := d.state.job(item.ref); j.dated() {
				item.atMs = min(item.atMs, nowMs)
			}
		}
	}
	d.due.order()
}

// orderedJobs counts the jobs that hold a key or wait for one.
func (d *Dispatcher) orderedJobs() (n int) {
	if !d.state.Settings.Ordered {
		return 0
	}
	for l := range d.state.allLanes {
		for j := range l.jobs.all {
			if d.orders(j.key) {
				n++
			}
		}
	}
	return n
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
		if l.next < floor || len(l.jobs.pages) > 0 && l.jobs.pages[0].jobs[0].offset < floor {
			return false
		}
	}
	return true
}

// ID is the group's id.
func (d *Dispatcher) ID() uint64 { return d.state.ID }

func (d *Dispatcher) engine() *Engine { return d.queue.host.owner.engine }

// QueueChangesBytes is the most room that Flush needs for this many changes, each with a reason of reasonBytes.
func QueueChangesBytes(changes, reasonBytes int) int {
	return 1 + NameBytesMax + changes*(queueChangeBytes+reasonBytes)
}

// Flush appends the changes since the last call to b, and reports whether there were any.
func (d *Dispatcher) Flush(b *record.Batch) bool {
	if len(d.body) == 0 {
		return false
	}
	b.AppendCommand(record.SectionQueueChanges, d.queue.host.stream, d.state.ID, d.body)
	d.body = d.body[:0]
	return true
}

func (d *Dispatcher) change(c queueChange) {
	if len(d.body) == 0 {
		d.body = appendShortName(d.body, d.state.Name)
	}
	d.body = c.appendTo(d.body)
	if err := d.state.apply(&c); err != nil {
		panic("bug: a queue group has decided on a change that it cannot make")
	}
}

// set gives a job another state.
func (d *Dispatcher) set(ref QueueRef, j job, reason string) {
	d.change(queueChange{kind: changeKind(j.state), ref: ref, n: uint64(j.attempts), to: j.atMs, text: reason})
	d.index(ref, j)
}

// index adds a job to the heap or list for its state. A job that waits for its key goes into none.
func (d *Dispatcher) index(ref QueueRef, j job) {
	switch {
	case j.state == jobExhausted:
		d.exhausted = append(d.exhausted, ref)
	case j.state == jobLeased:
		d.leases.push(&d.state, timedRef{j.atMs, ref})
	case !d.orders(j.key) || d.first[j.key] == ref:
		d.due.push(&d.state, timedRef{j.atMs, ref})
	}
}

// finish removes a job, and frees its key for the next one.
func (d *Dispatcher) finish(kind changeKind, ref QueueRef, j job) {
	if d.change(queueChange{kind: kind, ref: ref}); !d.orders(j.key) {
		return
	}
	line := d.behind[j.key]
	if len(line) == 0 {
		delete(d.first, j.key)
		return
	}
	if d.first[j.key] == ref {
		d.first[j.key] = line[0]
		if next := d.state.job(line[0]); next.state == jobWaiting {
			d.index(line[0], next)
		}
		line = line[1:]
	} else {
		i := slices.Index(line, ref)
		line = slices.Delete(line, i, i+1)
	}
	d.blocked--
	if d.behind[j.key] = line; len(line) == 0 {
		delete(d.behind, j.key)
	}
}

func (d *Dispatcher) orders(key uint64) bool { return key != 0 && d.state.Settings.Ordered }

// joinKey puts a job behind the others of its key, and reports whether it is the first.
func (d *Dispatcher) joinKey(ref QueueRef, key uint64) (first bool) {
	if !d.orders(key) {
		return true
	}
	if _, held := d.first[key]; !held {
		d.first[key] = ref
		return true
	}
	d.behind[key] = append(d.behind[key], ref)
	d.blocked++
	return false
}

// Limit names the limit that keeps the group from handing out new messages, or is empty.
func (d *Dispatcher) Limit() string {
	switch {
	case d.Full():
		return "max_in_flight"
	case d.blocked >= queueBlockedMax:
		return "max_blocked"
	case d.state.counts[jobWaiting] >= queueWaitingMax:
		return "max_delayed"
	case d.state.counts[jobWaiting]+d.state.counts[jobLeased] >= queueJobsFew && d.engine().memoryFull():
		return "memory_full"
	}
	return ""
}

func (e *Engine) memoryFull() bool { return e.config.MemoryFull != nil && e.config.MemoryFull() }

// Full reports whether max_in_flight is reached. Exhausted jobs count too, so a group that cannot write its dead
// letters stops instead of growing.
func (d *Dispatcher) Full() bool {
	return d.state.counts[jobLeased]+d.state.counts[jobExhausted] >= int(d.state.Settings.MaxInFlight)
}

// Next is the message to look at next: a job that is due, else a new one. The caller goes on with Drop, Skip or Offer.
func (d *Dispatcher) Next(nowMs uint64) (ref QueueRef, isNew, ok bool) {
	if first, ok := d.due.first(&d.state); ok && first.atMs <= nowMs && !d.Full() {
		return first.ref, false, true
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
		if d.turn %= len(t.partitions) + len(s.dead); d.turn < len(t.partitions) {
			if l := &s.lanes[d.turn]; l.next < t.partitions[d.turn].Next() {
				return QueueRef{l.stream, l.next}, true, true
			}
		} else if l := &s.dead[d.turn-len(t.partitions)]; l.next < l.end {
			return QueueRef{l.stream, l.next}, true, true
		}
		d.turn, d.run = d.turn+1, 0
	}
	return ref, false, false
}

// Due lists up to n jobs that are due, in the order in which Next would return them.
func (d *Dispatcher) Due(nowMs uint64, n int) (refs []QueueRef) {
	var taken []timedRef
	for len(refs) < n {
		first, ok := d.due.first(&d.state)
		if !ok || first.atMs > nowMs {
			break
		}
		d.due.pop()
		refs, taken = append(refs, first.ref), append(taken, first)
	}
	for _, item := range taken {
		d.due.push(&d.state, item)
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
	if j := d.state.job(ref); j.state != 0 {
		d.finish(changeExpire, ref, j)
		return true
	}
	lost := to - l.next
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
	c := queueChange{kind: changeLease, ref: ref, n: min(uint64(j.attempts)+1, math.MaxUint32), to: untilMs}
	blocked := false
	if j.state == 0 {
		if d.run++; m.HasKey {
			c.key = hashJobKey(m.Key)
		}
		j.key, blocked = c.key, !d.joinKey(ref, c.key)
	}
	if j.dated() && len(d.due.items) > 0 && d.due.items[0].ref == ref {
		d.due.pop()
	}
	atMs := untilMs
	if blocked || j.attempts == 0 && dueMs > nowMs { // a job that a repair has made does not know its time yet
		c.kind, c.n, c.to, atMs = changeWait, 0, dueMs-min(dueMs, d.leadMs), dueMs
	}
	if c.kind != changeWait || j.state == 0 || j.atMs != c.to {
		d.change(c)
	}
	j.state, j.atMs = jobState(c.kind), atMs
	d.index(ref, j)
	return Receipt{d.state.ID, ref, uint32(c.n)}, c.kind == changeLease
}

// hashJobKey is FNV-1a, never 0. Keys that collide only wait for each other.
func hashJobKey(key []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range key {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return max(h, 1)
}

// Verdict is what a worker says about a message that it has taken.
type Verdict struct {
	Kind   VerdictKind
	Ms     uint64 // the delay of a Nack, or how long from now an Extend lasts; without HasMs the settings decide
	HasMs  bool
	Reason string // of a Nack or a Reject, for the dead letter
}

// VerdictKind is one of the four things that a worker can say.
type VerdictKind uint8

// The kinds of verdicts.
const (
	Ack    VerdictKind = iota // it is done
	Nack                      // try again, unless that was the last attempt
	Extend                    // the work goes on
	Reject                    // give up now
)

// Settle acts on a verdict. It returns false, and changes nothing, if the receipt's lease is no longer running.
func (d *Dispatcher) Settle(r Receipt, v Verdict, nowMs uint64) bool {
	j := d.state.job(r.QueueRef)
	if r.Queue != d.state.ID || j.state != jobLeased || j.attempts != r.Attempt || j.atMs <= nowMs {
		return false
	}
	orElse := func(ms uint64) uint64 {
		if v.HasMs {
			return nowMs + v.Ms
		}
		return nowMs + ms
	}
	switch v.Kind {
	case Ack:
		d.finish(changeAck, r.QueueRef, j)
	case Nack:
		d.fail(r.QueueRef, j, orElse(d.state.Settings.backoff(j.attempts)), v.because(reasonNacked))
	case Extend:
		j.atMs = orElse(d.state.Settings.LeaseMs)
		d.set(r.QueueRef, j, "")
	case Reject:
		j.state, j.atMs = jobExhausted, 0
		d.set(r.QueueRef, j, v.because(reasonRejected))
	}
	return true
}

func (v *Verdict) because(reason string) string {
	if v.Reason == "" {
		return reason
	}
	return reason + ": " + v.Reason
}

// fail ends an attempt: the job waits until retryMs, or is given up.
func (d *Dispatcher) fail(ref QueueRef, j job, retryMs uint64, reason string) {
	if j.attempts >= cmp.Or(d.state.Settings.MaxAttempts, math.MaxUint32) {
		j.state, j.atMs = jobExhausted, 0
	} else {
		j.state, j.atMs, reason = jobWaiting, retryMs, ""
	}
	d.set(ref, j, reason)
}

// NextExpiry is when the first lease ends, 0 if there is none.
func (d *Dispatcher) NextExpiry() uint64 { return d.leases.firstMs(&d.state) }

// NextDue is when the first waiting job may be taken, 0 if there is none.
func (d *Dispatcher) NextDue() uint64 { return d.due.firstMs(&d.state) }

// Expire ends leases that have run out. It makes at most the given number of changes.
func (d *Dispatcher) Expire(nowMs uint64, changes int) {
	for ; changes > 0; changes-- {
		first, ok := d.leases.first(&d.state)
		if !ok || first.atMs > nowMs {
			return
		}
		j := d.state.job(first.ref)
		d.fail(first.ref, j, j.atMs+d.state.Settings.backoff(j.attempts), reasonExpired)
	}
}

// Gone lists at most n messages that retention has removed, for Drop. Those in flight may still be acknowledged.
func (d *Dispatcher) Gone(n int) (refs []QueueRef) {
	for l := range d.state.allLanes {
		floor := d.engine().floorOf(l.stream)
		for j := range l.jobs.all {
			if j.offset >= floor || len(refs) == n {
				break
			}
			if j.state == jobWaiting {
				refs = append(refs, QueueRef{l.stream, j.offset})
			}
		}
		if l.next < floor && len(refs) < n && (l.stream.Topic == d.state.Topic || l.next < l.written) {
			refs = append(refs, QueueRef{l.stream, l.next})
		}
	}
	return refs
}
