package engine

import (
	"math"
	"math/bits"
)

// Next is the message to look at next, in the order of the group's Dispatch. The caller goes on with Drop, Skip, Pass
// or Offer, unless the source is SourceSpent.
func (d *Dispatcher) Next(nowMs uint64) (ref QueueRef, from Source, ok bool) {
	if d.Stopped() {
		return ref, from, false
	}
	if d.state.Settings.Dispatch != DispatchBatched {
		return d.nextByLane(nowMs)
	}
	if d.looksBeforeJobs > 0 {
		if ref, from, ok := d.nextWithoutJob(nowMs); ok {
			return ref, from, true
		}
		d.looksBeforeJobs = 0
	}
	if ref, ok := d.due(nowMs); ok {
		return ref, SourceJobs, true
	}
	return d.nextWithoutJob(nowMs)
}

func (d *Dispatcher) nextWithoutJob(nowMs uint64) (ref QueueRef, from Source, ok bool) {
	t := d.openTopic()
	if t == nil {
		return ref, from, false
	}
	if ref, ok := d.dueDelayed(nowMs); ok {
		return ref, SourceDelayed, true
	}
	open := d.Limit() == ""
	if !open && d.state.backlogs.count == 0 {
		return ref, from, false
	}
	for l := range d.turn.lanes(&d.state) {
		if ref, from, ok := d.unseenIn(l, t, open); ok {
			return ref, from, true
		}
	}
	return ref, from, false
}

// NextNew is Next for only the messages at the cursors.
func (d *Dispatcher) NextNew() (ref QueueRef, ok bool) {
	t := d.openTopic()
	if t == nil || d.Limit() != "" {
		return ref, false
	}
	turn := &d.turn
	if d.state.Settings.Dispatch != DispatchBatched {
		turn = &rotation{lane: d.firstLane()}
	}
	for l := range turn.lanes(&d.state) {
		if d.hasNew(l, t) {
			return QueueRef{l.stream, l.next}, true
		}
		if d.holdsUpOthers(l) {
			break
		}
	}
	return ref, false
}

// openTopic gives each partition of the group's topic its lane. It returns nil if the topic was deleted.
func (d *Dispatcher) openTopic() *Topic {
	t := d.engine().TopicByID(d.state.Topic)
	if t != nil {
		d.state.lane(t.partitions[len(t.partitions)-1].stream)
	}
	return t
}

// rotation gives each lane a run of looks in turn.
type rotation struct {
	lane  int // in the order of allLanes
	looks int
}

// lanes yields each lane once, beginning with the one that has the turn. The last one that it has yielded keeps it.
func (r *rotation) lanes(s *QueueState) func(yield func(*lane) bool) {
	return func(yield func(*lane) bool) {
		if r.looks >= QueueRunMax {
			*r = rotation{lane: r.lane + 1}
		}
		for range s.laneCount() {
			r.lane %= s.laneCount()
			if !yield(s.laneAt(r.lane)) {
				return
			}
			*r = rotation{lane: r.lane + 1}
		}
	}
}

// looked counts a look at a message towards the turns.
func (d *Dispatcher) looked(ref QueueRef, from Source) {
	if from != SourceJobs {
		d.looksBeforeJobs = max(d.looksBeforeJobs-1, 0)
	}
	switch from {
	case SourceDelayed:
		d.delayedTurn.looks++
	case SourceCursor, SourceBlocked:
		d.turn.looks++
		if s := d.scans[ref.Stream]; s != nil {
			s.looks++
		}
	}
	if d.state.Settings.Dispatch != DispatchFair {
		return
	}
	if lane := d.state.laneIndex(ref.Stream); lane != d.fairLooks.lane {
		d.fairLooks = rotation{lane: lane}
	}
	d.fairLooks.looks++
	if d.fairLooks.looks >= QueueRunMax { // a burst of messages that wait must not keep the turn
		d.endFairTurn(ref)
	}
}

func (d *Dispatcher) endFairTurn(ref QueueRef) {
	d.fairTurn, d.fairLooks = d.state.laneIndex(ref.Stream)+1, rotation{}
}

// dueDelayed returns a deferred message of any lane that may be due.
func (d *Dispatcher) dueDelayed(nowMs uint64) (ref QueueRef, ok bool) {
	if d.state.blocks == 0 || d.delayedFromMs > nowMs || !d.mayRecall() {
		return ref, false
	}
	firstMs := uint64(neverMs)
	for l := range d.delayedTurn.lanes(&d.state) {
		if offset, ok := d.nextDelayed(l, nowMs); ok {
			return QueueRef{l.stream, offset}, true
		}
		firstMs = min(firstMs, l.delayed.dueMs())
	}
	d.delayedFromMs = firstMs
	return ref, false
}

// unseenIn returns a blocked message of a lane, or with open a new one. They take turns in runs, so that neither a long
// key nor a long search for one holds up the others.
func (d *Dispatcher) unseenIn(l *lane, t *Topic, open bool) (ref QueueRef, from Source, ok bool) {
	hasNew := open && d.hasNew(l, t)
	if l.blocked.messages > 0 && d.mayRecall() && !(hasNew && d.scansOf(l.stream).looks/QueueRunMax%2 == 1) {
		if offset, from, ok := d.nextBlocked(l); ok {
			return QueueRef{l.stream, offset}, from, true
		}
	}
	return QueueRef{l.stream, l.next}, SourceCursor, hasNew
}

func (d *Dispatcher) hasNew(l *lane, t *Topic) bool {
	return l.next < l.readableEnd(t) && !d.passesOver(l, SourceCursor)
}

func (l *lane) readableEnd(t *Topic) uint64 {
	switch {
	case l.stream.Topic != t.ID():
		return l.end
	case int(l.stream.Partition) < len(t.partitions):
		return t.partitions[l.stream.Partition].Next()
	}
	return 0
}

// BusyLanes counts the partitions in which the group has messages without a job.
func (d *Dispatcher) BusyLanes() (n int) {
	if t := d.openTopic(); t != nil {
		for l := range d.state.allLanes {
			if l.next < l.readableEnd(t) || l.defers() {
				n++
			}
		}
	}
	return n
}

// firstLane is where DispatchPriority and DispatchFair begin to look.
func (d *Dispatcher) firstLane() int {
	if d.state.Settings.Dispatch == DispatchFair && d.fairTurn < d.state.laneCount() {
		return d.fairTurn
	}
	return 0
}

// nextByLane chooses the lane first, so that retries and delayed jobs have the place of their partition.
func (d *Dispatcher) nextByLane(nowMs uint64) (ref QueueRef, from Source, ok bool) {
	t := d.openTopic()
	if t == nil {
		return ref, from, false
	}
	s, first := &d.state, d.firstLane()
	open := d.Limit() == ""
	for _, span := range [...][2]int{{first, s.laneCount()}, {0, first}} {
		for i := d.idle.skip(span[0]); i < span[1]; i = d.idle.skip(i + 1) {
			l := s.laneAt(i)
			if ref, from, ok := d.readyIn(l, t, open, nowMs); ok {
				return ref, from, true
			}
			if d.holdsUpOthers(l) {
				return ref, from, false
			}
			if open && i < len(s.lanes) {
				d.idle.add(i)
			}
		}
	}
	return ref, from, false
}

func (d *Dispatcher) readyIn(l *lane, t *Topic, open bool, nowMs uint64) (ref QueueRef, from Source, ok bool) {
	offset, due := d.dueIn(l, nowMs)
	if !due || d.looksBeforeJobs > 0 {
		if ref, from, ok := d.withoutJobIn(l, t, open, nowMs); ok {
			return ref, from, true
		}
	}
	return QueueRef{l.stream, offset}, SourceJobs, due
}

func (d *Dispatcher) withoutJobIn(l *lane, t *Topic, open bool, nowMs uint64) (ref QueueRef, from Source, ok bool) {
	if l.delayed.messages > 0 && d.mayRecall() {
		if offset, ok := d.nextDelayed(l, nowMs); ok {
			return QueueRef{l.stream, offset}, SourceDelayed, true
		}
	}
	return d.unseenIn(l, t, open)
}

// idleLanes are the partitions in which a take has found nothing ready. It does not look there again, or each of its
// jobs would cost a look at a thousand. What is produced meanwhile is for the next take.
type idleLanes [TopicPartitionsMax / 64]uint64

func (s *idleLanes) add(lane int)       { s[lane/64] |= 1 << (lane % 64) }
func (s *idleLanes) remove(lane uint32) { s[lane/64] &^= 1 << (lane % 64) }

// skip returns the first lane from this one on that is not in the set.
func (s *idleLanes) skip(lane int) int {
	for ; lane < TopicPartitionsMax; lane += 64 - lane%64 {
		if others := ^s[lane/64] >> (lane % 64); others != 0 {
			return lane + bits.TrailingZeros64(others)
		}
	}
	return lane
}

// firstWaiting returns when the first waiting job of a lane is due, of those that can be read now.
func (d *Dispatcher) firstWaiting(l *lane) (dueMs uint64) {
	if d.passesOver(l, SourceJobs) {
		_, dueMs = l.jobs.earliestFrom(jobWaiting, d.engine().LocalFloor(l.stream))
		return dueMs
	}
	return l.jobs.dueMs(jobWaiting)
}

// dueIn returns that job, if it is due.
func (d *Dispatcher) dueIn(l *lane, nowMs uint64) (offset uint64, ok bool) {
	switch {
	case l.jobs.dueMs(jobWaiting) > nowMs:
		return 0, false
	case d.passesOver(l, SourceJobs):
		offset, dueMs := l.jobs.earliestFrom(jobWaiting, d.engine().LocalFloor(l.stream))
		return offset, dueMs <= nowMs
	}
	return l.jobs.earliest(jobWaiting), true
}

// due returns the waiting job of any lane that has been due for longest, if one is.
func (d *Dispatcher) due(nowMs uint64) (ref QueueRef, ok bool) {
	if d.dueFromMs > nowMs {
		return ref, false
	}
	var first *lane
	dueMs := uint64(heldMs)
	for l := range d.state.allLanes {
		if l.jobs.dueMs(jobWaiting) < dueMs {
			if ms := d.firstWaiting(l); ms < dueMs {
				first, dueMs = l, ms
			}
		}
	}
	if len(d.queue.passedOver) == 0 { // or one of those may be earlier
		d.dueFromMs = dueMs
	}
	if first == nil {
		return ref, false
	}
	offset, ok := d.dueIn(first, nowMs)
	return QueueRef{first.stream, offset}, ok
}

// Due lists up to n jobs that are due, in the order in which Next would return them.
func (d *Dispatcher) Due(nowMs uint64, n int) (refs []QueueRef) {
	var jobs []job
	turn := rotation{lane: d.firstLane()}
	for len(refs) < n {
		ref, ok := d.dueInTurn(&turn, nowMs)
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

func (d *Dispatcher) dueInTurn(turn *rotation, nowMs uint64) (ref QueueRef, ok bool) {
	if d.state.Settings.Dispatch == DispatchBatched {
		return d.due(nowMs)
	}
	for l := range turn.lanes(&d.state) {
		if offset, ok := d.dueIn(l, nowMs); ok {
			if d.state.Settings.Dispatch == DispatchFair {
				turn.lane++
			}
			return QueueRef{l.stream, offset}, true
		}
	}
	return ref, false
}

// NextDue is when the first waiting job or delayed message may be taken, 0 if there is none.
func (d *Dispatcher) NextDue() uint64 {
	if d.state.counts[jobWaiting]+d.state.blocks == 0 {
		return 0
	}
	dueMs, mayRecall := uint64(math.MaxUint64), d.mayRecall()
	for l := range d.state.allLanes {
		dueMs = min(dueMs, d.firstWaiting(l))
		if mayRecall && l.delayed.dueMs() < dueMs {
			_, ms := l.delayed.table.earliestFrom(jobWaiting, d.delayedFloor(l)/deferredBlockSize)
			dueMs = min(dueMs, ms)
		}
		if d.holdsUpOthers(l) {
			break
		}
	}
	return timeOrZero(dueMs)
}

func timeOrZero(dueMs uint64) uint64 {
	if dueMs >= heldMs {
		return 0
	}
	return max(dueMs, 1)
}
