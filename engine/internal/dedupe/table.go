package dedupe

import "runtime"

const (
	slotsMin     = 16
	migrateSlots = 32 // moved to a resized table per operation

	largeSlots = 1 << 20 // from so many on, clearing a new table takes milliseconds
	pageSlots  = 512     // in a page of memory
)

// table is a hash table with linear probing that finds a key's position in a window's deque.
//
//	slot, 64 bits:  tag 31 (of the hash) | 1 | low 32 bits of the sequence number        0: empty
//
// The tag's low bits give a slot's home position, and the tag is compared before the entry is fetched. So a lookup
// touches one cache line of the table and one entry, and resizing touches no entries at all. Removal shifts later slots
// back, so there are no tombstones.
//
// Resizing is incremental: the old table stays readable, every operation moves a few of its slots, and each slot is in
// exactly one of the two. Nothing is added to the old table, so tombstones there do no harm. A large table is
// made by another goroutine, and the present one goes on filling meanwhile.
//
//	Invariant: every slot names an entry between the deque's head and tail
type table struct {
	slots []uint64 // a power of two, at most three quarters full, or seven eighths while next is made
	used  int      // slots in use, the old table's not counted
	old   []uint64 // being emptied, nil mostly
	moved int      // slots of old that were moved already

	next chan []uint64 // brings a large table; nil mostly
}

const tombstone = 1 // in old: was here. Never a slot, whose bit 32 is set.

func slotOf(h Hash, seq uint64) uint64 { return h[0]>>33<<33 | 1<<32 | seq&(1<<32-1) }

func sameTag(a, b uint64) bool { return a>>32 == b>>32 }

func home(slots []uint64, slot uint64) int { return int(slot>>33) & (len(slots) - 1) }

// seqOf completes the sequence number of a slot.
func seqOf(slot uint64, q *keyDeque) uint64 { return q.head + uint64(uint32(slot)-uint32(q.head)) }

// find returns the sequence number of the key's newest entry.
func (t *table) find(h Hash, q *keyDeque) (uint64, bool) {
	if i := search(t.slots, h, q); i >= 0 {
		return seqOf(t.slots[i], q), true
	}
	if i := search(t.old, h, q); i >= 0 {
		return seqOf(t.old[i], q), true
	}
	return 0, false
}

// search returns where the hash's slot is, -1 if it has none.
func search(slots []uint64, h Hash, q *keyDeque) int {
	if len(slots) == 0 {
		return -1
	}
	want := slotOf(h, 0)
	for i := home(slots, want); slots[i] != 0; i = (i + 1) & (len(slots) - 1) {
		if sameTag(slots[i], want) && q.at(seqOf(slots[i], q)).Hash == h {
			return i
		}
	}
	return -1
}

// prefetch loads the home slots of keys. In a large table each is a cache miss, and here the misses overlap.
func (t *table) prefetch(keys []Entry) {
	var sum uint64
	for _, slots := range [...][]uint64{t.slots, t.old} {
		for i := 0; i < len(keys) && len(slots) > 0; i++ {
			sum += slots[home(slots, slotOf(keys[i].Hash, 0))]
		}
	}
	runtime.KeepAlive(sum) // or the compiler drops the loads
}

// put makes the hash's slot name seq.
func (t *table) put(h Hash, seq uint64, q *keyDeque) {
	t.migrate(migrateSlots)
	if i := search(t.slots, h, q); i >= 0 {
		t.slots[i] = slotOf(h, seq)
		return
	}
	if i := search(t.old, h, q); i >= 0 {
		t.old[i] = tombstone
	}
	if (t.used+1)*4 > len(t.slots)*3 {
		t.resize(max(slotsMin, 2*len(t.slots)), (t.used+1)*8 > len(t.slots)*7)
	}
	t.insert(slotOf(h, seq))
}

// remove forgets an entry, unless the hash's slot names a newer one.
func (t *table) remove(h Hash, seq uint64) {
	t.migrate(migrateSlots)
	slot := slotOf(h, seq)
	if i := exact(t.slots, slot); i >= 0 {
		t.closeGap(i)
		t.used--
	} else if i := exact(t.old, slot); i >= 0 {
		t.old[i] = tombstone
	}
	if t.old == nil && len(t.slots) > slotsMin && t.used*4 < len(t.slots) {
		t.resize(len(t.slots)/2, false)
	}
}

// exact returns where this very slot is, -1 if nowhere.
func exact(slots []uint64, slot uint64) int {
	if len(slots) == 0 {
		return -1
	}
	for i := home(slots, slot); slots[i] != 0; i = (i + 1) & (len(slots) - 1) {
		if slots[i] == slot {
			return i
		}
	}
	return -1
}

func (t *table) insert(slot uint64) {
	i := home(t.slots, slot)
	for t.slots[i] != 0 {
		i = (i + 1) & (len(t.slots) - 1)
	}
	t.slots[i] = slot
	t.used++
}

// closeGap empties slot i and moves back those after it that would no longer be found (Knuth, The Art of Computer
// Programming 3, 6.4, algorithm R).
func (t *table) closeGap(i int) {
	mask := len(t.slots) - 1
	for j := (i + 1) & mask; t.slots[j] != 0; j = (j + 1) & mask {
		if (j-home(t.slots, t.slots[j]))&mask >= (j-i)&mask {
			t.slots[i] = t.slots[j]
			i = j
		}
	}
	t.slots[i] = 0
}

// resize starts moving to a table of n slots. The steps of migrate are long enough that the move before
// is over by then; if it is not, it ends here. Unless it is urgent, it does nothing until a large table is ready.
func (t *table) resize(n int, urgent bool) {
	slots := t.newSlots(n, urgent)
	if slots == nil {
		return
	}
	t.migrate(len(t.old))
	t.old, t.moved = t.slots, 0
	t.slots, t.used = slots, 0
	if len(t.old) == 0 {
		t.old = nil
	}
}

// newSlots returns n empty slots, or nil if they are not urgent and still being made.
func (t *table) newSlots(n int, urgent bool) []uint64 {
	for n >= largeSlots {
		ready := len(t.next) > 0
		if t.next == nil {
			t.next = make(chan []uint64, 1)
			go makeSlots(n, t.next)
		}
		if !ready && !urgent {
			return nil
		}
		slots := <-t.next
		t.next = nil
		if len(slots) == n { // or else the table was about to go the other way
			return slots
		}
	}
	t.next = nil
	return make([]uint64, n)
}

// makeSlots also writes to every page, or the next puts would each wait for the kernel to provide one.
func makeSlots(n int, to chan<- []uint64) {
	slots := make([]uint64, n)
	for i := 0; i < n; i += pageSlots {
		slots[i] = 0
	}
	to <- slots
}

// reserve makes an empty table large enough for n keys.
func (t *table) reserve(n int) {
	size := slotsMin
	for n*4 > size*3 {
		size *= 2
	}
	t.slots = make([]uint64, size)
}

// migrate moves the next n slots of the old table.
func (t *table) migrate(n int) {
	if t.old == nil {
		return
	}
	for ; n > 0 && t.moved < len(t.old); n-- {
		if slot := t.old[t.moved]; slot > tombstone {
			t.old[t.moved] = tombstone
			t.insert(slot)
		}
		t.moved++
	}
	if t.moved == len(t.old) {
		t.old = nil
	}
}
