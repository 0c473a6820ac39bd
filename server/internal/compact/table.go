package compact

import (
	"cmp"
	"math/bits"
	"slices"
)

// KeyBytes is the memory that a scan needs for each key that it holds: an entry, two slots, and a quarter more while
// the table grows.
const KeyBytes = (entryBytes + 2*4) * 5 / 4

// keyHash stands for a key of a partition. Its seeds are random, so no producer can make keys collide. By chance, two
// of a billion keys do so in one of 10²⁰ scans.
type keyHash [2]uint64

// entry is the last message of a key that a scan has seen.
type entry struct {
	hash   keyHash
	offset uint64
	size   uint32
	part   uint16 // its index in scanner.parts
	flags  uint16
}

const (
	isTombstone = 1 << iota
	hidesOlder  // the key has an older message
	isDead
)

func (e *entry) has(flag uint16) bool { return e.flags&flag != 0 }

// byKey puts the messages of a key together, the oldest first.
func byKey(a, b entry) int {
	switch {
	case a.hash[0] != b.hash[0]:
		return cmp.Compare(a.hash[0], b.hash[0])
	case a.hash[1] != b.hash[1]:
		return cmp.Compare(a.hash[1], b.hash[1])
	}
	return cmp.Compare(a.offset, b.offset)
}

func byPosition(a, b entry) int {
	if a.part != b.part {
		return cmp.Compare(a.part, b.part)
	}
	return cmp.Compare(a.offset, b.offset)
}

// table has an entry for each key. Unlike those of a map, they can be sorted where they are. It must be emptied after
// that.
type table struct {
	entries []entry
	slots   []uint32 // 0, or an index in entries plus 1; open addressing, at most half full
	limit   int      // of entries
}

// put reports whether e replaces an entry.
func (t *table) put(e entry) bool {
	if len(t.entries) == cap(t.entries) {
		t.grow()
	}
	slot := t.slotOf(e.hash)
	if *slot != 0 {
		e.flags |= hidesOlder
		t.entries[*slot-1] = e
		return true
	}
	t.entries = append(t.entries, e)
	*slot = uint32(len(t.entries))
	return false
}

// slotOf goes by the second half of the hash, because a pass may have only a narrow range of the first.
func (t *table) slotOf(hash keyHash) *uint32 {
	i, _ := bits.Mul64(hash[1], uint64(len(t.slots)))
	for t.slots[i] != 0 && t.entries[t.slots[i]-1].hash != hash {
		i++
		if i == uint64(len(t.slots)) {
			i = 0
		}
	}
	return &t.slots[i]
}

// grow takes steps that end exactly at the limit.
func (t *table) grow() {
	size := t.limit
	for size/4 > len(t.entries) {
		size /= 4
	}
	t.entries, t.slots = append(make([]entry, 0, size), t.entries...), make([]uint32, 2*size)
	t.index()
}

func (t *table) index() {
	for i := range t.entries {
		*t.slotOf(t.entries[i].hash) = uint32(i + 1)
	}
}

func (t *table) deleteFunc(unwanted func(entry) bool) {
	t.entries = slices.DeleteFunc(t.entries, unwanted)
	clear(t.slots)
	t.index()
}

func (t *table) empty() {
	t.entries = t.entries[:0]
	clear(t.slots)
}
