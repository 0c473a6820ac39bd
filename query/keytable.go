package query

import (
	"hash/maphash"
	"iter"
	"math/bits"
)

// keyTable is a hash table whose items have stable indexes. Its user stores the keys.
//
// Unlike a map of strings, it has no pointer and no allocation per key, and its size is known. It grows by one bucket
// at a time (Litwin's linear hashing), so no message waits for a rehash.
type keyTable[T any] struct {
	seed    maphash.Seed // decides where a key is, nothing that is seen
	buckets paged[int32]
	slots   paged[keySlot[T]]
	free    int32
	count   int32
}

type keySlot[T any] struct {
	hash uint32
	next int32 // in the same bucket, or of the free ones
	item T
}

func newKeyTable[T any]() keyTable[T] {
	t := keyTable[T]{seed: maphash.MakeSeed(), free: none}
	t.buckets.push(none)
	return t
}

func (t *keyTable[T]) at(id int32) *T { return &t.slots.at(id).item }

func (t *keyTable[T]) hash(key []byte) uint32 { return uint32(maphash.Bytes(t.seed, key)) }

func (t *keyTable[T]) hashOf(id int32) uint32 { return t.slots.at(id).hash }

func (t *keyTable[T]) bucket(hash uint32) *int32 {
	return t.buckets.at(linearBucket(hash, t.buckets.len))
}

// linearBucket is the bucket of a hash among so many.
func linearBucket(hash uint32, buckets int32) int32 {
	mask := uint32(1)<<bits.Len32(uint32(buckets)) - 1
	if hash&mask >= uint32(buckets) { // that one has not been split off yet
		mask >>= 1
	}
	return int32(hash & mask)
}

// find returns the item of that hash which hasKey accepts, or none.
func (t *keyTable[T]) find(hash uint32, hasKey func(*T) bool) int32 {
	for id := *t.bucket(hash); id != none; {
		s := t.slots.at(id)
		if s.hash == hash && hasKey(&s.item) {
			return id
		}
		id = s.next
	}
	return none
}

// add takes an item whose key is not in the table.
func (t *keyTable[T]) add(hash uint32, item T) int32 {
	if t.count == t.buckets.len {
		t.split()
	}
	id := t.free
	if id == none {
		id = t.slots.push(keySlot[T]{})
	} else {
		t.free = t.slots.at(id).next
	}
	*t.slots.at(id) = keySlot[T]{hash: hash, item: item}
	t.link(id)
	t.count++
	return id
}

func (t *keyTable[T]) link(id int32) {
	s := t.slots.at(id)
	bucket := t.bucket(s.hash)
	s.next, *bucket = *bucket, id
}

// split adds a bucket, and moves the items there that belong to it.
func (t *keyTable[T]) split() {
	from := t.bucket(uint32(t.buckets.len))
	id := *from
	*from = none
	t.buckets.push(none)
	for id != none {
		next := t.slots.at(id).next
		t.link(id)
		id = next
	}
}

func (t *keyTable[T]) remove(id int32) {
	s := t.slots.at(id)
	place := t.bucket(s.hash)
	for *place != id {
		place = &t.slots.at(*place).next
	}
	*place = s.next
	s.next, t.free = t.free, id
	t.count--
}

// all yields the items in no order. The one at hand may be removed.
func (t *keyTable[T]) all() iter.Seq[int32] {
	return func(yield func(int32) bool) {
		for bucket := range t.buckets.len {
			for id := *t.buckets.at(bucket); id != none; {
				next := t.slots.at(id).next
				if !yield(id) {
					return
				}
				id = next
			}
		}
	}
}

func (t *keyTable[T]) footprint() footprint {
	return t.buckets.footprint(t.count).plus(t.slots.footprint(t.count))
}

// treapRank is the priority of a node in a treap. It is a hash of the node's index, so it is not stored; the seed keeps
// clients from choosing times that degrade the tree to a list.
func treapRank(node int32, seed uint32) uint32 {
	x := uint32(node) ^ seed
	x = (x ^ x>>16) * 0x85ebca6b
	x = (x ^ x>>13) * 0xc2b2ae35
	return x ^ x>>16
}
