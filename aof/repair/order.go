package repair

import "sort"

// foundFrame is where a sweep found a good frame.
type foundFrame struct {
	index    uint64
	pos, end int64
}

// inOrder picks as many frames as possible with increasing indexes (the longest increasing subsequence), and returns
// their positions in found.
//
// A checksum does not cover a frame's position, so a block that the disk wrote to the wrong place holds good frames.
// Taking them in file order would discard every intact frame between that place and the right one.
func inOrder(found []foundFrame) []int {
	var ends []int                    // ends[n] is the lowest frame that ends a sequence of n+1
	before := make([]int, len(found)) // each frame's predecessor in its sequence
	for i, f := range found {
		n := sort.Search(len(ends), func(n int) bool { return found[ends[n]].index >= f.index })
		if n > 0 {
			before[i] = ends[n-1]
			if found[i-1].index+1 == f.index { // of two copies, the one that its successor follows is in place
				before[i] = i - 1
			}
		}
		if n == len(ends) {
			ends = append(ends, i)
		} else if f.index < found[ends[n]].index {
			ends[n] = i
		}
	}
	for n := len(ends) - 1; n > 0; n-- {
		ends[n-1] = before[ends[n]]
	}
	return ends
}
