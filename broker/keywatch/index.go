package keywatch

import (
	"bytes"

	"ayder/broker"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	// A step of a scan runs on the loop if it has no more messages than this.
	stepInlineMax = 1000

	// A worker's step ends at one of these, which bound its memory and the time that the loop needs for it.
	StepMessages = 8 << 10
	stepKeyBytes = 256 << 10
)

// index finds the readers of one subject by a message's key. It exists only while there are any.
type index struct {
	set     *Set
	subject subject
	readers map[reader]struct{}
	byKey   map[Key]*entry
	lengths map[int]int // how many prefixes in byKey have each length
	scans   map[record.Stream]*scan

	matched []*entry // by the current step of a scan, in the order of their first messages
}

// subject is a topic, or a pattern of topics.
type subject struct {
	topic uint32
	glob  string
}

// reader is a Watch or a Pattern.
type reader interface {
	// offer tells of offsets that have to be read. Those of one stream come in the order of their beginnings.
	offer(s record.Stream, found span)
}

// entry has the readers that want a key. They are told once for each step of a scan, however often the key occurs.
type entry struct {
	readers map[reader]struct{}
	found   span // in the current step
}

// join adds a reader to the index of a subject.
func (set *Set) join(to subject, r reader, keys []Key) *index {
	ix := set.indexes[to]
	if ix == nil {
		ix = &index{
			set: set, subject: to, readers: map[reader]struct{}{}, byKey: map[Key]*entry{},
			lengths: map[int]int{}, scans: map[record.Stream]*scan{},
		}
		set.indexes[to] = ix
	}
	ix.readers[r] = struct{}{}
	ix.replace(r, nil, keys)
	return ix
}

func (ix *index) leave(r reader, keys []Key) {
	ix.replace(r, keys, nil)
	delete(ix.readers, r)
	if len(ix.readers) == 0 {
		delete(ix.set.indexes, ix.subject)
	}
}

func (ix *index) replace(r reader, old, keys []Key) {
	for _, key := range old {
		ix.remove(key, r)
	}
	for _, key := range keys {
		ix.add(key, r)
	}
}

func (ix *index) add(key Key, r reader) {
	if ix.byKey[key] == nil {
		ix.byKey[key] = &entry{readers: map[reader]struct{}{}}
		if key.IsPrefix {
			ix.lengths[len(key.Text)]++
		}
	}
	ix.byKey[key].readers[r] = struct{}{}
}

func (ix *index) remove(key Key, r reader) {
	e := ix.byKey[key]
	if e == nil { // r has named the key twice
		return
	}
	delete(e.readers, r)
	if len(e.readers) > 0 {
		return
	}
	delete(ix.byKey, key)
	if !key.IsPrefix {
		return
	}
	n := len(key.Text)
	ix.lengths[n]--
	if ix.lengths[n] == 0 {
		delete(ix.lengths, n)
	}
}

// match notes a message for those who want its key. offerMatched ends the step.
func (ix *index) match(offset uint64, key []byte) {
	ix.note(ix.byKey[Key{string(key), false}], offset)
	for n := range ix.lengths {
		if n <= len(key) {
			ix.note(ix.byKey[Key{string(key[:n]), true}], offset)
		}
	}
}

func (ix *index) note(e *entry, offset uint64) {
	if e == nil {
		return
	}
	if e.found.isEmpty() {
		e.found.first, ix.matched = offset, append(ix.matched, e)
	}
	e.found.end = offset + 1
}

func (ix *index) offerMatched(s record.Stream) {
	for _, e := range ix.matched {
		for r := range e.readers {
			r.offer(s, e.found)
		}
		e.found = span{}
	}
	clear(ix.matched)
	ix.matched = ix.matched[:0]
}

// scan reads each new message of a stream once, for all the watches of its index.
type scan struct {
	index        *index
	stream       record.Stream
	subscription broker.Subscription
	watches      int
	next         uint64 // offset
	busy         bool   // a worker makes the next step
}

func (ix *index) useScan(stream record.Stream) *scan {
	s := ix.scans[stream]
	if s == nil {
		s = &scan{index: ix, stream: stream}
		ix.scans[stream] = s
		ix.set.loop.Subscribe(&s.subscription, s.stream, s.step)
		s.next = s.end()
	}
	s.watches++
	return s
}

func (ix *index) releaseScan(stream record.Stream) {
	s := ix.scans[stream]
	s.watches--
	if s.watches == 0 {
		ix.set.loop.Unsubscribe(&s.subscription)
		delete(ix.scans, stream)
	}
}

// end is that of the bucket or the partition, or 0 if it was deleted.
func (s *scan) end() uint64 {
	e := s.index.set.broker.Engine()
	if engine.IsInternal(s.stream) {
		return e.KVEnd(s.stream.Partition)
	}
	if p := e.Partition(s.stream); p != nil {
		return p.Next()
	}
	return 0
}

// step reads the new messages: on the loop if they are few and in memory, and otherwise on a worker.
func (s *scan) step() {
	ix, end := s.index, s.end()
	if s.busy || s.next >= end {
		return
	}
	if end-s.next <= stepInlineMax {
		// A worker meets any error again.
		s.next, _, _ = eval.Visit(ix.set.loop.Reader(), s.stream, s.next, end, false, new(record.Record),
			func(offset uint64, m *record.Record) bool {
				ix.match(offset, m.Key)
				return true
			})
		ix.offerMatched(s.stream)
	}
	if s.next < end {
		s.stepOffLoop(end)
	}
}

// stepOffLoop has a worker collect keys, since only the loop may look them up.
func (s *scan) stepOffLoop(end uint64) {
	var keys [][]byte
	var offsets []uint64
	var missing bool
	ix, next := s.index, s.next
	s.busy = true
	cost := ix.set.broker.ReadCost(s.stream, next, end, StepMessages)
	ix.set.loop.OffloadAnyway(cost, func(r broker.Reader) (err error) {
		size := 0
		next, missing, err = eval.Visit(r, s.stream, next, end, true, new(record.Record),
			func(offset uint64, m *record.Record) bool {
				keys, offsets = append(keys, bytes.Clone(m.Key)), append(offsets, offset)
				size += len(m.Key)
				return len(keys) < StepMessages && size < stepKeyBytes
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
		ix.offerMatched(s.stream)
		s.next = next
		if missing || err != nil {
			s.giveUp(end)
		}
		s.step()
	})
}

// giveUp passes messages that are deleted or damaged. Anybody may have wanted them, so every reader tries for itself,
// and tells its client what is wrong.
func (s *scan) giveUp(end uint64) {
	for r := range s.index.readers {
		r.offer(s.stream, span{s.next, end})
	}
	s.next = end
}
