package query

import (
	"bytes"
	"cmp"
)

// joinEntry is a message that waits for a partner.
type joinEntry struct {
	timeMs    int64
	offset    uint64
	topic     uint32 // see Message
	partition uint32
	group     int32     // none: it has left
	parent    int32     // in its group's tree; or the next of the free ones
	child     [2]int32  // what is before it in its part of the tree, and behind it
	data      arenaSpan // its key, then what a row shows of it
	keyBytes  uint32
	ordinal   int32 // among the messages of its side; not put away
	side      uint8
	matched   bool // is in a row already
	settled   bool // its deadline has passed, or it had a partner when it came: see join_deadline.go
	reported  bool // it is in a row without a partner
}

// joinGroup is the messages of one key.
type joinGroup struct {
	root [2]int32
}

// joinBuffer holds the messages that wait for a partner.
//
//	key --hash--> group: left  messages, a tree by time
//	                     right messages, a tree by time    (join_tree.go)
//	due: all of them, in the order in which they are finalized (join_due.go)
//
// Everything is stored in pages and linked by index ("slot"), with a free list. So the collector has no pointers to
// follow, and nothing is allocated per message once the pages have grown to the window's size. A group does not store
// its key; every message holds it, ahead of its rendered fields.
//
// Rejected: a map from key to slices (an allocation per key, and its memory never shrinks), one list by time that is
// searched for equal keys (a window of 100,000 messages is scanned for each).
type joinBuffer struct {
	arena       arena
	entries     paged[joinEntry]
	freeEntries int32
	groups      keyTable[joinGroup]
	treeSeed    uint32
	due         dueQueue
	waiting     int32    // messages
	unmatched   [2]int32 // of those, by side
	savedBytes  int      // of those in a saved state, at most
	longestMs   int64    // the most that a message has been due after its time, since the queue was empty
}

func newJoinBuffer() joinBuffer {
	groups := newKeyTable[joinGroup]()
	return joinBuffer{freeEntries: none, groups: groups, treeSeed: groups.hash(nil)}
}

func (b *joinBuffer) footprint() footprint {
	return b.arena.footprint().plus(b.groups.footprint()).
		plus(b.entries.footprint(b.waiting)).plus(b.due.footprint(b.waiting))
}

// occupied is the memory that the buffer has, in bytes.
func (b *joinBuffer) occupied() int { return b.footprint().held }

// add keeps a message, whose key and rendered fields are copied.
func (b *joinBuffer) add(e joinEntry, key, shown []byte, dueMs int64) int32 {
	b.compact()
	e.group = b.groupOf(key)
	e.data, e.keyBytes = b.arena.keep(key, shown), uint32(len(key))
	slot := b.newEntry(e)
	b.link(slot)
	b.count(&e, 1)
	b.push(joinDue{dueMs, slot})
	return slot
}

// count adds a message to the totals, or with -1 takes it out.
func (b *joinBuffer) count(e *joinEntry, n int32) {
	b.waiting += n
	b.savedBytes += int(n) * e.savedBytes()
	if !e.matched {
		b.unmatched[e.side] += n
	}
}

// match notes that a message that waits is in a row.
func (b *joinBuffer) match(e *joinEntry) {
	if !e.matched {
		e.matched = true
		b.unmatched[e.side]--
	}
}

// leave takes a message out of its tree, and gives up its bytes. It stays in the queue until its turn comes.
func (b *joinBuffer) leave(slot int32) {
	e := b.entries.at(slot)
	b.unlink(slot)
	b.count(e, -1)
	b.arena.release(e.data)
	e.group = none
}

// compact gives back what messages that have left still hold, where that is more than those that wait take. So it costs
// no more than they did.
func (b *joinBuffer) compact() {
	if b.due.len-b.waiting > b.waiting+joinDueKept {
		b.requeue(func(d joinDue) (joinDue, bool) {
			if b.hasLeft(d) {
				b.free(d.slot)
			}
			return d, !b.hasLeft(d)
		})
	}
	if b.arena.isFragmented() {
		for i := range b.due.len {
			if d := *b.due.at(i); !b.hasLeft(d) {
				b.arena.move(&b.entries.at(d.slot).data)
			}
		}
	}
}

func (b *joinBuffer) hasLeft(d joinDue) bool { return b.entries.at(d.slot).group == none }

// shrink replaces the buffer by a copy if the messages that have left took most of its memory.
func (b *joinBuffer) shrink() {
	if !b.footprint().isSparse() {
		return
	}
	dense := newJoinBuffer()
	for i := range b.due.len {
		if d := *b.due.at(i); !b.hasLeft(d) {
			dense.add(*b.entries.at(d.slot), b.key(d.slot), b.shown(d.slot), d.dueMs)
		}
	}
	*b = dense
}

// free gives up a message that has left, and is in the queue no more.
func (b *joinBuffer) free(slot int32) {
	b.entries.at(slot).parent, b.freeEntries = b.freeEntries, slot
}

func (b *joinBuffer) key(slot int32) []byte {
	e := b.entries.at(slot)
	return b.arena.get(e.data)[:e.keyBytes]
}

func (b *joinBuffer) shown(slot int32) []byte {
	e := b.entries.at(slot)
	return b.arena.get(e.data)[e.keyBytes:]
}

func (b *joinBuffer) newEntry(e joinEntry) int32 {
	slot := b.freeEntries
	if slot == none {
		return b.entries.push(e)
	}
	b.freeEntries = b.entries.at(slot).parent
	*b.entries.at(slot) = e
	return slot
}

// order is that of messages of one side: by time, topic, partition, offset.
func (e *joinEntry) order(f *joinEntry) int {
	if c := cmp.Compare(e.timeMs, f.timeMs); c != 0 {
		return c
	}
	return e.orderOffset(f)
}

func (e *joinEntry) orderOffset(f *joinEntry) int {
	if c := cmp.Compare(KeyOfPartition(e.topic, e.partition), KeyOfPartition(f.topic, f.partition)); c != 0 {
		return c
	}
	return cmp.Compare(e.offset, f.offset)
}

func (b *joinBuffer) hash(key []byte) uint32 { return b.groups.hash(key) }

// find returns the group of a key, none where nobody of that key waits.
func (b *joinBuffer) find(hash uint32, key []byte) int32 {
	return b.groups.find(hash, func(g *joinGroup) bool {
		return bytes.Equal(b.key(max(g.root[leftSide], g.root[rightSide])), key) // one of them may be none
	})
}

// groupOf is find, and makes the group if need be; it must be given a message at once.
func (b *joinBuffer) groupOf(key []byte) int32 {
	hash := b.hash(key)
	if g := b.find(hash, key); g != none {
		return g
	}
	return b.groups.add(hash, joinGroup{root: [2]int32{none, none}})
}
