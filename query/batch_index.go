package query

import "unsafe"

// groupIndex finds the groups of a batch run, or the members of distinctSets, by their hashes. It never shrinks.
//
// With many groups a search costs what its cache misses cost, so unlike a keyTable it has no chains: the hash is in the
// slot, and the next slot is beside it. It grows by splitting one page at a time (Fagin's extendible hashing), so a
// large one is never copied or held twice.
type groupIndex struct {
	pages []*indexPage // by the top bits of a hash; a page may have several neighbouring entries
	bits  uint8        // so many
	bytes int
}

// indexPage is a table with linear probing, by the low bits of a hash.
type indexPage struct {
	slots []indexSlot
	used  int
	bits  uint8 // at the top, that its hashes have in common
}

type indexSlot struct {
	hash uint32
	id   int32 // plus one; 0: the slot is free
}

// The first page doubles until it is as large as all others.
const (
	indexSlotsFirst = 8
	indexSlots      = 4096
)

func (x *groupIndex) page(hash uint32) *indexPage { return x.pages[uint64(hash)<<x.bits>>32] }

// home is the slot where the search for a hash begins. The index must not be empty.
func (x *groupIndex) home(hash uint32) *indexSlot {
	slots := x.page(hash).slots
	return &slots[hash&uint32(len(slots)-1)]
}

// find returns the group of that hash which hasKey accepts, or none and the slot for it.
func (x *groupIndex) find(hash uint32, hasKey func(id int32) bool) (id int32, free *indexSlot) {
	if x.pages == nil {
		x.pages = []*indexPage{x.newPage(indexSlotsFirst, 0)}
	}
	slots := x.page(hash).slots
	for i := hash; ; i++ {
		switch s := &slots[i&uint32(len(slots)-1)]; {
		case s.id == 0:
			return none, s
		case s.hash == hash && hasKey(s.id-1):
			return s.id - 1, nil
		}
	}
}

// add takes the slot that find has just returned.
func (x *groupIndex) add(free *indexSlot, hash uint32, id int32) {
	*free = indexSlot{hash, id + 1}
	p := x.page(hash)
	p.used++
	if p.used > len(p.slots)/4*3 {
		x.grow(p, hash)
	}
}

// remove takes out an id that was added with that hash. Later slots move up, so that no search ends at the gap.
func (x *groupIndex) remove(hash uint32, id int32) {
	p := x.page(hash)
	mask := uint32(len(p.slots) - 1)
	gap := hash & mask
	for p.slots[gap].id != id+1 {
		gap = (gap + 1) & mask
	}
	for i := (gap + 1) & mask; p.slots[i].id != 0; i = (i + 1) & mask {
		if (i-p.slots[i].hash)&mask >= (i-gap)&mask {
			p.slots[gap], gap = p.slots[i], i
		}
	}
	p.slots[gap] = indexSlot{}
	p.used--
}

// footprint takes the number of ids. A page that has just been split has three slots for each.
func (x *groupIndex) footprint(ids int32) footprint {
	return footprint{x.bytes, min(x.bytes, 3*int(ids)*int(unsafe.Sizeof(indexSlot{})))}
}

func (x *groupIndex) newPage(slots int, bits uint8) *indexPage {
	x.bytes += slots * int(unsafe.Sizeof(indexSlot{}))
	return &indexPage{slots: make([]indexSlot, slots), bits: bits}
}

// grow makes space in p, which has that hash.
func (x *groupIndex) grow(p *indexPage, hash uint32) {
	var buf [indexSlots]indexSlot
	old := buf[:copy(buf[:], p.slots)]
	if len(old) < indexSlots {
		x.bytes = 0
		x.pages[0] = x.newPage(2*len(old), 0)
	} else {
		x.split(p, hash)
	}
	for _, s := range old {
		if s.id != 0 {
			x.page(s.hash).put(s)
		}
	}
}

// split empties p, and gives the second half of its hashes to a new page.
func (x *groupIndex) split(p *indexPage, hash uint32) {
	if p.bits == x.bits {
		doubled := make([]*indexPage, 2*len(x.pages))
		for i := range doubled {
			doubled[i] = x.pages[i/2]
		}
		x.pages, x.bits = doubled, x.bits+1
	}
	clear(p.slots)
	p.used, p.bits = 0, p.bits+1
	other, entries := x.newPage(indexSlots, p.bits), uint64(1)<<(x.bits-p.bits)
	first := (uint64(hash)<<p.bits>>32 | 1) * entries
	for i := range entries {
		x.pages[first+i] = other
	}
}

func (p *indexPage) put(s indexSlot) {
	mask := uint32(len(p.slots) - 1)
	i := s.hash & mask
	for p.slots[i].id != 0 {
		i = (i + 1) & mask
	}
	p.slots[i] = s
	p.used++
}
