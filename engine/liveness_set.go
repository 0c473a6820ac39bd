package engine

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
)

// offsetBlockBits is how many low bits of an offset a block stores.
const offsetBlockBits = 16

// offsetSet is a sorted set of offsets that takes two bytes for each, and is built in linear time.
type offsetSet []offsetBlock

type offsetBlock struct {
	high   uint64   // the bits that its offsets share
	low    []uint16 // sorted, never empty
	before uint64   // how many offsets the earlier blocks have
}

// offsetSetBuilder takes distinct offsets in any order.
type offsetSetBuilder map[uint64]*offsetBlock

func (b offsetSetBuilder) add(offset uint64) {
	block := b[offset>>offsetBlockBits]
	if block == nil {
		block = &offsetBlock{high: offset >> offsetBlockBits}
		b[block.high] = block
	}
	block.low = append(block.low, uint16(offset))
}

func (b offsetSetBuilder) finish(work *longWork) offsetSet {
	set, count := make(offsetSet, 0, len(b)), uint64(0)
	for _, high := range slices.Sorted(maps.Keys(b)) {
		set = append(set, offsetBlock{high, sortDistinct(b[high].low, work), count})
		count += uint64(len(b[high].low))
	}
	return set
}

// sortDistinct sorts in place, by way of a bitmap.
func sortDistinct(all []uint16, work *longWork) []uint16 {
	var has [1 << offsetBlockBits / 64]uint64
	for _, n := range all {
		has[n/64] |= 1 << (n % 64)
	}
	all = all[:0]
	for i, word := range has {
		for ; word != 0; word &= word - 1 {
			all = append(all, uint16(i*64+bits.TrailingZeros64(word)))
			work.step()
		}
	}
	return all
}

// find returns where the first offset that is not below the given one is. i may be the length of the block.
func (s offsetSet) find(offset uint64) (block, i int) {
	block, found := slices.BinarySearchFunc(s, offset>>offsetBlockBits, func(b offsetBlock, high uint64) int {
		return cmp.Compare(b.high, high)
	})
	switch {
	case found:
		i, _ = slices.BinarySearch(s[block].low, uint16(offset))
	case block > 0:
		block, i = block-1, len(s[block-1].low)
	}
	return block, i
}

// below counts the offsets that are below the given one.
func (s offsetSet) below(offset uint64) uint64 {
	if len(s) == 0 {
		return 0
	}
	block, i := s.find(offset)
	return s[block].before + uint64(i)
}

// between yields the offsets in [first, next), in order.
func (s offsetSet) between(first, next uint64) func(yield func(uint64) bool) {
	return func(yield func(uint64) bool) {
		block, i := s.find(first)
		for _, b := range s[block:] {
			for _, low := range b.low[i:] {
				if offset := b.high<<offsetBlockBits | uint64(low); offset >= next || !yield(offset) {
					return
				}
			}
			i = 0
		}
	}
}
