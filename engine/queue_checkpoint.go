package engine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

const queuesTag = 10

func captureQueues(c *Capture) encoder { return c.appendQueues }

// appendQueues encodes the queue groups, which were collected with their hosts and so are as of the same frame.
// Numbers are varints.
//
//	extension 10  groups | × group, by topic and name
//	group         topic | size u8, name | id | settings as in the command | delivered | retried | acked | dead |
//	              expired | move: topic, partition, offset | lanes | dead lanes | × lane
//	lane          topic | partition | next | end | written | letters | jobs | × job
//	job           offset, less the one's before | state | history | at_ms | key | and if exhausted: size, reason
func (c *Capture) appendQueues(dst []byte) []byte {
	all := c.sortedQueues()
	if len(all) == 0 {
		return dst
	}
	dst = appendUvarints(dst, uint64(len(all)))
	for i := range all {
		dst = all[i].appendTo(dst, c.encoding)
	}
	return dst
}

func (c *Capture) sortedQueues() (all []QueueState) {
	for p := range c.eachPartition {
		all = append(all, p.queues...)
	}
	slices.SortFunc(all, func(a, b QueueState) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Name, b.Name))
	})
	return all
}

func appendUvarints(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// appendPrefixed writes each text after its size, as codec.Reader.Prefixed reads it.
func appendPrefixed[T ~string | []byte](dst []byte, all ...T) []byte {
	for _, s := range all {
		dst = append(binary.AppendUvarint(dst, uint64(len(s))), s...)
	}
	return dst
}

func (s *QueueState) appendTo(b []byte, work *encoding) []byte {
	b = appendUvarints(appendShortName(appendUvarints(b, uint64(s.Topic)), s.Name), s.ID)
	t, at := s.Totals, s.move
	b = appendUvarints(s.Settings.appendTo(b, s.flagged), t.Delivered, t.Retried, t.Acked, t.Dead, t.Expired,
		uint64(at.Stream.Topic), uint64(at.Stream.Partition), at.Offset, uint64(len(s.lanes)), uint64(len(s.dead)))
	for l := range s.allLanes {
		jobs := 0
		for range l.jobs.all {
			jobs++
		}
		b = appendUvarints(b,
			uint64(l.stream.Topic), uint64(l.stream.Partition), l.next, l.end, l.written, l.letters, uint64(jobs))
		b = work.appended(b)
		before := uint64(0)
		for j := range l.jobs.all {
			b, before = j.appendTo(b, before), j.offset
			b = work.appended(b)
		}
	}
	return b
}

func (j *job) appendTo(b []byte, offsetBefore uint64) []byte {
	b = appendUvarints(b, j.offset-offsetBefore, uint64(j.state), j.history(), j.atMs, j.key)
	if j.state == jobExhausted {
		b = appendPrefixed(b, j.reason)
	}
	return b
}

func restoreQueues(e *Engine, d *codec.Reader) error {
	for range d.Uvarint() {
		s := QueueState{Topic: uint32(d.Uvarint()), Name: string(readShortName(d)), ID: d.Uvarint()}
		s.Settings, s.flagged = readQueueSettings(d)
		s.Totals = QueueTotals{d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint(), 0}
		s.move = readQueueRef(d)
		lanes, dead := d.Uvarint(), d.Uvarint()
		for i := uint64(0); i < lanes+dead; i++ {
			if err := s.restoreLane(d, i >= lanes); err != nil {
				return fmt.Errorf("queue group %q: %w", s.Name, err)
			}
		}
		switch host := e.catalogue.partition(record.Stream{Topic: s.Topic}); {
		case d.Failed():
			return errShort
		case e.catalogue.deleted(s.Topic):
		case host == nil || host.rocket != nil || host.queues[s.Name] != nil || s.ID == 0 || host.ChangedAt() == 0:
			return fmt.Errorf("queue group %q of topic %d is impossible", s.Name, s.Topic)
		default:
			host.openQueue(s.Name).create(s)
		}
	}
	return nil
}

func (s *QueueState) restoreLane(d *codec.Reader, dead bool) error {
	at := readQueueRef(d)
	l := lane{stream: at.Stream, next: at.Offset, end: d.Uvarint(), written: d.Uvarint(), letters: d.Uvarint()}
	offset := uint64(0)
	for i := range d.Uvarint() {
		gap := d.Uvarint()
		j := job{offset: offset + gap, state: jobState(d.Uint8())}
		j.setHistory(d.Uvarint())
		j.atMs, j.key = d.Uvarint(), d.Uvarint()
		j.dueMs = j.atMs
		if j.state < jobWaiting || j.state > jobExhausted || j.offset < offset || (gap == 0 && i > 0) ||
			j.offset >= max(l.next, l.written) {
			return fmt.Errorf("job %d of stream %v is impossible", i, l.stream)
		}
		offset = j.offset
		if j.state == jobExhausted {
			j.reason = string(d.Prefixed())
		}
		l.jobs.push(j)
		s.counts[j.state]++
	}
	own := record.Stream{Topic: s.Topic, Partition: uint32(len(s.lanes))}
	switch {
	case d.Failed():
		return errShort
	case !dead && l.stream == own && own.Partition < TopicPartitionsMax && l.end|l.written|l.letters == 0:
		s.lanes = append(s.lanes, l)
	case dead && l.stream.Topic != s.Topic && s.findLane(l.stream) == nil && l.next <= l.end && l.end <= l.written:
		s.dead = append(s.dead, l)
	default:
		return fmt.Errorf("lane of stream %v is impossible", l.stream)
	}
	return nil
}
