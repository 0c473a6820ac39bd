package engine

import "ayder/internal/record"

// Jobs are counted by what they take on a leader, so that a follower has memory for them when it comes to lead. Only
// the leader stops at a limit: applying a change never fails for lack of memory.

// JobBytes is the memory that the jobs of all queue groups count for. Any goroutine may ask.
func (e *Engine) JobBytes() int64 { return e.jobBytes.Load() }

func (s *QueueState) jobCount() int {
	return s.counts[jobWaiting] + s.counts[jobLeased] + s.counts[jobExhausted]
}

// entries counts the jobs, and what stands in for them.
func (s *QueueState) entries() int { return s.jobCount() + s.blocks + s.backlogs.count }

// jobBytes counts some jobs twice, for the nodes that a dispatcher has changed and does not share yet.
func (s *QueueState) jobBytes(ordered bool) int64 {
	n := int64(s.jobCount() + s.blocks)
	size := (n+min(n, queueUnsharedMax))*queueJobBytes + int64(s.counts[jobExhausted])*queueReasonBytes
	size += int64(s.backlogs.count) * queueBacklogBytes
	if ordered {
		size += int64(s.jobCount()) * queueKeyBytes
	}
	return size
}

// charge brings the group's part of JobBytes and TrailBytes up to date, including the changes in flight.
func (q *Queue) charge() {
	e := q.host.owner.engine
	s, use := &q.state, trailUse{}
	if d := q.dispatcher; d != nil {
		s, use = &d.state, d.trailUse
	}
	size := s.jobBytes(s.Settings.Ordered)
	e.jobBytes.Add(size - q.charged)
	q.charged = size
	if use != q.trailUse {
		e.trails.Add(use.trails - q.trailUse.trails)
		e.trailStepBytes.Add(use.stepBytes - q.trailUse.stepBytes)
		q.trailUse = use
	}
}

// overMemoryShare reports whether the group may add no jobs, because all groups together have too many.
//
// A large group stops while a quarter of its own size is still free, so it leaves memory for smaller ones. A small
// group may draw on a reserve when large ones have taken all. One that has next to nothing always goes on.
func (q *Queue) overMemoryShare(jobs int) bool {
	e := q.host.owner.engine
	if jobs >= queueJobsFew {
		return e.JobBytes()+q.charged/4 >= e.config.JobBytesMax
	}
	return jobs >= queueJobsLeast && e.jobReserveUsedUp()
}

func (e *Engine) jobReserveUsedUp() bool {
	most := e.config.JobBytesMax
	return e.JobBytes() >= most+most/4
}

// mayRecall reports whether deferred messages may get jobs. At a limit they still do, because the memory may be taken
// by nothing but deferred messages, and only this frees it. But then they get only as many as a small group has, and
// the next when one has ended, or jobs that fail would use up the reserve.
func (d *Dispatcher) mayRecall() bool {
	few := queueJobsFew
	if d.engine().jobReserveUsedUp() {
		few = queueJobsLeast
	}
	return d.jobsOverLimit < few || d.Limit() == ""
}

// HoldsDeferredBack reports that the group's limit keeps back deferred messages too. Only the leader knows.
func (q *Queue) HoldsDeferredBack() bool { return q.dispatcher != nil && !q.dispatcher.mayRecall() }

// countNewJob precedes the change that gives a message from the cursor or from a scan its job.
func (d *Dispatcher) countNewJob(from Source) {
	if from == SourceCursor || d.Limit() == "" {
		d.jobsOverLimit = 0
	} else {
		d.jobsOverLimit++
	}
}

// mayOrder reports whether there is memory for the keys of the group's jobs.
func (q *Queue) mayOrder() bool {
	e := q.host.owner.engine
	return q.state.jobCount() < queueJobsFew || e.JobBytes()+q.state.jobBytes(true)-q.charged <= e.config.JobBytesMax
}

// jobShare keeps the leader from holding each job twice. The dispatcher and the applied state make the same changes,
// each in its own copy of the nodes. So now and then the dispatcher sets its tables aside, and the applied state takes
// them over once it has come as far.
type jobShare struct {
	unshared int // jobs at most that the dispatcher has added or copied since it last did
	inFlight int // sections that were flushed and not applied
	aside    []asideTable
	ahead    int // sections by which those are ahead of the applied state
}

type asideTable struct {
	stream record.Stream
	which  int // of lane.tables
	table  jobTable
}

// unshare notes that a job changes. That copies its leaf, unless it is the newest, whose leaf is changing anyway.
func (d *Dispatcher) unshare(ref QueueRef) {
	if l := d.state.findLane(ref.Stream); l != nil && ref.Offset+1 < l.next {
		d.shared.unshared += queueNodeSize
	} else {
		d.shared.unshared++
	}
}

// share is called when the dispatcher has no changes that are not flushed.
func (d *Dispatcher) share() {
	s := &d.shared
	if s.aside != nil || s.unshared < queueUnsharedMax {
		return
	}
	for l := range d.state.allLanes {
		for i, t := range l.tables() {
			if !t.shared && !t.empty() {
				s.aside = append(s.aside, asideTable{l.stream, i, t.clone()})
			}
		}
	}
	s.unshared, s.ahead = 0, s.inFlight
	d.handOver()
}

// applied notes that the oldest section in flight is in the applied state.
func (d *Dispatcher) applied() {
	d.shared.inFlight--
	d.shared.ahead--
	d.handOver()
}

func (d *Dispatcher) handOver() {
	if d.shared.ahead != 0 {
		return
	}
	for _, a := range d.shared.aside {
		own := d.queue.state.lane(a.stream).tables()[a.which]
		own.recycle()
		*own = a.table
	}
	d.shared.aside = nil
}
