package query

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// Offsets is a set of a partition's offsets. It takes 2 bits for each where they are dense, and 16 bytes at worst.
type Offsets struct {
	words []offsetWord // by base; the last is not empty
	empty int          // of those
	count int
	hint  int // the word at which the last Next has ended
}

type offsetWord struct{ base, bits uint64 }

const offsetWordBytes = 16

// add takes an offset beyond all others.
func (s *Offsets) add(offset uint64) {
	if n := len(s.words); n == 0 || s.words[n-1].base != offset&^63 {
		s.words = append(s.words, offsetWord{base: offset &^ 63})
	}
	s.words[len(s.words)-1].bits |= 1 << (offset % 64)
	s.count++
}

// search finds the first word that has offsets from this one on.
func (s *Offsets) search(offset uint64) (i int, hasIt bool) {
	return slices.BinarySearchFunc(s.words, offset&^63, func(w offsetWord, base uint64) int {
		return cmp.Compare(w.base, base)
	})
}

func (s *Offsets) remove(offset uint64) {
	if i, hasIt := s.search(offset); hasIt {
		s.clearBits(i, 1<<(offset%64))
		s.trim()
	}
}

func (s *Offsets) dropBefore(offset uint64) {
	n, hasIt := s.search(offset)
	for i := range n {
		s.clearBits(i, math.MaxUint64)
	}
	if hasIt {
		s.clearBits(n, 1<<(offset%64)-1)
	}
	s.trim()
}

func (s *Offsets) clearBits(i int, mask uint64) {
	w := &s.words[i]
	if w.bits != 0 && w.bits&^mask == 0 {
		s.empty++
	}
	s.count -= bits.OnesCount64(w.bits & mask)
	w.bits &^= mask
}

// trim drops the empty words at the end, and all of them when they are many.
func (s *Offsets) trim() {
	for n := len(s.words); n > 0 && s.words[n-1].bits == 0; n-- {
		s.words, s.empty = s.words[:n-1], s.empty-1
	}
	if s.empty > len(s.words)/2+8 || cap(s.words) > 4*len(s.words)+64 {
		*s = s.clone()
	}
}

func (s *Offsets) clone() Offsets {
	words := make([]offsetWord, 0, len(s.words)-s.empty)
	for _, w := range s.words {
		if w.bits != 0 {
			words = append(words, w)
		}
	}
	return Offsets{words: words, count: s.count}
}

// Next returns the first offset of the set from this one on, or math.MaxUint64. It is fastest in ascending order.
func (s *Offsets) Next(offset uint64) uint64 {
	if s.hint >= len(s.words) || s.words[s.hint].base != offset&^63 {
		s.hint, _ = s.search(offset)
	}
	for _, w := range s.words[s.hint:] {
		if w.base < offset {
			w.bits &^= 1<<(offset%64) - 1
		}
		if w.bits != 0 {
			return w.base + uint64(bits.TrailingZeros64(w.bits))
		}
	}
	return math.MaxUint64
}

// End is one more than the last offset, or 0.
func (s *Offsets) End() uint64 {
	if len(s.words) == 0 {
		return 0
	}
	w := s.words[len(s.words)-1]
	return w.base + uint64(bits.Len64(w.bits))
}

// MemoryBytes is what the set holds on the heap.
func (s *Offsets) MemoryBytes() int { return cap(s.words) * offsetWordBytes }
