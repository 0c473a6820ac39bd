package engine

import (
	"errors"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// errTooFarAhead says that a change is left out, because it would take too many jobs to bring the cursor there. The
// cursor stays, so the group hands out everything from there again.
var errTooFarAhead = errors.New("the change is too far ahead of the cursor")

// reserveForQueues makes sure that no offset which a queue group has seen is given again: the group would pass over the
// new message. A checkpoint may hold a group as of a later frame than a partition of another shard, so this is needed
// even if no command of the group was replayed.
func (v *Salvager) reserveForQueues() error {
	for _, shard := range v.shards {
		for q := range shard.queues.All {
			for l := range q.state.allLanes {
				if err := v.reserve(l.stream, l.seen()); err != nil {
					return err
				}
			}
			if b := q.state.move; b != (QueueRef{}) {
				if err := v.reserve(b.Stream, b.Offset); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// searchAllBlocked has the groups look at all their blocked messages once. The missing frames may have had the only
// word of a key's backlog, and a scan gives a job to each message that it finds in none.
func (v *Salvager) searchAllBlocked() {
	if len(v.damage.Holes)+len(v.dropped) == 0 {
		return
	}
	for _, shard := range v.shards {
		for q := range shard.queues.All {
			q.state.own()
			for l := range q.state.allLanes {
				if l.blocked.messages > 0 {
					q.state.setBacklog(l, 0, Range{0, l.next}) // no key hashes to 0, and no job is in front of offset 0
				}
			}
			q.charge()
		}
	}
}

// prepareQueue brings a queue group into a state to which the command applies. If the missing frames leave a message's
// fate in doubt, it is handed out again.
func (v *Salvager) prepareQueue(host *Partition, sec *section) error {
	d := codec.NewReader(sec.Body)
	name := string(readShortName(&d))
	if d.Failed() || host.stream.Partition != 0 || host.rocket != nil {
		return record.ErrMalformed
	}
	if q := host.queues[name]; q != nil && q.state.ID != sec.Base { // its deletion is missing
		q.remove()
	}
	if sec.Base == 0 {
		return v.prepareStarts(host, &d)
	}
	q := host.openQueue(name)
	if q.state.ID == 0 { // its creation is missing
		settings := DefaultQueueSettings(v.TopicByID(host.stream.Topic).Name(), name)
		q.create(QueueState{Name: name, Topic: host.stream.Topic, ID: sec.Base, Settings: settings})
		host.asOf.Store(v.index)
	}
	if sec.Type != record.SectionQueueChanges {
		return nil
	}
	// Each change may need its own preparation, so they are applied here and removed from the section.
	sec.Body = sec.Body[:len(sec.Body)-d.Len()]
	var failed error
	for c := range readQueueChanges(&d) {
		err := v.prepareChange(&q.state, &c)
		if err == nil {
			err = q.state.apply(&c)
		}
		host.asOf.Store(v.index)
		if err != nil && err != errTooFarAhead {
			failed = err
		}
	}
	return failed
}

// prepareStarts makes sure that the offsets at which a new group begins are not given again.
func (v *Salvager) prepareStarts(host *Partition, d *codec.Reader) error {
	readQueueSettings(d)
	for s := host.stream; d.Len() > 0; s.Partition++ {
		if err := v.reserve(s, d.Uvarint()); err != nil {
			return err
		}
	}
	return nil
}

// prepareChange moves the cursor up to the message of a change. Those that it passes wait for their first attempt.
func (v *Salvager) prepareChange(s *QueueState, c *queueChange) error {
	seen, upTo := c.ref.Offset+1, c.ref.Offset // the change proves that the partition reached offset seen
	switch c.kind {
	case changeWait, changeLease:
	case changeExhaust, changeAck, changeMoved, changeExpire:
		upTo++
	case changeSkip:
		seen = c.to
	case changeDeferDelayed, changeDeferBlocked:
		seen = c.ref.Offset + min(c.n, deferredBlockSize)
	case changeCancel:
		return v.reserve(c.ref.Stream, seen)
	case changeMove:
		return v.reserve(c.ref.Stream, c.ref.Offset)
	case changeLetters:
		return v.reserve(c.ref.Stream, c.to)
	default:
		return nil
	}
	l := s.lane(c.ref.Stream)
	if l == nil {
		return ErrDiverged
	}
	if err := v.reserve(l.stream, seen); err != nil {
		return err
	}
	if set := l.deferredAt(c.ref.Offset); set != nil && upTo > c.ref.Offset { // its first attempt is missing
		s.recall(l, set, job{offset: c.ref.Offset, state: jobWaiting})
		s.counts[jobWaiting]++
	}
	if s.job(c.ref).state != 0 { // it may be above the cursor
		return nil
	}
	if l.stream.Topic != s.Topic { // a redrive may be missing
		l.written = max(l.written, seen)
		l.end = max(l.end, min(seen, c.ref.Offset+1))
		if c.kind >= changeDeferDelayed {
			l.end = max(l.end, seen)
		}
	}
	// The change's own message gets a job even below the floor: only a change that applies removes a finished lane.
	l.next = max(l.next, min(c.ref.Offset, v.floorOf(l.stream)))
	if l.next < upTo && upTo-l.next > uint64(max(queueSalvagedMax-s.counts[jobWaiting], 0)) {
		l.catchUp()
		return errTooFarAhead
	}
	for ; l.next < upTo; l.next++ {
		if !l.passes(l.next) {
			l.jobs.insert(job{offset: l.next, state: jobWaiting})
			s.counts[jobWaiting]++
		}
	}
	l.catchUp()
	return nil
}
