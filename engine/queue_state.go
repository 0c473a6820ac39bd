package engine

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// QueueRef names a message: one of the group's topic, or a dead letter that was given back.
type QueueRef struct {
	Stream record.Stream
	Offset uint64
}

// Compare orders messages by partition, and within one by offset.
func (r QueueRef) Compare(o QueueRef) int {
	return cmp.Or(cmp.Compare(r.Stream.Topic, o.Stream.Topic), cmp.Compare(r.Stream.Partition, o.Stream.Partition),
		cmp.Compare(r.Offset, o.Offset))
}

// QueueTotals count what has happened to a queue group since it was created.
type QueueTotals struct {
	Delivered uint64 // deliveries
	Retried   uint64 // deliveries after a message's first
	Acked     uint64
	Dead      uint64 // messages copied to the dead-letter topic
	Expired   uint64 // messages that retention or a repair removed before they were done
	Cancelled uint64 // messages that were cancelled or purged
}

// QueueState is all that the log says about a queue group.
//
// In each partition the group has a cursor. Messages from there on cost nothing, however many they are. Below it, a
// message is done unless it has a job or is deferred. So one that is never acknowledged costs one job, whatever happens
// behind it.
type QueueState struct {
	Name     string
	Topic    uint32
	ID       uint64
	Settings QueueSettings
	Totals   QueueTotals

	lanes   []lane                // of the topic, by partition; a partition without a lane is at offset 0
	dead    []lane                // of the topics that hold its dead letters, oldest first
	move    QueueRef              // where the letters of the open move may begin; zero if none is open
	flagged bool                  // the open or last move's letters have record.FlagLetter, on any node
	counts  [jobExhausted + 1]int // of jobs, by state
	shared  bool                  // a clone has the same lanes

	blocks   int // of deferred messages, in all lanes
	backlogs keyBacklogs
}

// lane is a partition that a queue group reads.
//
// Dead letters are given back without a copy: the group reads them where they are, in a lane of their own.
//
//	next ≤ end ≤ written
//	|-------|--------|
//	given back   dead
type lane struct {
	stream record.Stream
	next   uint64 // the cursor
	jobs   jobTable

	delayed, blocked deferredSet // those that wait for their time, and those that wait for their key

	// passed are the offsets above the cursor that it will pass over, in order: messages that were cancelled, and
	// letters that were redriven singly. Only those may have a job up there. Clones share it, so it is never changed.
	passed []uint64

	end, written uint64        // only of dead letters
	letters      uint64        // how many of the messages from end to written are this group's
	foreign      []foreignSpan // in order; clones share it, so it is replaced and never changed
}

func (s *QueueState) clone() QueueState {
	s.shared, s.backlogs.shared = true, true
	return *s
}

// tables are those of the jobs, the delayed messages and the blocked ones.
func (l *lane) tables() [3]*jobTable {
	return [...]*jobTable{&l.jobs, &l.delayed.table, &l.blocked.table}
}

// firstUnfinished is the offset below which the group is done with all messages.
func (l *lane) firstUnfinished() uint64 {
	first := min(l.next, l.nextDeferred(0))
	for j := range l.jobs.all {
		return min(first, j.offset)
	}
	return first
}

// own must precede a change of a lane.
func (s *QueueState) own() {
	if s.shared {
		s.lanes = slices.Clone(s.lanes)
		s.dead = slices.Clone(s.dead)
		s.shared = false
		for l := range s.allLanes {
			for _, t := range l.tables() {
				t.shared = true
			}
		}
	}
}

// lane returns the lane of a stream for a change, nil if there can be none. It is valid until the next call.
func (s *QueueState) lane(stream record.Stream) *lane {
	s.own()
	if stream.Topic == s.Topic && stream.Partition < TopicPartitionsMax {
		for n := uint32(len(s.lanes)); n <= stream.Partition; n++ {
			s.lanes = append(s.lanes, lane{stream: record.Stream{Topic: s.Topic, Partition: n}})
		}
	}
	return s.findLane(stream)
}

// findLane is like lane, but never adds one, and does not own it.
func (s *QueueState) findLane(stream record.Stream) *lane {
	if stream.Topic == s.Topic && int(stream.Partition) < len(s.lanes) {
		return &s.lanes[stream.Partition]
	}
	for i := range s.dead {
		if s.dead[i].stream == stream {
			return &s.dead[i]
		}
	}
	return nil
}

func (s *QueueState) allLanes(yield func(*lane) bool) {
	for _, lanes := range [...][]lane{s.lanes, s.dead} {
		for i := range lanes {
			if !yield(&lanes[i]) {
				return
			}
		}
	}
}

func (s *QueueState) laneCount() int { return len(s.lanes) + len(s.dead) }

// laneAt counts in the order of allLanes.
func (s *QueueState) laneAt(i int) *lane {
	if i < len(s.lanes) {
		return &s.lanes[i]
	}
	return &s.dead[i-len(s.lanes)]
}

// laneIndex is the reverse of laneAt.
func (s *QueueState) laneIndex(stream record.Stream) int {
	if stream.Topic == s.Topic {
		return int(stream.Partition)
	}
	return len(s.lanes) + slices.IndexFunc(s.dead, func(l lane) bool { return l.stream == stream })
}

// job returns a message's job, or the zero job if it has none.
func (s *QueueState) job(ref QueueRef) job {
	if l := s.findLane(ref.Stream); l != nil {
		return l.jobs.get(ref.Offset)
	}
	return job{}
}

// changeKind says what a queueChange does. The values are on disk; the first three are those of jobState.
type changeKind uint8

const (
	changeWait    changeKind = 1  // the message waits until atMs, and n is its job.history
	changeLease   changeKind = 2  // it is leased until atMs, likewise
	changeExhaust changeKind = 3  // it is given up for the reason in text, likewise
	changeAck     changeKind = 4  // it is done
	changeMoved   changeKind = 5  // it is in the dead-letter topic
	changeExpire  changeKind = 6  // it is gone from its partition
	changeSkip    changeKind = 7  // the cursor moves from ref to offset to, past n messages that are gone
	changeMove    changeKind = 8  // a move begins: its letters will be written at ref or later, flagged if n is 1
	changeLetters changeKind = 9  // the move ends: n letters were written, from ref up to offset to
	changeRedrive changeKind = 10 // the dead letters in ref's stream are given back
	changeForeign changeKind = 11 // the messages from ref up to offset to are not the group's letters
	changeCancel  changeKind = 12 // the message is cancelled, whether it has a job or not
	changePick    changeKind = 13 // the dead letter alone is given back, at the date to
	changePurge   changeKind = 14 // all jobs but the exhausted ones end; n messages count as cancelled

	changeDeferDelayed   changeKind = 15 // n messages from ref on are deferred; none is due before the date to
	changeDeferBlocked   changeKind = 16 // likewise, and they wait for their keys
	changeKeyBacklog     changeKind = 17 // the key's blocked messages lie from ref up to offset to; both 0: it has none
	changeBlockDate      changeKind = 18 // no delayed message of ref's block is due before the date to
	changeExpireDeferred changeKind = 19 // those deferred in ref's block, from there up to offset to, are gone
)

// queueChange is one step of a queue group. It holds the outcome of a decision, so applying it needs no clock, no
// settings and no message.
type queueChange struct {
	kind changeKind
	ref  QueueRef
	n    uint64
	to   uint64 // a time or an offset
	key  uint64 // only where the message gets its job
	text string
}

func (c *queueChange) appendTo(b []byte) []byte {
	b = append(b, byte(c.kind))
	s := c.ref.Stream
	for _, n := range [...]uint64{uint64(s.Topic), uint64(s.Partition), c.ref.Offset, c.n, c.to, c.key} {
		b = binary.AppendUvarint(b, n)
	}
	return appendPrefixed(b, c.text)
}

// readQueueChanges yields changes until nothing is left or one does not decode.
func readQueueChanges(d *codec.Reader) iter.Seq[queueChange] {
	return func(yield func(queueChange) bool) {
		for d.Len() > 0 {
			c := queueChange{
				kind: changeKind(d.Uint8()), ref: readQueueRef(d), n: d.Uvarint(), to: d.Uvarint(), key: d.Uvarint(),
				text: string(d.Prefixed()),
			}
			if d.Failed() || !yield(c) {
				return
			}
		}
	}
}

func readQueueRef(d *codec.Reader) QueueRef {
	return QueueRef{record.Stream{Topic: uint32(d.Uvarint()), Partition: uint32(d.Uvarint())}, d.Uvarint()}
}

// apply makes a change. The error is ErrDiverged.
func (s *QueueState) apply(c *queueChange) error {
	l := s.lane(c.ref.Stream)
	dead := c.ref.Stream.Topic != s.Topic
	switch {
	case c.kind == changeMove && dead:
		s.move, s.flagged = c.ref, c.n == 1
	case c.kind == changeLetters && dead:
		return s.addLetters(l, c)
	case l == nil:
		return ErrDiverged
	case c.kind == changeForeign && dead:
		return l.addForeign(foreignSpan{Range{c.ref.Offset, c.to}, c.to - c.ref.Offset})
	case c.kind == changeRedrive && dead:
		l.end, l.letters = l.written, 0
	case c.kind == changeSkip && c.ref.Offset == l.next && c.to > l.next && (!dead || c.to <= l.written):
		l.next = c.to
		s.Totals.Expired += c.n
		if dead {
			l.letters, l.end = l.deadLetters(l.next), max(l.end, l.next)
		}
	case c.kind >= changeWait && c.kind <= changeExpire:
		if err := s.changeJob(l, c); err != nil {
			return err
		}
	case c.kind >= changeDeferDelayed:
		if err := s.changeDeferred(l, c); err != nil {
			return err
		}
	default:
		if err := s.control(l, c); err != nil {
			return err
		}
	}
	if l != nil && len(l.passed) > 0 {
		l.catchUp()
	}
	if dead || c.kind == changePurge {
		finished := func(l lane) bool { return l.next == l.written && l.jobs.empty() && !l.defers() }
		s.dead = slices.DeleteFunc(s.dead, finished)
	}
	return nil
}

func (s *QueueState) addLetters(l *lane, c *queueChange) error {
	s.move = QueueRef{}
	switch {
	case c.n == 0:
		return nil
	case c.to < c.ref.Offset || c.n > c.to-c.ref.Offset:
		return ErrDiverged
	case l == nil:
		s.dead = append(s.dead, lane{stream: c.ref.Stream, next: c.ref.Offset, end: c.ref.Offset})
		l = &s.dead[len(s.dead)-1]
	}
	l.written = max(l.written, c.to)
	l.letters += c.n
	return nil
}

func (s *QueueState) changeJob(l *lane, c *queueChange) error {
	old := l.jobs.get(c.ref.Offset)
	j := job{offset: c.ref.Offset, atMs: c.to, key: old.key, state: jobState(c.kind)}
	j.setHistory(c.n)
	j.dueMs = j.atMs
	if c.kind == changeExhaust {
		j.reason = c.text
	}
	readable := (l.stream.Topic == s.Topic && l.next < math.MaxUint64) || l.next < l.end
	switch set := l.deferredAt(j.offset); {
	case set != nil && c.kind <= changeLease:
		j.key = c.key
		s.recall(l, set, j)
	case old.state == 0 && (c.kind > changeLease || j.offset != l.next || !readable):
		return ErrDiverged
	case old.state == 0:
		j.key = c.key
		l.jobs.insert(j)
		l.next++
	case c.kind <= changeExhaust:
		l.jobs.replace(j)
	default:
		l.jobs.remove(j.offset)
	}
	if old.state != 0 {
		s.counts[old.state]--
	}
	if c.kind <= changeExhaust {
		s.counts[j.state]++
	}
	switch c.kind {
	case changeLease:
		if j.deliveries != old.deliveries { // else the lease is extended
			s.Totals.Delivered++
			s.Totals.Retried += min(c.n-1, 1)
		}
	case changeAck:
		s.Totals.Acked++
	case changeMoved:
		s.Totals.Dead++
	case changeExpire:
		s.Totals.Expired++
	}
	return nil
}

// awaitsFirstAttempt reports that the job waits for its first attempt, so its time is the wall's. All other times are
// the log's.
func (j *job) awaitsFirstAttempt() bool { return j.state == jobWaiting && j.deliveries == 0 }

// deadLetters is how many the lane could give back, from floor on.
func (l *lane) deadLetters(floor uint64) uint64 {
	if floor <= l.end {
		return min(l.letters, l.written-l.end)
	}
	return min(l.letters, l.own(floor, l.written))
}

// floorOf is the first offset of a stream that is kept; above all offsets if its topic was deleted.
func (e *Engine) floorOf(s record.Stream) uint64 {
	if floor, kept := e.FloorOf(s); kept {
		return floor
	}
	return math.MaxUint64
}
