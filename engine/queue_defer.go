package engine

import (
	"iter"
	"slices"

	"ayder/internal/record"
)

// QueueMessage is a message as a queue group looks at it.
type QueueMessage struct {
	*record.Record        // a large one may lack its value
	Bytes          int    // of the whole
	DueMs          uint64 // by the log's time
}

// AllowDeferring says whether every node can apply the changes that defer messages. Until then each costs a job.
func (d *Dispatcher) AllowDeferring(allowed bool) { d.mayDefer = allowed }

// Passes reports whether a message that Next has returned gets no job now. The caller then goes on with Pass.
func (d *Dispatcher) Passes(ref QueueRef, from Source, m QueueMessage, nowMs uint64) bool {
	l := d.state.findLane(ref.Stream)
	switch from {
	case SourceCursor:
		return d.setFor(l, m, nowMs) != nil
	case SourceDelayed:
		return d.defersDelayed(m, nowMs)
	case SourceBlocked:
		key := jobKey(m.Record)
		return d.staysBlocked(l, ref.Offset, key) || (!d.orders(key) && d.defersDelayed(m, nowMs))
	}
	return false
}

// Pass goes past the message for which Passes has held, and past others behind it that get no job either. It returns
// the offset behind the last, and makes at most QueueLookChangesMax changes.
func (d *Dispatcher) Pass(ref QueueRef, from Source, messages iter.Seq[QueueMessage], nowMs uint64) (next uint64) {
	l := d.state.lane(ref.Stream)
	switch from {
	case SourceCursor:
		next = d.deferNew(l, messages, nowMs)
	case SourceDelayed:
		next = d.passDelayed(l, ref.Offset, messages, nowMs)
	default:
		next = d.passBlocked(l, ref.Offset, messages)
	}
	d.looked(ref, from)
	d.work(1 + int(next-ref.Offset)/QueuePassedPerStep)
	return next
}

// shortOfMemory reports that the group is half way to a limit. It then defers all that it can.
func (d *Dispatcher) shortOfMemory() bool {
	e := d.engine()
	return e.JobBytes() >= e.config.JobBytesMax/2 || d.state.counts[jobWaiting] >= queueWaitingMax/2 || e.memoryFull()
}

// crowded reports that the group has as many waiting jobs as are worth their memory. Each saves some reads.
func (d *Dispatcher) crowded() bool { return d.state.counts[jobWaiting] >= queueWaitingKept }

func (d *Dispatcher) defersDelayed(m QueueMessage, nowMs uint64) bool {
	return m.DueMs > nowMs && d.mayDefer && ((d.crowded() && m.Bytes <= queueDeferredBytesMax) || d.shortOfMemory())
}

// setFor returns the set in which a new message is deferred, or nil if it gets a job.
func (d *Dispatcher) setFor(l *lane, m QueueMessage, nowMs uint64) *deferredSet {
	if !m.HasKey || !d.state.Settings.Ordered {
		if d.defersDelayed(m, nowMs) {
			return &l.delayed
		}
	} else if d.defersBlocked(l, jobKey(m.Record)) {
		return &l.blocked
	}
	return nil
}

// defersBlocked never holds for a key's first message in a partition. That gets a job, which the later ones wait for.
func (d *Dispatcher) defersBlocked(l *lane, key uint64) bool {
	if _, ok := d.state.backlog(l, key); ok {
		return true
	}
	return d.mayDefer && (d.crowded() || d.shortOfMemory()) && !d.isFree(l, key)
}

func (d *Dispatcher) changeBacklog(stream record.Stream, key uint64, r Range) {
	d.change(queueChange{kind: changeKeyBacklog, ref: QueueRef{stream, r.First}, to: r.Next, key: key})
}

// deferNew defers the messages at the cursor, for as long as they belong in the same block of the same set.
func (d *Dispatcher) deferNew(l *lane, messages iter.Seq[QueueMessage], nowMs uint64) (next uint64) {
	var set *deferredSet
	var keys runKeys
	first, end := l.next, l.runEnd()
	firstDueMs := uint64(heldMs)
	next = first
	for m := range messages {
		to := d.setFor(l, m, nowMs)
		if set == nil {
			set = to
		}
		if to == nil || to != set || next == end || (set == &l.blocked && !d.addBlocked(l, &keys, next, m)) {
			break
		}
		firstDueMs = min(firstDueMs, m.DueMs)
		next++
	}
	ref := QueueRef{l.stream, first}
	switch set {
	case &l.delayed:
		d.deferDelayed(l, ref, next-first, firstDueMs)
	case &l.blocked:
		d.change(queueChange{kind: changeDeferBlocked, ref: ref, n: next - first, to: d.dateOf(firstDueMs)})
		for i, key := range keys.keys[:keys.n] {
			d.changeBacklog(ref.Stream, key, keys.backlogs[i])
		}
	}
	return next
}

// runKeys are the keys of a run of messages, each with the backlog that it is about to have.
type runKeys struct {
	keys     [QueueLookChangesMax - 1]uint64
	backlogs [QueueLookChangesMax - 1]Range
	n        int
}

// addBlocked adds a message to a run, and to its key's trail if that has all before it. It returns false if the run has
// no space for another key.
func (d *Dispatcher) addBlocked(l *lane, run *runKeys, offset uint64, m QueueMessage) bool {
	key := jobKey(m.Record)
	i := slices.Index(run.keys[:run.n], key)
	if i < 0 {
		if run.n == len(run.keys) {
			return false
		}
		r, ok := d.state.backlog(l, key)
		if !ok {
			r = Range{offset, offset}
		}
		i = run.n
		run.keys[i], run.backlogs[i] = key, r
		run.n++
	}
	r := &run.backlogs[i]
	if d.trailOf(l, key).end(*r) >= r.Next && !d.isFree(l, key) {
		d.extendTrail(l, key, offset, m.DueMs)
	}
	r.Next = offset + 1
	return true
}

func (d *Dispatcher) deferDelayed(l *lane, ref QueueRef, messages, dueMs uint64) {
	before := l.delayed.block(ref.Offset)
	d.change(queueChange{kind: changeDeferDelayed, ref: ref, n: messages, to: d.dateOf(dueMs)})
	d.scheduleBlock(l, ref.Offset, min(before.dueMs, dueMs))
	scans := &d.scansOf(l.stream).delayed
	for i, s := range scans {
		if blockStart(s.at) == before.first {
			scans[i].restMs = min(s.restMs, dueMs)
		}
	}
}

// scheduleBlock has the delayed messages around offset looked at from dueMs on.
func (d *Dispatcher) scheduleBlock(l *lane, offset, dueMs uint64) {
	d.delayedFromMs = min(d.delayedFromMs, dueMs)
	if b := l.delayed.block(offset); b.dueMs != dueMs {
		b.dueMs = dueMs
		d.state.putBlock(&l.delayed, b)
		d.unshare(QueueRef{l.stream, offset})
	}
}

// dateOf converts the log's time to a date, which is never later than the log's time for it, whatever becomes of the
// clock.
func (d *Dispatcher) dateOf(ms uint64) uint64 { return min(ms-min(ms, d.leadMs), heldMs-1) }
