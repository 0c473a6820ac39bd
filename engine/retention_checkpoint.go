package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

const retentionTag = 1

// capturedIndex is a partition's sparse index at one moment.
type capturedIndex struct {
	stream record.Stream
	*sparseIndex
}

// captureRetention encodes the policies, and the indexes that were collected with their partitions.
//
//	extension 1  has u8, 1: policies follow | policies | indexes u32 | × index
//	policies     last u32: the highest topic id | every ttl_ms u64, max_bytes u64 | topics u32 | × topic |
//	             partitions u32 | × partition
//	topic        id u32 | ttl_ms u64 | max_bytes u64; those that have a policy, by rising ids
//	partition    id u32 | partition u32 | ttl_ms u64 | max_bytes u64; likewise
//	index        topic u32 | partition u32 | floor's bytes u64, time_ms u64 | last_ms u64 | marks u32 | × mark
//	mark         varint offset | varint bytes | varint time_ms, as deltas to the previous mark, or to the floor
//
// Policies belong to the catalogue, and only its shard's part has them, because the topics in other parts are as stale
// as those shards were. The part covers every topic up to "last", and none created later.
//
// Checkpoints without the extension predate retention. Their partitions get a sparse index without marks, and all their
// messages count as written when the checkpoint was made.
func captureRetention(c *Capture) encoder { return c.appendRetention }

func (c *Capture) appendRetention(dst []byte) []byte {
	indexes := 0
	for p := range c.eachPartition {
		if p.index != nil {
			indexes += len(p.index.delays) + 1
		}
	}
	switch {
	case c.includesCatalogue() && (c.topics.last > 0 || c.every != (Policy{})):
		dst = c.appendPolicies(append(dst, 1))
	case indexes > 0:
		dst = append(dst, 0)
	default:
		return dst
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(indexes))
	for p := range c.eachPartition {
		if p.index != nil {
			for _, s := range p.index.delays {
				dst = capturedIndex{p.stream, s.asIndex(p.floor)}.appendTo(dst)
			}
			dst = c.encoding.appended(capturedIndex{p.stream, p.index}.appendTo(dst))
		}
	}
	return dst
}

func (c *Capture) appendPolicies(dst []byte) []byte {
	le, e := binary.LittleEndian, c.encoding
	var topics, partitions uint64
	dst, count := e.appendBlank(c.every.appendTo(le.AppendUint32(dst, c.topics.last)), 4)
	for t := range c.topics.all {
		if t.Policy() != (Policy{}) {
			dst = e.appended(t.Policy().appendTo(le.AppendUint32(dst, t.id)))
			topics++
		}
	}
	e.fill(dst, count, topics)
	dst, count = e.appendBlank(dst, 4)
	for t := range c.topics.all {
		for i := range t.Partitions() {
			if own, ok := t.own[i]; ok {
				dst = e.appended(own.appendTo(le.AppendUint32(le.AppendUint32(dst, t.id), i)))
				partitions++
			}
		}
	}
	e.fill(dst, count, partitions)
	return dst
}

func (p Policy) appendTo(dst []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, p.TTLMs), p.MaxBytes)
}

func (l capturedIndex) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, l.stream.Topic)
	dst = le.AppendUint32(dst, l.stream.Partition)
	dst = le.AppendUint64(dst, l.floor.bytes)
	dst = le.AppendUint64(dst, l.floor.timeMs)
	dst = le.AppendUint64(dst, l.lastMs)
	dst = le.AppendUint32(dst, uint32(len(l.marks)))
	before := l.floor
	for _, m := range l.marks {
		dst = binary.AppendUvarint(dst, m.offset-before.offset)
		dst = binary.AppendUvarint(dst, m.bytes-before.bytes)
		dst = binary.AppendUvarint(dst, m.timeMs-before.timeMs)
		before = m
	}
	return dst
}

func restoreRetention(e *Engine, d *codec.Reader) error {
	switch has := d.Bytes(1); {
	case d.Failed():
		return errShort
	case has[0] > 1:
		return fmt.Errorf("%d policies", has[0])
	case has[0] == 1:
		if err := e.restorePolicies(d); err != nil {
			return err
		}
	}
	for range d.Uint32() {
		if err := e.restoreIndex(d); err != nil {
			return err
		}
	}
	return nil
}

// restorePolicies sets all policies of the topics that the catalogue's shard knew.
func (e *Engine) restorePolicies(d *codec.Reader) error {
	last := d.Uint32()
	if every := readPolicy(d); every != (Policy{}) {
		e.catalogue.every.Store(&every)
	}
	policies := map[uint32]Policy{}
	for range d.Uint32() {
		id, p := d.Uint32(), readPolicy(d)
		if d.Failed() {
			return errShort
		}
		policies[id] = p
	}
	for t := range e.catalogue.topics().between(1, last) {
		if p := policies[t.id]; p != t.Policy() || t.own != nil { // usually the topic was restored with it
			t = t.withPolicy(p)
			t.own = nil
			e.catalogue.replace(t)
		}
	}
	for range d.Uint32() {
		id := d.Uint32()
		partition := d.Uint32()
		p := readPolicy(d)
		if d.Failed() {
			return errShort
		}
		if t := e.catalogue.get(id); t != nil && partition < t.Partitions() {
			e.catalogue.replace(t.withOwn(partition, p))
		}
	}
	return nil
}

func readPolicy(d *codec.Reader) Policy { return Policy{d.Uint64(), d.Uint64()} }

func (e *Engine) restoreIndex(d *codec.Reader) error {
	stream := record.Stream{Topic: d.Uint32(), Partition: d.Uint32()}
	l := sparseIndex{floor: mark{bytes: d.Uint64(), timeMs: d.Uint64()}, lastMs: d.Uint64()}
	marks := d.Uint32()
	p := e.catalogue.partition(stream)
	switch {
	case d.Failed() || uint64(marks) > uint64(d.Len())/3:
		return errShort
	case p == nil && !e.catalogue.deleted(stream.Topic):
		return fmt.Errorf("sparse index of stream %v, which does not exist", stream)
	case p == nil:
		p = &Partition{} // it was deleted since
		p.floor.Store(0)
		p.next.Store(1<<64 - 1)
		p.bytes.Store(1<<64 - 1 - l.floor.bytes)
	case p.index == nil:
		return fmt.Errorf("sparse index of stream %v, which is empty", stream)
	}
	l.floor.offset, l.total = p.floor.Load(), l.floor.bytes+p.bytes.Load()
	if err := l.restoreMarks(d, marks, p.next.Load()); err != nil {
		return fmt.Errorf("sparse index of stream %v: %w", stream, err)
	}
	if p.index != nil {
		p.index.restore(l)
		p.countIndex()
	}
	return nil
}

func (l *sparseIndex) restoreMarks(d *codec.Reader, count uint32, next uint64) error {
	if l.total < l.floor.bytes || l.lastMs < l.floor.timeMs {
		return errors.New("its end is below its floor")
	}
	l.marks = slices.Grow(l.marks, int(min(count, indexMarksMax)))
	before := l.floor
	for range count {
		m := mark{before.offset + d.Uvarint(), before.bytes + d.Uvarint(), before.timeMs + d.Uvarint()}
		switch {
		case d.Failed():
			return errShort
		case m.offset <= before.offset || m.offset > next || m.bytes < before.bytes || m.bytes > l.total ||
			m.timeMs < before.timeMs || m.timeMs > l.lastMs:
			return fmt.Errorf("mark %+v after %+v is impossible", m, before)
		}
		l.marks = append(l.marks, m)
		before = m
	}
	return nil
}
