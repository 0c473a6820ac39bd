package engine

import (
	"math"
	"slices"

	"ayder/engine/internal/btree"
)

const (
	streamChunkSlots  = 256
	appendChunkLength = 4096
)

// LostAppend stands for the offset of an append that a repair has given up. Readers pass over it.
const LostAppend = math.MaxUint64

// streamTable holds the applied durable streams. A tree of paths keeps them in order and knows which expires next; its
// items have no pointers, so they refer to a slot.
//
// The slots are copy-on-write: a snapshot starts a new epoch, and a chunk or stream from an earlier epoch is cloned
// before it changes.
type streamTable struct {
	paths  btree.Tree // an item's offset is the slot
	chunks []*streamChunk
	free   []uint64 // slots
	count  int
	epoch  uint64

	bytes int64 // of all streams, without the tree
}

type streamChunk struct {
	epoch uint64
	slots [streamChunkSlots]*DurableStream
}

// streamSnapshot is the table at one moment, for any goroutine to read. Its view must be closed.
type streamSnapshot struct {
	paths  *btree.View
	chunks []*streamChunk
	count  int
}

func (t *streamTable) snapshot() *streamSnapshot { return t.snapshotOf(&t.paths) }

func (t *streamTable) snapshotOf(paths *btree.Tree) *streamSnapshot {
	t.epoch++
	return &streamSnapshot{paths: paths.View(), chunks: slices.Clone(t.chunks), count: t.count}
}

func (t *streamSnapshot) at(slot uint64) *DurableStream {
	return t.chunks[slot/streamChunkSlots].slots[slot%streamChunkSlots]
}

// source returns the stream that s was forked from.
func (t *streamSnapshot) source(s *DurableStream) *DurableStream {
	it, _ := t.paths.Get([]byte(s.fork.source))
	return t.at(it.Offset)
}

func (t *streamSnapshot) each(fn func(path []byte, s *DurableStream) bool) {
	t.paths.Ascend(func(path []byte, it *btree.Item) bool { return fn(path, t.at(it.Offset)) })
}

func (t *streamTable) at(slot uint64) *DurableStream {
	return t.chunks[slot/streamChunkSlots].slots[slot%streamChunkSlots]
}

func (t *streamTable) set(slot uint64, s *DurableStream) {
	c := &t.chunks[slot/streamChunkSlots]
	if (*c).epoch != t.epoch {
		*c = &streamChunk{t.epoch, (*c).slots}
	}
	(*c).slots[slot%streamChunkSlots] = s
}

func (t *streamTable) get(path []byte) *DurableStream {
	if it := t.paths.Get(path); it != nil {
		return t.at(it.Offset)
	}
	return nil
}

// edit is get for a stream that is about to change.
func (t *streamTable) edit(path []byte) *DurableStream {
	it := t.paths.Get(path)
	if it == nil {
		return nil
	}
	s := t.at(it.Offset)
	if s.epoch != t.epoch {
		s = s.clone()
		s.epoch = t.epoch
		t.set(it.Offset, s)
	}
	return s
}

// put adds a stream, or notes the new expiry of one that edit returned.
func (t *streamTable) put(path []byte, s *DurableStream) {
	if it := t.paths.Get(path); it != nil {
		t.paths.Put(path, s.item(it.Offset))
		t.recount(s)
	} else {
		t.paths.Put(path, s.item(t.place(s)))
	}
}

func (s *DurableStream) item(slot uint64) btree.Item {
	if s.Deleted {
		return btree.Item{Offset: slot, CAS: 1}
	}
	return btree.Item{Offset: slot, CAS: 1, Expiry: s.ExpiryMs, Dated: !s.Sliding}
}

// place gives a new stream a slot.
func (t *streamTable) place(s *DurableStream) uint64 {
	slot := uint64(t.count)
	if n := len(t.free) - 1; n >= 0 {
		slot, t.free = t.free[n], t.free[:n]
	} else if slot%streamChunkSlots == 0 {
		t.chunks = append(t.chunks, &streamChunk{epoch: t.epoch})
	}
	s.epoch = t.epoch
	t.set(slot, s)
	t.count++
	t.recount(s)
	return slot
}

func (t *streamTable) remove(path []byte) {
	slot := t.paths.Get(path).Offset
	t.paths.Remove(path)
	t.bytes -= int64(t.at(slot).counted)
	t.set(slot, nil)
	t.free = append(t.free, slot)
	t.count--
}

func (t *streamTable) ascend(from []byte, fn func(path []byte, s *DurableStream) bool) {
	t.paths.Ascend(from, func(path []byte, it *btree.Item) bool { return fn(path, t.at(it.Offset)) })
}

// eachReadable shows every stream, with the number of its own appends that can still be read. Of a deleted stream those
// are the ones that a live fork inherits, directly or through other deleted forks. That number never grows, because a
// deleted stream cannot be forked.
func (t *streamTable) eachReadable(fn func(path []byte, s *DurableStream, own uint64) bool) {
	now := streamSnapshot{paths: t.paths.View(), chunks: t.chunks}
	defer now.paths.Close()
	now.eachReadable(fn)
}

func (t *streamSnapshot) eachReadable(fn func(path []byte, s *DurableStream, own uint64) bool) {
	reach := map[uint64]uint64{} // by the id of a deleted stream: how many appends, inherited ones included
	t.each(func(_ []byte, s *DurableStream) bool {
		for n, live := s.Length, !s.Deleted; live && s.fork != nil; {
			n, s = min(n, s.inherited()), t.source(s)
			if !s.Deleted || n <= reach[s.ID] {
				break
			}
			reach[s.ID] = n
		}
		return true
	})
	t.each(func(path []byte, s *DurableStream) bool {
		if s.Deleted {
			return fn(path, s, max(reach[s.ID], s.inherited())-s.inherited())
		}
		return fn(path, s, s.appends.len())
	})
}

// offsets is LiveSnapshot.offsets for the appends that can be read.
func (t *streamSnapshot) offsets(add func(offset uint64, expires bool)) {
	t.eachReadable(func(_ []byte, s *DurableStream, own uint64) bool {
		for i := range own {
			if offset := s.appends.at(i); offset != LostAppend {
				add(offset, s.ExpiryMs != 0 && !s.Deleted)
			}
		}
		return true
	})
}

// clone shares the index, of which only the newer copy may grow.
func (s *DurableStream) clone() *DurableStream {
	c := *s
	if s.writers != nil {
		c.writers = &streamWriters{s.writers.seq, slices.Clone(s.writers.producers), s.writers.idBytes}
	}
	return &c
}

// appendIndex lists the offsets in StreamLog of a stream's appends. It only grows, so a copy stays valid. It is in
// chunks because copying the index of a long stream would hold up the loop.
type appendIndex struct {
	full [][]uint64
	last []uint64
}

func (x *appendIndex) len() uint64 { return uint64(len(x.full)*appendChunkLength + len(x.last)) }

func (x *appendIndex) at(i uint64) uint64 { return *x.entry(i) }

func (x *appendIndex) entry(i uint64) *uint64 {
	if n := i / appendChunkLength; n < uint64(len(x.full)) {
		return &x.full[n][i%appendChunkLength]
	}
	return &x.last[i%appendChunkLength]
}

func (x *appendIndex) add(offset uint64) {
	if len(x.last) == appendChunkLength {
		x.full, x.last = append(x.full, x.last), nil
	}
	if n := len(x.last); n == cap(x.last) { // in smaller steps than append takes: most streams are short
		x.last = append(make([]uint64, 0, min(n+max(4, n/2), appendChunkLength)), x.last...)
	}
	x.last = append(x.last, offset)
}
