package api

import (
	"bytes"

	"ayder/api/page"
	"ayder/broker"
	"ayder/internal/record"
)

// A worker's step of a keyScan ends at one of these, which bound its memory and the time that the loop needs for it.
const (
	scanStepMessages = 8 << 10
	scanStepKeyBytes = 256 << 10
)

// keyIndex finds the watches of one topic, on one loop, by a message's key. It exists only while there are any.
type keyIndex struct {
	loop    *loop
	topic   uint32
	watches map[*keyWatch]struct{}
	byKey   map[wantedKey]*keyEntry
	lengths map[int]int         // how many prefixes in byKey have each length
	scans   map[uint32]*keyScan // by partition

	matched []*keyEntry // by the current step of a scan, in the order of their first messages
}

// keyEntry has the watches that want a key. They are told once for each step of a scan, however often the key occurs.
type keyEntry struct {
	watches map[*keyWatch]struct{}
	found   span // in the current step
}

func (l *loop) keyIndexOf(topic uint32) *keyIndex {
	all := &l.keyWatches
	if all.byTopic[topic] == nil {
		all.byTopic[topic] = &keyIndex{
			loop: l, topic: topic, watches: map[*keyWatch]struct{}{}, byKey: map[wantedKey]*keyEntry{},
			lengths: map[int]int{}, scans: map[uint32]*keyScan{},
		}
	}
	return all.byTopic[topic]
}

func (ix *keyIndex) add(key wantedKey, w *keyWatch) {
	if ix.byKey[key] == nil {
		ix.byKey[key] = &keyEntry{watches: map[*keyWatch]struct{}{}}
		if key.isPrefix {
			ix.lengths[len(key.text)]++
		}
	}
	ix.byKey[key].watches[w] = struct{}{}
}

func (ix *keyIndex) remove(key wantedKey, w *keyWatch) {
	e := ix.byKey[key]
	if e == nil { // w has named the key twice
		return
	}
	delete(e.watches, w)
	if len(e.watches) > 0 {
		return
	}
	delete(ix.byKey, key)
	if !key.isPrefix {
		return
	}
	n := len(key.text)
	ix.lengths[n]--
	if ix.lengths[n] == 0 {
		delete(ix.lengths, n)
	}
}

// match notes a message for those who want its key. offerMatched ends the step.
func (ix *keyIndex) match(offset uint64, key []byte) {
	ix.note(ix.byKey[wantedKey{string(key), false}], offset)
	for n := range ix.lengths {
		if n <= len(key) {
			ix.note(ix.byKey[wantedKey{string(key[:n]), true}], offset)
		}
	}
}

func (ix *keyIndex) note(e *keyEntry, offset uint64) {
	if e == nil {
		return
	}
	if e.found.isEmpty() {
		e.found.first, ix.matched = offset, append(ix.matched, e)
	}
	e.found.end = offset + 1
}

func (ix *keyIndex) offerMatched(partition uint32) {
	for _, e := range ix.matched {
		for w := range e.watches {
			w.offer(partition, e.found)
		}
		e.found = span{}
	}
	clear(ix.matched)
	ix.matched = ix.matched[:0]
}

// keyScan reads each new message of a partition once, for all the watches of its index.
type keyScan struct {
	index        *keyIndex
	stream       record.Stream
	subscription broker.Subscription
	watches      int
	next         uint64 // offset
	busy         bool   // a worker makes the next step
}

func (ix *keyIndex) useScan(partition uint32) *keyScan {
	s := ix.scans[partition]
	if s == nil {
		s = &keyScan{index: ix, stream: record.Stream{Topic: ix.topic, Partition: partition}}
		ix.scans[partition] = s
		ix.loop.broker.Subscribe(&s.subscription, s.stream, s.step)
		s.next = s.end()
	}
	s.watches++
	return s
}

func (ix *keyIndex) releaseScan(partition uint32) {
	s := ix.scans[partition]
	s.watches--
	if s.watches == 0 {
		ix.loop.broker.Unsubscribe(&s.subscription)
		delete(ix.scans, partition)
	}
}

// end is that of the partition, or 0 if it was deleted.
func (s *keyScan) end() uint64 {
	if p := s.index.loop.engine.Partition(s.stream); p != nil {
		return p.Next()
	}
	return 0
}

// step reads the new messages: on the loop if they are few and in memory, and otherwise on a worker.
func (s *keyScan) step() {
	ix, end := s.index, s.end()
	if s.busy || s.next >= end {
		return
	}
	if end-s.next <= page.FilterInlineMax {
		// A worker meets any error again.
		s.next, _, _ = page.Visit(ix.loop.broker.Reader(), s.stream, s.next, end, false, new(record.Record),
			func(offset uint64, m *record.Record) bool {
				ix.match(offset, m.Key)
				return true
			})
		ix.offerMatched(s.stream.Partition)
	}
	if s.next < end {
		s.stepOffLoop(end)
	}
}

// stepOffLoop has a worker collect keys, since only the loop may look them up.
func (s *keyScan) stepOffLoop(end uint64) {
	var keys [][]byte
	var offsets []uint64
	var missing bool
	ix, next := s.index, s.next
	s.busy = true
	cost := ix.loop.server.broker.ReadCost(s.stream, next, end, scanStepMessages)
	ix.loop.broker.OffloadAnyway(cost, func(r broker.Reader) (err error) {
		size := 0
		next, missing, err = page.Visit(r, s.stream, next, end, true, new(record.Record),
			func(offset uint64, m *record.Record) bool {
				keys, offsets = append(keys, bytes.Clone(m.Key)), append(offsets, offset)
				size += len(m.Key)
				return len(keys) < scanStepMessages && size < scanStepKeyBytes
			})
		return err
	}, func(err error) {
		s.busy = false
		if s.watches == 0 {
			return
		}
		for i, key := range keys {
			ix.match(offsets[i], key)
		}
		ix.offerMatched(s.stream.Partition)
		s.next = next
		if missing || err != nil {
			s.giveUp(end)
		}
		s.step()
	})
}

// giveUp passes messages that are deleted or damaged. Anybody may have wanted them, so every reader tries for itself,
// and tells its client what is wrong.
func (s *keyScan) giveUp(end uint64) {
	for w := range s.index.watches {
		w.offer(s.stream.Partition, span{s.next, end})
	}
	s.next = end
}
