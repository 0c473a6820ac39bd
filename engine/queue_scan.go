package engine

import (
	"iter"
	"math"

	"ayder/internal/record"
)

// laneScans are the leader's searches for the deferred messages of a partition. Takes carry them on, message by
// message. They are not logged, so a new leader begins them again.
type laneScans struct {
	// The second goes on while the first waits for the tier store. A block may take several reads, so the first must
	// keep its place.
	delayed [2]delayedScan
	blocked blockedScan

	trails  map[uint64]*trail // by key
	waiting []uint64          // keys that are free and have no trail to follow, oldest first
	listed  map[uint64]bool   // the same keys
	looks   int               // at blocked and new messages, which take turns
}

// delayedScan goes round the blocks that are due, by their offsets and not by their times. So the later the workers
// are, the more of its reads are sequential.
type delayedScan struct {
	at     uint64 // where it goes on; at the start of a block, that need not be due
	restMs uint64 // when the first is due of those that it has left in the block
}

// blockedScan searches the backlog of one key, until that key's trail is full. It serves the other keys that it meets
// too, or a thousand keys would read their partition a thousand times.
//
// The next key in line may need just a little more on either side. So a scan goes at least twice as far as to its key's
// first message. And if it meets keys whose trails have run out shortly before its start, it runs once more from there.
type blockedScan struct {
	running  bool
	number   uint32 // among those of the partition
	key      uint64
	from, at uint64
	until    uint64 // how far it goes at least; 0 before it has found a message of its key
	wanted   int    // further jobs of the key, after which other keys get their turn
	again    uint64 // where a second run is to begin, if this is below from
	second   bool   // this is that run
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

func (d *Dispatcher) delayedScanOf(l *lane) *delayedScan {
	s := d.scansOf(l.stream)
	if d.passesOver(l, SourceDelayed) {
		return &s.delayed[1]
	}
	return &s.delayed[0]
}

// nextDelayed returns a deferred message that may be due.
func (d *Dispatcher) nextDelayed(l *lane, nowMs uint64) (offset uint64, ok bool) {
	if l.delayed.dueMs() > nowMs {
		return 0, false
	}
	s, floor := d.delayedScanOf(l), d.delayedFloor(l)
	if s.at != blockStart(s.at) {
		if rest := l.delayed.block(s.at).cut(s.at, math.MaxUint64); rest.mask != 0 && s.at >= floor {
			return rest.lowest(), true
		}
		s.at = blockEnd(s.at) // the block stays due
	}
	for _, from := range [...]uint64{max(s.at, floor), floor} {
		for b := range l.delayed.dueBy(nowMs, from) {
			*s = delayedScan{at: b.first, restMs: heldMs}
			return b.lowest(), true
		}
	}
	return 0, false
}

// delayedFloor is the first block that can be read now.
func (d *Dispatcher) delayedFloor(l *lane) uint64 {
	if !d.passesOver(l, SourceDelayed) {
		return 0
	}
	return blockStart(d.engine().LocalFloor(l.stream) + deferredBlockSize - 1)
}

func (d *Dispatcher) passDelayed(l *lane, offset uint64, messages iter.Seq[QueueMessage], nowMs uint64) (next uint64) {
	s, rest := d.delayedScanOf(l), l.delayed.block(offset)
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
	s, b := d.delayedScanOf(l), l.delayed.block(next-1)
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
	if _, ok := d.state.backlog(l, key); !ok || !d.isFree(l, key) {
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

// isFree reports that a key's messages in a partition wait for no job there.
func (d *Dispatcher) isFree(l *lane, key uint64) bool {
	return !d.orders(key) || !d.keys.hasJob(laneKey{l.stream, key})
}

// nextBlocked returns a deferred message whose key may be free, or SourceSpent.
func (d *Dispatcher) nextBlocked(l *lane) (offset uint64, from Source, ok bool) {
	scans := d.scans[l.stream]
	if scans == nil || d.passesOver(l, SourceBlocked) {
		return 0, from, false
	}
	for s := &scans.blocked; s.running || d.beginBlockedScan(l, scans); {
		r, exists := d.state.backlog(l, s.key)
		switch offset := l.blocked.next(s.at); {
		case offset < d.blockedScanEnd(l):
			return offset, SourceBlocked, true
		case exists && s.until == 0 && d.isFree(l, s.key):
			return r.First, SourceSpent, true
		case s.again < s.from && !s.second:
			*s = blockedScan{
				running: true, second: true, number: s.number + 1, key: s.key, from: s.again, at: s.again, until: s.at,
			}
		default:
			s.running = false
			d.awaitScan(l, s.key)
		}
	}
	return 0, from, false
}

func (d *Dispatcher) blockedScanEnd(l *lane) uint64 {
	s := &d.scans[l.stream].blocked
	if r, ok := d.state.backlog(l, s.key); ok && s.wanted > 0 {
		return max(s.until, r.Next)
	}
	return s.until
}

func (d *Dispatcher) beginBlockedScan(l *lane, s *laneScans) bool {
	for len(s.waiting) > 0 {
		key := s.waiting[0]
		s.waiting = s.waiting[1:]
		delete(s.listed, key)
		if r, ok := d.state.backlog(l, key); ok && d.isFree(l, key) {
			from := s.trails[key].end(r)
			s.blocked = blockedScan{
				running: true, number: s.blocked.number + 1, key: key, from: from, at: from, wanted: QueueRunMax,
				again: from,
			}
			return true
		}
	}
	s.waiting, s.listed = nil, nil
	return false
}

// EndBacklog follows a Next that has returned SourceSpent.
func (d *Dispatcher) EndBacklog(ref QueueRef) {
	d.work(1)
	d.changeBacklog(ref.Stream, d.scans[ref.Stream].blocked.key, Range{})
}

// reaches reports that the scan has missed no message of a key between the end of its trail and here.
func (s *blockedScan) reaches(t *trail, backlog Range) bool {
	return t.end(backlog) >= s.from && (t == nil || t.leftBy != s.number)
}

// staysBlocked reports whether the running scan gives a message no job.
func (d *Dispatcher) staysBlocked(l *lane, offset, key uint64) bool {
	r, ok := d.state.backlog(l, key)
	if !ok || !r.has(offset) { // a repair has lost its backlog, so no other scan comes for it
		return false
	}
	return !d.isFree(l, key) || !d.scans[l.stream].blocked.reaches(d.trailOf(l, key), r)
}

func (d *Dispatcher) passBlocked(l *lane, offset uint64, messages iter.Seq[QueueMessage]) (next uint64) {
	s, rest := &d.scans[l.stream].blocked, l.blocked.block(offset)
	next = offset
	for m := range messages {
		if rest.has(next) {
			key := jobKey(m.Record)
			if !d.staysBlocked(l, next, key) {
				if next == offset && !d.orders(key) { // it waits only for its time
					d.deferDelayed(l, QueueRef{l.stream, offset}, 1, m.DueMs)
					next++
				}
				break
			}
			d.leaveBlocked(l, next, key, m.DueMs)
		}
		next++
		if rest.mask>>(next-rest.first) == 0 {
			break
		}
	}
	s.at = next
	return next
}

// leaveBlocked puts a message that staysBlocked on its key's trail, if it is the next there.
func (d *Dispatcher) leaveBlocked(l *lane, offset, key, dueMs uint64) {
	s, t := &d.scans[l.stream].blocked, d.trailOf(l, key)
	r, _ := d.state.backlog(l, key)
	end := t.end(r)
	switch {
	case offset < end:
	case !s.reaches(t, r):
		if t.empty() && end < s.again && s.from-end <= offset-s.from {
			s.again = end
		}
	case d.extendTrail(l, key, offset, dueMs):
		s.found(key, offset)
	default:
		t.leftBy = s.number
		s.found(key, offset)
		if key == s.key {
			s.wanted = 0
		}
	}
}

func (s *blockedScan) found(key, offset uint64) {
	if key == s.key && s.until == 0 {
		s.until = offset + max(offset-s.from, QueueRunMax)
	}
}

// recalled moves a scan past a message that has just got its job.
func (d *Dispatcher) recalled(l *lane, from Source, offset, key uint64) {
	if from == SourceDelayed {
		d.advanceDelayed(l, offset+1)
		return
	}
	s := &d.scans[l.stream].blocked
	s.at = offset + 1
	s.found(key, offset)
	if key == s.key {
		s.wanted--
	}
}

// AppendAhead appends up to n ranges of offsets, in order, at which the group is likely to look from a message on that
// Next has returned. The first begins with that message, and none goes beyond end.
func (d *Dispatcher) AppendAhead(ahead []Range, ref QueueRef, from Source, n int, end, nowMs uint64) []Range {
	l := d.state.findLane(ref.Stream)
	switch from {
	case SourceBlocked:
		end = min(end, d.blockedScanEnd(l), l.next)
	case SourceDelayed:
		end = min(end, l.next)
		ahead = append(ahead, Range{ref.Offset, min(blockEnd(ref.Offset), end)})
		for b := range l.delayed.dueBy(nowMs+queueScanAheadMs, blockEnd(ref.Offset)) {
			n--
			if n == 0 || b.first >= end {
				break
			}
			ahead = append(ahead, Range{b.first, min(blockEnd(b.first), end)})
		}
		return ahead
	}
	return append(ahead, Range{ref.Offset, end})
}
