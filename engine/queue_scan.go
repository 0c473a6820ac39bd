package engine

import (
	"iter"
	"math"

	"ayder/internal/record"
)

// laneScans are the leader's searches for the deferred messages of a partition. Takes carry them on, message by
// message. They are not logged, so a new leader begins them again.
type laneScans struct {
	delayed delayedScan
	blocked blockedScan

	waiting []uint64        // keys whose last job may have ended, oldest first
	listed  map[uint64]bool // the same keys
	looks   int             // at blocked and new messages, which take turns
}

// delayedScan goes round the blocks that are due, by their offsets and not by their times. So the later the workers
// are, the more of its reads are sequential.
type delayedScan struct {
	at     uint64 // where it goes on; at the start of a block, that need not be due
	restMs uint64 // when the first is due of those that it has left in the block
}

// blockedScan searches the backlog of one key. It serves the other keys that it meets too, or a thousand keys would
// read their partition a thousand times.
type blockedScan struct {
	running  bool
	key      uint64
	from, at uint64
	wanted   int             // jobs of the key, after which other keys get their turn
	skipped  map[uint64]bool // keys of which it has left a message, and so must leave the later ones
}

func (d *Dispatcher) scansOf(stream record.Stream) *laneScans {
	s := d.scans[stream]
	if s == nil {
		if d.scans == nil {
			d.scans = map[record.Stream]*laneScans{}
		}
		s = new(laneScans)
		d.scans[stream] = s
	}
	return s
}

// nextDelayed returns a deferred message that may be due.
func (d *Dispatcher) nextDelayed(l *lane, nowMs uint64) (offset uint64, ok bool) {
	if l.delayed.dueMs() > nowMs {
		return 0, false
	}
	s, floor := &d.scansOf(l.stream).delayed, d.delayedFloor(l)
	if s.at != blockStart(s.at) {
		if rest := l.delayed.block(s.at).cut(s.at, math.MaxUint64); rest.mask != 0 && s.at >= floor {
			return rest.lowest(), true
		}
		s.at = blockEnd(s.at) // the block stays due
	}
	b, ok := l.delayed.firstDue(max(s.at, floor), nowMs)
	if !ok {
		b, ok = l.delayed.firstDue(floor, nowMs)
	}
	if ok {
		*s = delayedScan{at: b.first, restMs: heldMs}
	}
	return b.lowest(), ok
}

// delayedFloor is the first block that can be read now.
func (d *Dispatcher) delayedFloor(l *lane) uint64 {
	if !d.passesOver(l, SourceDelayed) {
		return 0
	}
	return blockStart(d.engine().LocalFloor(l.stream) + deferredBlockSize - 1)
}

func (d *Dispatcher) passDelayed(l *lane, offset uint64, messages iter.Seq[QueueMessage], nowMs uint64) (next uint64) {
	s, rest := &d.scans[l.stream].delayed, l.delayed.block(offset)
	next = offset
	for m := range messages {
		if rest.has(next) {
			if !d.defersDelayed(m, nowMs) {
				break
			}
			s.restMs = min(s.restMs, m.DueMs)
		}
		next++
		if rest.mask>>(next-rest.first) == 0 {
			break
		}
	}
	if next > offset {
		d.advanceDelayed(l, next)
	}
	return next
}

// advanceDelayed notes that the scan has seen its block up to an offset. Once that is all, the block gets a new date.
func (d *Dispatcher) advanceDelayed(l *lane, next uint64) {
	s, b := &d.scans[l.stream].delayed, l.delayed.block(next-1)
	if b.cut(next, math.MaxUint64).mask != 0 {
		s.at = next
		return
	}
	s.at = blockEnd(b.first)
	if b.mask == 0 {
		return
	}
	if dateMs := d.dateOf(s.restMs); dateMs != b.dateMs {
		d.change(queueChange{kind: changeBlockDate, ref: QueueRef{l.stream, b.first}, to: dateMs})
	}
	d.scheduleBlock(l, b.first, s.restMs)
}

// awaitScan lines a key up for a search of its backlog, if no job is in front of that.
func (d *Dispatcher) awaitScan(l *lane, key uint64) {
	if r, ok := d.state.backlog(l, key); !ok || !d.isFree(l, r) {
		return
	}
	s := d.scansOf(l.stream)
	if s.listed == nil {
		s.listed = map[uint64]bool{}
	}
	if !s.listed[key] {
		s.waiting, s.listed[key] = append(s.waiting, key), true
	}
	d.idle.remove(l.stream.Partition)
}

// isFree reports that a key's backlog waits for no job.
func (d *Dispatcher) isFree(l *lane, backlog Range) bool {
	return !d.state.Settings.Ordered || l.jobs.get(backlog.First-1).state == 0
}

// nextBlocked returns a deferred message whose key may be free. If a backlog has none left, it returns the finished
// message in front of that, for which Drop removes the backlog.
func (d *Dispatcher) nextBlocked(l *lane) (offset uint64, ok bool) {
	if l.backlogs == 0 || d.scans[l.stream] == nil || d.passesOver(l, SourceBlocked) {
		return 0, false
	}
	scans := d.scans[l.stream]
	for s := &scans.blocked; s.running || d.beginBlockedScan(l, scans); s.running = false {
		r, exists := d.state.backlog(l, s.key)
		switch offset := l.blocked.next(s.at); {
		case !exists:
		case offset < r.Next && s.wanted > 0:
			return offset, true
		case offset < r.Next:
			d.awaitScan(l, s.key)
		case d.isFree(l, r) && !s.skipped[s.key]:
			s.at = r.Next
			return r.First - 1, true
		}
	}
	return 0, false
}

func (d *Dispatcher) beginBlockedScan(l *lane, s *laneScans) bool {
	for len(s.waiting) > 0 {
		key := s.waiting[0]
		s.waiting = s.waiting[1:]
		delete(s.listed, key)
		if r, ok := d.state.backlog(l, key); ok && d.isFree(l, r) {
			s.blocked = blockedScan{running: true, key: key, from: r.First, at: r.First, wanted: d.lineShare()}
			return true
		}
	}
	s.blocked = blockedScan{}
	s.waiting, s.listed = nil, nil
	return false
}

// dropSpentBacklog removes the backlog for which nextBlocked has returned ref, if it has.
func (d *Dispatcher) dropSpentBacklog(l *lane, ref QueueRef) bool {
	if l.backlogs == 0 || d.scans[l.stream] == nil {
		return false
	}
	s := &d.scans[l.stream].blocked
	r, ok := d.state.backlog(l, s.key)
	if !s.running || !ok || s.skipped[s.key] || s.at < r.Next || ref.Offset != r.First-1 {
		return false
	}
	s.running = false
	d.changeBacklog(l.stream, s.key, Range{})
	return true
}

// lineShare is how many jobs a scan gives a key. All keys together get a quarter of the memory for jobs.
func (d *Dispatcher) lineShare() int {
	jobs := d.engine().config.JobBytesMax / 4 / (queueJobBytes + queueKeyBytes)
	return int(min(max(jobs/int64(max(len(d.state.backlogs.ranges), 1)), 1), queueLineShareMax))
}

// staysBlocked reports whether the running scan leaves a message where it is.
func (d *Dispatcher) staysBlocked(l *lane, offset, key uint64) bool {
	s := &d.scans[l.stream].blocked
	r, ok := d.state.backlog(l, key)
	switch {
	case !ok || !r.has(offset): // a repair has lost its backlog, so no other scan comes for it
		return false
	case r.First < s.from || s.skipped[key]:
		return true
	}
	return !d.isFree(l, r) && (d.keys.length(key) >= d.lineShare() || d.Limit() != "")
}

func (d *Dispatcher) passBlocked(l *lane, offset uint64, messages iter.Seq[QueueMessage]) (next uint64) {
	s, rest := &d.scans[l.stream].blocked, l.blocked.block(offset)
	next = offset
	for m := range messages {
		if rest.has(next) && !d.leaveBlocked(l, next, jobKey(m.Record)) {
			if next == offset && !d.orders(jobKey(m.Record)) { // it waits only for its time
				d.deferDelayed(l, QueueRef{l.stream, offset}, 1, m.DueMs)
				next++
			}
			break
		}
		next++
		if rest.mask>>(next-rest.first) == 0 || s.wanted == 0 {
			break
		}
	}
	s.at = next
	return next
}

// leaveBlocked is staysBlocked, and notes the result.
func (d *Dispatcher) leaveBlocked(l *lane, offset, key uint64) bool {
	if !d.staysBlocked(l, offset, key) {
		return false
	}
	s := &d.scans[l.stream].blocked
	if s.skipped == nil {
		s.skipped = map[uint64]bool{}
	}
	s.skipped[key] = true
	if key == s.key {
		s.wanted = 0
	}
	return true
}

// recalled moves a scan past a message that has just got its job.
func (d *Dispatcher) recalled(l *lane, from Source, offset, key uint64) {
	if from == SourceDelayed {
		d.advanceDelayed(l, offset+1)
		return
	}
	s := &d.scans[l.stream].blocked
	s.at = offset + 1
	if key == s.key {
		s.wanted--
	}
}

// ScanEnd is the offset up to which a scan is likely to go on from a message that Next has returned.
func (d *Dispatcher) ScanEnd(ref QueueRef, from Source, nowMs uint64) uint64 {
	l := d.state.findLane(ref.Stream)
	if from == SourceBlocked {
		r, _ := d.state.backlog(l, d.scans[l.stream].blocked.key)
		return min(r.Next, l.next)
	}
	end := blockEnd(ref.Offset)
	for b := range l.delayed.blocks(end, end+queueScanAheadMax) {
		if b.first > end+QueueRunMax {
			break
		}
		if b.dueMs <= nowMs {
			end = blockEnd(b.first)
		}
	}
	return min(end, l.next)
}
