package engine

import (
	"maps"
	"slices"
)

// jobWalk visits the jobs of one state, a few in each call of Prepare.
type jobWalk struct {
	table  func(*lane) *jobTable
	state  jobState
	visit  func(QueueRef, job)
	lane   int    // in the order of allLanes
	offset uint64 // the first in that lane that was not visited
}

// Dispatcher must be called only while this node leads, and not while the group is Pending. A new one, as after a
// rollback, may decide nothing until it is Prepared.
func (q *Queue) Dispatcher() *Dispatcher {
	if q.dispatcher != nil {
		return q.dispatcher
	}
	d := &Dispatcher{queue: q, state: q.state.clone()}
	d.state.own()
	d.work(len(d.state.lanes))
	// A job in flight holds its key, whichever partition it is from.
	d.walk(jobExhausted, func(ref QueueRef, j job) {
		d.joinKey(ref, j.key)
		d.exhausted = append(d.exhausted, ref)
	})
	if d.state.Settings.Ordered {
		d.walk(jobLeased, func(ref QueueRef, j job) { d.joinKey(ref, j.key) })
	}
	d.walk(jobWaiting, func(ref QueueRef, j job) {
		d.joinKey(ref, j.key)
		d.enqueue(ref, j, j.atMs)
	})
	d.scheduleBlocksByDate()
	for l := range d.state.allLanes {
		for _, key := range slices.Sorted(maps.Keys(d.state.backlogs.ranges[l.stream])) {
			d.unlisted = append(d.unlisted, laneKey{l.stream, key})
		}
	}
	q.dispatcher = d
	return d
}

// SetTime tells d the log's time, and how far that is ahead of the wall's. When the lead shrinks, Prepare has the jobs
// that wait for a date looked at again. After the first call it does that for far dates, because 0.2.0 has logged them
// with its lead.
func (d *Dispatcher) SetTime(nowMs, leadMs uint64) {
	d.nowMs, d.idle = nowMs, idleLanes{}
	shrunk := leadMs+queueLeadSlackMs < d.leadMsMax
	d.leadMs, d.leadMsMax = leadMs, max(d.leadMsMax, leadMs)
	if d.timed && !shrunk {
		return
	}
	d.timed, d.leadMsMax = true, leadMs
	afterMs := nowMs
	if shrunk {
		d.scheduleBlocksByDate()
	} else {
		afterMs += queueBackoffMsMax
	}
	d.walk(jobWaiting, func(ref QueueRef, j job) {
		if j.awaitsFirstAttempt() && j.dueMs > afterMs {
			d.schedule(ref, j, nowMs)
		}
	})
}

// scheduleBlocksByDate forgets what was worked out with another lead. A date is early enough with any.
func (d *Dispatcher) scheduleBlocksByDate() {
	if d.state.blocks == 0 {
		return
	}
	for _, s := range d.scans {
		for i := range s.delayed {
			s.delayed[i].at = blockStart(s.delayed[i].at)
		}
	}
	visit := func(ref QueueRef, j job) {
		if b := blockOf(j); b.dueMs != b.dateMs {
			d.scheduleBlock(d.state.findLane(ref.Stream), b.first, b.dateMs)
		}
	}
	delayed := func(l *lane) *jobTable { return &l.delayed.table }
	d.walks = append(d.walks, jobWalk{table: delayed, state: jobWaiting, visit: visit})
}

func (d *Dispatcher) walk(state jobState, visit func(QueueRef, job)) {
	if d.state.counts[state] > 0 {
		jobs := func(l *lane) *jobTable { return &l.jobs }
		d.walks = append(d.walks, jobWalk{table: jobs, state: state, visit: visit})
	}
}

// Prepared reports whether d may decide.
func (d *Dispatcher) Prepared() bool { return len(d.walks)+len(d.unlisted) == 0 }

// Prepare looks at up to so many jobs, and returns how many of these steps it has not needed.
func (d *Dispatcher) Prepare(steps int) (left int) {
	var some [queueNodeSize]job // a visit may change the table
	for s := &d.state; steps > 0 && len(d.walks) > 0; {
		w, n := &d.walks[0], 0
		if w.lane >= s.laneCount() {
			d.walks = d.walks[1:]
			continue
		}
		l := s.laneAt(w.lane)
		for j := range w.table(l).from(w.state, w.offset) {
			some[n] = j
			n = n + 1
			if n == min(steps, len(some)) {
				break
			}
		}
		for _, j := range some[:n] {
			w.visit(QueueRef{l.stream, j.offset}, j)
			w.offset = j.offset + 1
		}
		if n == 0 {
			w.lane, w.offset = w.lane+1, 0
		}
		steps -= max(n, 1)
		d.work(max(n, 1))
	}
	for ; steps > 0 && len(d.unlisted) > 0; steps-- { // only now is it known which keys are free
		d.awaitScan(d.state.findLane(d.unlisted[0].stream), d.unlisted[0].key)
		d.work(1)
		d.unlisted = d.unlisted[1:]
	}
	if len(d.unlisted) == 0 {
		d.unlisted = nil
	}
	d.share()
	return steps
}
