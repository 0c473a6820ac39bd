package engine

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var deferredKind = stateKind{
	name:        "deferred messages of queue groups",
	sections:    noSections,
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{deferredTag, func(c *Capture) encoder { return c.appendDeferred }, restoreDeferred},
	liveness:    needsNoRecords,
	repair:      repair{reserve: nothingToReserve, giveUp: (*Salvager).searchAllBlocked},
}

const deferredTag = 14

// appendDeferred encodes the lanes in extension 10 that have deferred messages. Numbers are varints.
//
//	extension 14  to the end: topic | size u8, group | lane's topic | lane's partition | delayed | blocked | backlogs
//	delayed       blocks | × ( first offset ÷ 64, less the one's before | mask u64 | date_ms ); blocked likewise
//	backlogs      keys | × ( key | first | next )
func (c *Capture) appendDeferred(dst []byte) []byte {
	for _, q := range c.sortedQueues() {
		for l := range q.allLanes {
			if !l.defers() {
				continue
			}
			dst = appendShortName(appendUvarints(dst, uint64(q.Topic)), q.Name)
			dst = appendUvarints(dst, uint64(l.stream.Topic), uint64(l.stream.Partition))
			dst = l.blocked.appendTo(l.delayed.appendTo(dst, c.encoding), c.encoding)
			ranges := q.backlogs.ranges[l.stream]
			dst = appendUvarints(dst, uint64(len(ranges)))
			for _, key := range slices.Sorted(maps.Keys(ranges)) {
				dst = c.encoding.appended(appendUvarints(dst, key, ranges[key].First, ranges[key].Next))
			}
		}
	}
	return dst
}

func (s *deferredSet) appendTo(dst []byte, work *encoding) []byte {
	blocks, before := uint64(0), uint64(0)
	for range s.table.all {
		blocks++
	}
	dst = appendUvarints(dst, blocks)
	for b := range s.blocks(0, math.MaxUint64) {
		dst = appendUvarints(dst, (b.first-before)/deferredBlockSize)
		dst = work.appended(appendUvarints(binary.LittleEndian.AppendUint64(dst, b.mask), b.dateMs))
		before = b.first
	}
	return dst
}

func restoreDeferred(e *Engine, d *codec.Reader) error {
	for d.Len() > 0 && !d.Failed() {
		t := e.TopicByID(uint32(d.Uvarint()))
		name := readShortName(d)
		stream := record.Stream{Topic: uint32(d.Uvarint()), Partition: uint32(d.Uvarint())}
		if t == nil || t.partitions[0].Queue(name) == nil { // its topic was deleted
			new(QueueState).restoreDeferred(&lane{next: math.MaxUint64}, d)
			continue
		}
		q := t.partitions[0].Queue(name)
		l := q.state.findLane(stream)
		if l == nil {
			return ErrDiverged
		}
		q.state.restoreDeferred(l, d)
		q.charge()
	}
	return nil
}

func (s *QueueState) restoreDeferred(l *lane, d *codec.Reader) {
	for _, set := range [...]*deferredSet{&l.delayed, &l.blocked} {
		var b deferredBlock
		for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
			b = deferredBlock{first: b.first + d.Uvarint()*deferredBlockSize, mask: d.Uint64(), dateMs: d.Uvarint()}
			b.dueMs = b.dateMs
			d.Require(b.cut(0, l.next) == b)
			s.putBlock(set, b)
		}
	}
	for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
		key, r := d.Uvarint(), Range{d.Uvarint(), d.Uvarint()}
		d.Require(r.First <= r.Next)
		s.setBacklog(l, key, r)
	}
}
