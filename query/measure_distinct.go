package query

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// distinctSets is count(DISTINCT …). It is exact, and values are equal if they would be one group.
//
// The members of all sets are in one hash table, so a small set costs no allocation and a large one is never rehashed
// or copied whole.
type distinctSets struct {
	sets    paged[distinctSet] // by cell
	members keyTable[member]
	keys    arena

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
	key  arenaSpan
	tag  int32
	next int32 // in its set, or none
}

// memberBytes is what a member counts towards a memory limit besides its key. As groupBytes, it must not change.
const memberBytes = 40

func newDistinctSets() *distinctSets { return &distinctSets{members: newKeyTable[member]()} }

// salt is what a set adds to the hashes of its members, so that a value which many sets have fills no single bucket.
func (s *distinctSet) salt() uint32 { return treapRank(s.tag, 0) }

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

func (s *distinctSets) keyOf(id int32) []byte { return s.keys.get(s.members.at(id).key) }

// insert adds a key, which is not in the arena, unless the set has it.
func (s *distinctSets) insert(set *distinctSet, key []byte) (isNew bool) {
	hash := s.members.hash(key)
	if s.has(set, hash, key) {
		return false
	}
	if s.keys.isFragmented() {
		for c := range s.sets.len {
			for id := s.sets.at(c).head; id != none; id = s.members.at(id).next {
				s.keys.move(&s.members.at(id).key)
			}
		}
	}
	s.link(set, hash, s.keys.keep(key))
	return true
}

func (s *distinctSets) has(set *distinctSet, hash uint32, key []byte) bool {
	return s.members.find(hash^set.salt(), func(m *member) bool {
		return m.tag == set.tag && bytes.Equal(s.keys.get(m.key), key)
	}) != none
}

func (s *distinctSets) link(set *distinctSet, hash uint32, key arenaSpan) {
	set.head = s.members.add(hash^set.salt(), member{key, set.tag, set.head})
	set.count++
}

// unlink takes the first member out of a set. Its key stays in the arena.
func (s *distinctSets) unlink(set *distinctSet) (hash uint32, key arenaSpan) {
	id := set.head
	hash, key = s.members.hashOf(id)^set.salt(), s.members.at(id).key
	set.head = s.members.at(id).next
	set.count--
	s.members.remove(id)
	return hash, key
}

// merge moves the members of the smaller set, so a long session does not pay for each short one that it joins.
func (s *distinctSets) merge(into, from int32, _ *measure) {
	large, small := s.sets.at(into), s.sets.at(from)
	if large.count < small.count {
		*large, *small = *small, *large
	}
	for small.head != none {
		if hash, key := s.unlink(small); s.has(large, hash, s.keys.get(key)) {
			s.keys.release(key)
		} else {
			s.link(large, hash, key)
		}
	}
}

func (s *distinctSets) clear(c int32) {
	for set := s.sets.at(c); set.head != none; {
		_, key := s.unlink(set)
		s.keys.release(key)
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
			set := s.sets.at(c)
			for id := set.head; id != none; id = s.members.at(id).next {
				if s.seesFirst(id, s.members.hashOf(id)^set.salt()) && !yield(id) {
					return
				}
			}
		}
	}
}

// seesFirst notes a member in seen, unless one with its key is there.
func (s *distinctSets) seesFirst(id int32, hash uint32) bool {
	key, mask := s.keyOf(id), len(s.seen)-1
	at := int(hash) & mask
	for ; s.seen[at] != 0; at = (at + 1) & mask {
		if bytes.Equal(key, s.keyOf(s.seen[at]-1)) {
			return false
		}
	}
	s.seen[at] = id + 1
	return true
}

func (s *distinctSets) work(c int32) int {
	return int(s.sets.at(c).count) * (memberWork + s.keys.used/max(int(s.members.count), 1))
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
	f := s.sets.footprint(cells).plus(s.members.footprint()).plus(s.keys.footprint())
	buffers := cap(s.key) + cap(s.canonical.out) + cap(s.canonical.spare) + 4*cap(s.seen)
	members := int(s.members.count)
	saved := int(cells) + members/128 + s.keys.used // a count takes a second byte only from 128 members on
	return usage{f.plus(footprint{buffers, buffers}), members*memberBytes + s.keys.used, saved}
}
