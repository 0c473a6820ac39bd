package slow

import (
	"cmp"
	"runtime"
	"slices"
)

// event is something on the timeline that may have held requests up. That of an Election has no length.
type event struct {
	span
	cause Cause
	quota bool // it is a time of CPU for which the kernel has vouched
}

// Stall notes that a loop was held up, for one of the causes Paused, CPU, BusyLoop, Overload or Unknown.
func (l *Log) Stall(from, to int64, cause Cause) {
	l.note(event{span: span{from, to}, cause: cause})
	l.history.rememberStall(span{from, to}, cause)
}

// LeaderChanged notes that the cluster has lost its leader, has got one, or tries to hand over.
func (l *Log) LeaderChanged() {
	now := l.o.Now()
	l.note(event{span: span{now, now}, cause: Election})
	l.elections.add(now, "")
}

// Wrote notes that a synced write of the log has just ended.
func (l *Log) Wrote(tookNs int64) {
	now := l.o.Now()
	write := span{now - tookNs, now}
	l.rememberWrite(write)
	if l.o.Replicated {
		l.mu.Lock()
		l.writes.add(write, writesKept)
		l.mu.Unlock()
	}
	if tookNs >= l.stallNs {
		l.note(event{span: write, cause: Disk})
	}
}

// SegmentWasLate notes that the log has taken no writes until now, because the disk had not finished its next segment.
// A nil log notes nothing.
func (l *Log) SegmentWasLate(ns int64) {
	if l != nil {
		now := l.o.Now()
		l.note(event{span: span{now - ns, now}, cause: Disk})
	}
}

func (l *Log) note(e event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events.add(e, eventsMax)
}

// noteThrottling puts the time that the CPU quota has cost since the last call just before now. That is about right,
// because the kernel counts it when the process may run again, and the requests that it has held up then cause a call.
//
// A loop's stall does not always show a quota. The kernel stops each core when that has used up its share, so a loop
// with little to do may go on while the thread that it waits for is stopped.
func (l *Log) noteThrottling() {
	before := l.o.Now()
	total := int64(l.o.Throttled())
	now := l.o.Now() // the quota may have run out during the reading
	if lost := total - l.throttledNs; lost >= l.stallNs && l.isRecent(lost, now) {
		l.note(event{span: span{max(now-lost, l.throttledAt), now}, cause: CPU, quota: true})
	}
	l.throttledNs, l.throttledAt = total, before
}

// isRecent reports whether the pending requests can have met the time that a quota has cost. While none is slow, nobody
// reads the total, so it may have grown long ago. It adds up the times of all cores.
func (l *Log) isRecent(lostNs, now int64) bool {
	if now-l.throttledAt <= quotaPeriodNsMax {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	cores := int64(runtime.GOMAXPROCS(0))
	return slices.ContainsFunc(l.pending, func(g group) bool { return lostNs <= cores*(now-g.Arrived) })
}

// writingSince returns when the oldest write began that is still at the disk.
func (l *Log) writingSince() (since int64, writing bool) {
	took := int64(l.o.WritingFor())
	return l.o.Now() - took, took > 0
}

// writeAfter returns the first write that began at or after a time, or zero if it is forgotten. One that has not ended
// or not begun lasts until now. Writes overlap, so they may have ended in another order. Under mu.
func (l *Log) writeAfter(at, now int64) span {
	first, forgotten := span{now, now}, len(l.writes.values) == writesKept
	if since, writing := l.writingSince(); writing {
		first.from = min(max(at, since), now)
	}
	ended := false
	for write := range l.writes.newestFirst {
		if write.from < at {
			forgotten = false
		} else if !ended || write.from < first.from {
			first, ended = *write, true
		}
	}
	if forgotten {
		return span{}
	}
	return first
}

// timeline returns what has happened since from, the strongest explanation first.
func (l *Log) timeline(from int64) (events []event) {
	l.mu.Lock()
	for e := range l.events.newestFirst {
		if e.to >= from {
			events = append(events, *e)
		}
	}
	l.mu.Unlock()
	events = append(events, l.stallsByCollector(events, from)...)
	slices.SortFunc(events, func(a, b event) int { return cmp.Compare(a.rank(), b.rank()) })
	return events
}

// stallsByCollector returns those parts of the loops' stalls that a collection explains. To the kernel, a loop that
// waits for the collector's threads is one that has no core, or sleeps.
func (l *Log) stallsByCollector(events []event, from int64) (found []event) {
	offCore := func(e event) bool { return !e.quota && (e.cause == Paused || e.cause == CPU || e.cause == Unknown) }
	if !slices.ContainsFunc(events, offCore) {
		return nil
	}
	for _, c := range l.collections(from, l.o.Now()) {
		for _, e := range events {
			part := e.within(c.span)
			if offCore(e) && part.length() > 0 && (e.cause != Paused || 2*c.pauseNs >= e.length()) {
				found = append(found, event{span: part, cause: GC})
			}
		}
	}
	return found
}

// rank orders explanations of the same moment. While the process does not run, a write seems slow too.
func (e event) rank() int {
	if e.quota {
		return 0
	}
	return 1 + slices.Index(precedence, e.cause)
}

var precedence = []Cause{GC, Paused, CPU, BusyLoop, Overload, Unknown, Disk, Election}
