package compact

import (
	"cmp"
	"math/bits"
	"slices"
)

// KeyBytes is the memory that a scan needs for each key that it holds: an entry, two slots, and a quarter more while
// the table grows.
const KeyBytes = (entryBytes + 2*4) * 5 / 4

// keyHash stands for a key of a topic. Its seeds are random, so no producer can make keys collide. By chance, two
// of a billion keys do so in one of 10²⁰ scans.
type keyHash [2]uint64

// entry is the last message of a key in a partition that a scan has seen. The last tombstone that deletes everywhere
// has an entry of its own.
type entry struct {
	hash     keyHash
	offset   uint64
	storedMs uint64 // the time of its frame
	size     uint32
	part     uint16 // its index in scanner.parts
	flags    uint16
}

const (
	isTombstone = 1 << iota
	deletesEverywhere
	hidesOlder // it has made an older message dead
	isDead
)

func (e *entry) has(flag uint16) bool { return e.flags&flag != 0 }

// kind tells the entries of one key apart.
func (e *entry) kind() uint64 { return uint64(e.part)<<16 | uint64(e.flags&deletesEverywhere) }

// byKey puts the messages of a key together, by their positions.
func byKey(a, b entry) int {
	if a.hash != b.hash {
		return a.hash.compare(b.hash)
	}
	return byPosition(a, b)
}

func (h keyHash) compare(other keyHash) int {
	if h[0] != other[0] {
		return cmp.Compare(h[0], other[0])
	}
	return cmp.Compare(h[1], other[1])
}

func byPosition(a, b entry) int {
	if a.part != b.part {
		return cmp.Compare(a.part, b.part)
	}
	return cmp.Compare(a.offset, b.offset)
}

// table has the entries. Unlike those of a map, they can be sorted where they are. It must be emptied after that.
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
	slot := t.slotOf(&e)
	if *slot != 0 {
		e.flags |= hidesOlder
		t.entries[*slot-1] = e
		return true
	}
	t.entries = append(t.entries, e)
	*slot = uint32(len(t.entries))
	return false
}

// spread is 2⁶⁴ ÷ the golden ratio. It keeps the slots of a key that many partitions have apart.
const spread = 0x9e3779b97f4a7c15

// slotOf goes by the second half of the hash, because a pass may have only a narrow range of the first.
func (t *table) slotOf(e *entry) *uint32 {
	i, _ := bits.Mul64(e.hash[1]+e.kind()*spread, uint64(len(t.slots)))
	for t.slots[i] != 0 {
		if other := &t.entries[t.slots[i]-1]; other.hash == e.hash && other.kind() == e.kind() {
			break
		}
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
	size = max(size, len(t.entries)+1) // one key may be in more partitions than the limit allows
	t.entries, t.slots = append(make([]entry, 0, size), t.entries...), make([]uint32, 2*size)
	t.index()
}

func (t *table) index() {
	for i := range t.entries {
		*t.slotOf(&t.entries[i]) = uint32(i + 1)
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
