package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var controlKind = stateKind{
	name:        "cancelled and singly redriven jobs",
	sections:    noSections,
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{controlTag, func(c *Capture) encoder { return c.appendControl }, restoreControl},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const controlTag = 13

// Why a single message cannot be cancelled or redriven.
var (
	ErrNoJob       = errors.New("no such job")
	ErrPassedLimit = fmt.Errorf("a queue group can have %d messages that were cancelled or redriven singly before a "+
		"take has reached them: let the workers catch up, purge the group, or redrive all dead letters", queuePassedMax)
)

// Cancel ends a job, or has the group forget or pass over a message that has none. If that lies in a dead-letter topic,
// the caller has checked that it is the group's letter. A job that is becoming a dead letter cannot be stopped.
func (d *Dispatcher) Cancel(ref QueueRef) error {
	j := d.state.job(ref)
	if j.state != jobWaiting && j.state != jobLeased {
		if err := d.mayPass(ref); err != nil {
			return err
		}
	}
	d.finish(changeCancel, ref, j)
	if d.orders(j.key) {
		d.overtake(j.key) // the next job of its partition may be due
	}
	return nil
}

// RedriveOne gives the group one of its dead letters back. Of m, that letter, only the key counts.
func (d *Dispatcher) RedriveOne(ref QueueRef, m *record.Record, nowMs uint64) error {
	if l := d.state.findLane(ref.Stream); l == nil || !l.isDead(ref.Offset) {
		return ErrNoJob
	}
	if err := d.mayPass(ref); err != nil {
		return err
	}
	key := jobKey(m)
	d.change(queueChange{kind: changePick, ref: ref, to: nowMs - d.leadMs, key: key})
	d.joinKey(ref, key)
	d.enqueue(ref, d.state.job(ref), nowMs)
	return nil
}

func (d *Dispatcher) mayPass(ref QueueRef) error {
	p := d.engine().Partition(ref.Stream)
	if p == nil || ref.Offset < p.Floor() || ref.Offset >= p.Next() {
		return ErrNoJob
	}
	l := d.state.lane(ref.Stream)
	if l == nil || !l.awaitsJob(ref.Offset) {
		return ErrNoJob
	}
	if ref.Offset > l.next && d.state.passedCount() >= queuePassedMax {
		return ErrPassedLimit
	}
	return nil
}

// Purge cancels all messages of t, the group's topic, and the redriven letters, and returns how many. However many they
// are, it makes at most one change more than there are partitions and DeadTopics.
func (d *Dispatcher) Purge(t *Topic) (messages uint64) {
	s := &d.state
	s.lane(t.partitions[len(t.partitions)-1].stream)
	messages = uint64(s.counts[jobWaiting] + s.counts[jobLeased])
	for _, l := range slices.Concat(s.lanes, s.dead) { // a copy, because a finished lane is removed
		messages += l.delayed.messages + l.blocked.messages
		end := l.end
		if l.stream.Topic == s.Topic {
			end = t.partitions[l.stream.Partition].Next()
		}
		floor := min(max(d.engine().floorOf(l.stream), l.next), end)
		if l.next < end {
			messages += l.own(floor, end)
			d.change(queueChange{kind: changeSkip, ref: QueueRef{l.stream, l.next}, n: l.own(l.next, floor), to: end})
		}
	}
	if messages > 0 {
		d.change(queueChange{kind: changePurge, ref: QueueRef{Stream: d.queue.host.stream}, n: messages})
		d.keys, d.scans = keyLines{}, nil
		d.jobsOverLimit, d.trailUse = 0, trailUse{}
		d.walk(jobExhausted, func(ref QueueRef, j job) { d.joinKey(ref, j.key) })
	}
	return messages
}

// control applies the changes that this file decides on. The error is ErrDiverged.
func (s *QueueState) control(l *lane, c *queueChange) error {
	switch offset, old := c.ref.Offset, s.job(c.ref); {
	case c.kind == changePurge:
		for l := range s.allLanes {
			var kept jobTable
			for j := range l.jobs.from(jobExhausted, 0) {
				kept.push(j)
			}
			l.jobs = kept
			l.delayed, l.blocked = deferredSet{}, deferredSet{}
		}
		s.blocks, s.backlogs = 0, keyBacklogs{}
		s.counts[jobWaiting], s.counts[jobLeased] = 0, 0
		s.Totals.Cancelled += c.n
	case c.kind == changeCancel && old.state != 0:
		s.Totals.Cancelled++
		return s.changeJob(l, c)
	case c.kind == changeCancel && l.deferredAt(offset) != nil:
		s.Totals.Cancelled += s.undefer(l, l.deferredAt(offset), offset, offset+1)
	case c.kind == changeCancel && l.unreached(offset):
		s.Totals.Cancelled++
		l.pass(offset)
	case c.kind == changePick && old.state == 0 && l.unreached(offset) && l.isDead(offset):
		l.pass(offset)
		l.jobs.insert(job{offset: offset, state: jobWaiting, atMs: c.to, dueMs: c.to, key: c.key})
		s.counts[jobWaiting]++
	default:
		return ErrDiverged
	}
	return nil
}

func (l *lane) ofLetters() bool { return l.written > 0 }

func (l *lane) isDead(offset uint64) bool { return l.end <= offset && offset < l.written }

// unreached reports whether the cursor may still stop at an offset.
func (l *lane) unreached(offset uint64) bool {
	return offset >= l.next && offset < math.MaxUint64 && !l.passes(offset) && (!l.ofLetters() || offset < l.written)
}

// awaitsJob reports whether a message is unfinished, but has no job.
func (l *lane) awaitsJob(offset uint64) bool {
	return l.unreached(offset) || l.deferredAt(offset) != nil
}

func (l *lane) passes(offset uint64) bool { return len(l.passedIn(offset, offset+1)) > 0 }

func (l *lane) passedIn(from, to uint64) []uint64 {
	i, _ := slices.BinarySearch(l.passed, from)
	n, _ := slices.BinarySearch(l.passed[i:], to)
	return l.passed[i : i+n]
}

func (s *QueueState) passedCount() (n int) {
	for l := range s.allLanes {
		n += len(l.passed)
	}
	return n
}

func (l *lane) pass(offset uint64) {
	i := len(l.passedIn(0, offset))
	l.passed = slices.Concat(l.passed[:i], []uint64{offset}, l.passed[i:])
	if l.isDead(offset) {
		l.letters -= min(l.letters, 1)
	}
}

// catchUp keeps the cursor from resting on a passed message, so that takes need not know about them.
func (l *lane) catchUp() {
	for ; len(l.passed) > 0; l.passed = l.passed[1:] {
		for _, s := range l.foreign { // no take comes to skip these while the letters behind them are dead
			if s.First <= l.next && l.next < s.Next && l.own(s.First, s.Next) == 0 {
				l.next = s.Next
			}
		}
		if l.passed[0] > l.next {
			break
		}
		l.next = max(l.next, l.passed[0]+1)
	}
	if len(l.passed) == 0 {
		l.passed = nil
	}
	if l.ofLetters() {
		l.end = max(l.end, l.next)
	}
}

// seen is an offset above all that the lane knows of.
func (l *lane) seen() uint64 {
	if n := len(l.passed); n > 0 {
		return max(l.passed[n-1]+1, l.written)
	}
	return max(l.next, l.written)
}

// appendControl encodes more of those groups in extension 10 that need it. Numbers are varints.
//
//	extension 13  to the end: topic | size u8, group | cancelled | passed | × ( topic | partition | offset )
func (c *Capture) appendControl(dst []byte) []byte {
	for _, q := range c.sortedQueues() {
		if n := q.passedCount(); n > 0 || q.Totals.Cancelled > 0 {
			dst = appendShortName(appendUvarints(dst, uint64(q.Topic)), q.Name)
			dst = appendUvarints(dst, q.Totals.Cancelled, uint64(n))
		}
		for l := range q.allLanes {
			for _, offset := range l.passed {
				dst = appendUvarints(dst, uint64(l.stream.Topic), uint64(l.stream.Partition), offset)
				dst = c.encoding.appended(dst)
			}
		}
	}
	return dst
}

func restoreControl(e *Engine, d *codec.Reader) error {
	for d.Len() > 0 && !d.Failed() {
		t := e.TopicByID(uint32(d.Uvarint()))
		name := readShortName(d)
		cancelled := d.Uvarint()
		var passed []QueueRef
		for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
			passed = append(passed, readQueueRef(d))
		}
		if t == nil || t.partitions[0].Queue(name) == nil {
			continue
		}
		s := &t.partitions[0].Queue(name).state
		s.Totals.Cancelled = cancelled
		for _, ref := range passed {
			l := s.findLane(ref.Stream)
			if l == nil || !l.unreached(ref.Offset) || len(l.passedIn(0, ref.Offset)) < len(l.passed) {
				return ErrDiverged
			}
			l.passed = append(l.passed, ref.Offset)
		}
	}
	return nil
}
