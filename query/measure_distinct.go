package query

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"iter"
	"math/bits"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// distinctSets is count(DISTINCT …). It is exact, and values are equal if they would be one group.
//
// The members of all sets share one index, so a small set costs no allocation and a large one is never rehashed or
// copied whole. Adding a value costs what its cache misses cost, so a member holds a short key itself.
type distinctSets struct {
	sets    paged[distinctSet] // by cell
	members paged[member]
	free    int32 // the first of the members that were removed, or none
	count   int32 // of the others
	index   groupIndex
	seed    maphash.Seed

	keys     arena // those that are not short
	keyBytes int   // of all
	shortMax int   // bytes of a short key

	hasNulls bool // null may be a member

	key       []byte // of the value at hand
	canonical canonicalizer
	seen      []int32 // see union

	unloaded uint64 // members that the last cell which was restored has yet to be given
}

type distinctSet struct {
	tag   int32 // what its members know it by. It moves to another cell with them.
	head  int32 // its first member, or none
	count int32
}

type member struct {
	key  memberKey
	tag  int32
	next int32 // in its set or among the free ones, or none
}

// memberKey is a short key after its length, or else an arenaSpan after a 0.
type memberKey [1 + shortKeyBytesMax]byte

const shortKeyBytesMax = 15

func (k *memberKey) isShort() bool { return k[0] > 0 }

func (k *memberKey) span() arenaSpan {
	word := binary.LittleEndian.Uint32
	return arenaSpan{int32(word(k[4:])), word(k[8:]), word(k[12:])}
}

func (k *memberKey) setSpan(s arenaSpan) {
	binary.LittleEndian.PutUint32(k[4:], uint32(s.chunk))
	binary.LittleEndian.PutUint32(k[8:], s.at)
	binary.LittleEndian.PutUint32(k[12:], s.n)
}

// memberBytes is what a member counts towards a memory limit besides its key. As groupBytes, it must not change.
const memberBytes = 40

func newDistinctSets() *distinctSets {
	return &distinctSets{free: none, seed: maphash.MakeSeed(), shortMax: shortKeyBytesMax}
}

// hash depends on the set, so that a value which many sets have fills no single part of the index.
func (s *distinctSets) hash(tag int32, key []byte) uint32 {
	return uint32(maphash.Bytes(s.seed, key)) ^ treapRank(tag, 0)
}

func (s *distinctSets) grow() { s.sets.push(distinctSet{tag: s.sets.len, head: none}) }

func (s *distinctSets) add(c int32, m *measure, values []Value, _ uint64) {
	if v := &values[m.place]; v.kind > Null {
		s.addValue(c, v)
	}
}

func (s *distinctSets) addValue(c int32, v *Value) {
	s.key = s.canonical.appendKey(s.key[:0], v)
	s.insert(s.sets.at(c), s.key)
}

// keyOf is valid until the next member is added.
func (s *distinctSets) keyOf(id int32) []byte {
	k := &s.members.at(id).key
	if k.isShort() {
		return k[1 : 1+k[0]]
	}
	return s.keys.get(k.span())
}

// insert adds a key, which is not that of a member, unless the set has it.
func (s *distinctSets) insert(set *distinctSet, key []byte) (isNew bool) {
	hash, vacant := s.find(set, key)
	if vacant == nil {
		return false
	}
	var m member
	if len(key) <= s.shortMax {
		m.key[0] = byte(copy(m.key[1:], key))
	} else {
		s.compactKeys()
		m.key.setSpan(s.keys.keep(key))
	}
	id := s.free
	if id == none {
		id = s.members.push(m)
	} else {
		s.free = s.members.at(id).next
		*s.members.at(id) = m
	}
	s.count++
	s.keyBytes += len(key)
	s.link(set, id, hash, vacant)
	return true
}

func (s *distinctSets) compactKeys() {
	if !s.keys.isFragmented() {
		return
	}
	for c := range s.sets.len {
		for id := s.sets.at(c).head; id != none; id = s.members.at(id).next {
			if k := &s.members.at(id).key; !k.isShort() {
				span := k.span()
				s.keys.move(&span)
				k.setSpan(span)
			}
		}
	}
}

// find returns where a key belongs in the index, or no slot if the set has it.
func (s *distinctSets) find(set *distinctSet, key []byte) (hash uint32, vacant *indexSlot) {
	hash = s.hash(set.tag, key)
	_, vacant = s.index.find(hash, func(id int32) bool {
		return s.members.at(id).tag == set.tag && bytes.Equal(s.keyOf(id), key)
	})
	return hash, vacant
}

// link takes what find has just returned.
func (s *distinctSets) link(set *distinctSet, id int32, hash uint32, vacant *indexSlot) {
	m := s.members.at(id)
	m.tag, m.next = set.tag, set.head
	set.head = id
	set.count++
	s.index.add(vacant, hash, id)
}

// unlink takes the first member out of a set. It must be linked again, or released.
func (s *distinctSets) unlink(set *distinctSet) (id int32) {
	id = set.head
	set.head = s.members.at(id).next
	set.count--
	s.index.remove(s.hash(set.tag, s.keyOf(id)), id)
	return id
}

func (s *distinctSets) release(id int32) {
	s.count--
	s.keyBytes -= len(s.keyOf(id))
	m := s.members.at(id)
	if !m.key.isShort() {
		s.keys.release(m.key.span())
	}
	m.next, s.free = s.free, id
}

// merge moves the members of the smaller set, so a long session does not pay for each short one that it joins.
func (s *distinctSets) merge(into, from int32, _ *measure) {
	large, small := s.sets.at(into), s.sets.at(from)
	if large.count < small.count {
		*large, *small = *small, *large
	}
	for small.head != none {
		id := s.unlink(small)
		if hash, vacant := s.find(large, s.keyOf(id)); vacant == nil {
			s.release(id)
		} else {
			s.link(large, id, hash, vacant)
		}
	}
}

func (s *distinctSets) clear(c int32) {
	for set := s.sets.at(c); set.head != none; {
		s.release(s.unlink(set))
	}
}

func (s *distinctSets) result(cells []int32, _ *measure) Value {
	if len(cells) == 1 {
		return IntValue(int64(s.sets.at(cells[0]).count))
	}
	var count int64
	for range s.union(cells) {
		count++
	}
	return IntValue(count)
}

// union yields one member for each key of some sets. It notes those in seen, which is a hash table with linear
// probing. That holds a member's index plus one, and 0 where it is empty.
func (s *distinctSets) union(cells []int32) iter.Seq[int32] {
	return func(yield func(int32) bool) {
		var all uint
		for _, c := range cells {
			all += uint(s.sets.at(c).count)
		}
		size := 1 << bits.Len(all+all/4)
		s.seen = slices.Grow(s.seen[:0], size)[:size]
		clear(s.seen)
		for _, c := range cells {
			for id := s.sets.at(c).head; id != none; id = s.members.at(id).next {
				if s.seesFirst(id) && !yield(id) {
					return
				}
			}
		}
	}
}

// seesFirst notes a member in seen, unless one with its key is there.
func (s *distinctSets) seesFirst(id int32) bool {
	key, mask := s.keyOf(id), len(s.seen)-1
	at := int(s.hash(0, key)) & mask
	for ; s.seen[at] != 0; at = (at + 1) & mask {
		if bytes.Equal(key, s.keyOf(s.seen[at]-1)) {
			return false
		}
	}
	s.seen[at] = id + 1
	return true
}

func (s *distinctSets) work(c int32) int {
	return int(s.sets.at(c).count) * (memberWork + s.keyBytes/max(int(s.count), 1))
}

func (s *distinctSets) take(c int32, other collector, from int32) {
	old := other.(*distinctSets)
	for id := old.sets.at(from).head; id != none; id = old.members.at(id).next {
		s.insert(s.sets.at(c), old.keyOf(id))
	}
}

func (s *distinctSets) shrink() {
	s.key, s.seen = nil, nil
	s.canonical = canonicalizer{}
}

// appendState encodes the number of members.
func (s *distinctSets) appendState(b []byte, c int32) []byte {
	return binary.AppendUvarint(b, uint64(s.sets.at(c).count))
}

func (s *distinctSets) restore(r *codec.Reader, _ *jsonscan.Scanner, _ int32) {
	s.unloaded = r.Uvarint()
}

func (s *distinctSets) firstMember(c int32) int32 { return s.sets.at(c).head }

// appendMember encodes the value that its key is.
func (s *distinctSets) appendMember(b []byte, _, id int32) (_ []byte, next int32) {
	return append(b, s.keyOf(id)...), s.members.at(id).next
}

func (s *distinctSets) lacksMembers() bool { return s.unloaded > 0 }

// restoreMember makes r fail for what is not a key, or is in the set already.
func (s *distinctSets) restoreMember(r *codec.Reader, scan *jsonscan.Scanner, c int32) {
	written := *r
	v := readCheckedValue(r, scan)
	s.key = appendGroupKey(s.key[:0], v)
	r.Require((v.kind > Null || s.hasNulls) && bytes.Equal(s.key, written.Bytes(uint64(written.Len()-r.Len()))))
	r.Require(!r.Failed() && s.insert(s.sets.at(c), s.key))
	s.unloaded--
}

func (s *distinctSets) usage(cells int32) usage {
	f := s.sets.footprint(cells).plus(s.members.footprint(s.count)).plus(s.keys.footprint())
	f = f.plus(s.index.footprint(s.count))
	buffers := cap(s.key) + cap(s.canonical.out) + cap(s.canonical.spare) + 4*cap(s.seen)
	members := int(s.count)
	saved := int(cells) + members/128 + s.keyBytes // a count takes a second byte only from 128 members on
	return usage{f.plus(footprint{buffers, buffers}), members*memberBytes + s.keyBytes, saved}
}
