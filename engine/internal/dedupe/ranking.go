package dedupe

import (
	"math"
	"slices"
)

// rank says how soon a window gives up a key: the one with more keys first, and of equal ones that with the older key.
type rank struct {
	keys     int
	oldestMs uint64
}

// These come before and after the rank of any window.
var (
	expiredRank = rank{keys: math.MaxInt}
	lastRank    = rank{oldestMs: noKeys}
)

func (r rank) before(other rank) bool {
	return r.keys > other.keys || (r.keys == other.keys && r.oldestMs < other.oldestMs)
}

// ranking is a binary heap of windows.
type ranking struct {
	heap  []ranked
	which int // of member.at has a window's place here
}

// ranked repeats the window's rank, so that a comparison follows no pointer.
type ranked struct {
	rank
	m *member
}

// first returns the window that comes before all others, or lastRank and none.
func (h *ranking) first() ranked {
	if len(h.heap) == 0 {
		return ranked{rank: lastRank}
	}
	return h.heap[0]
}

// add puts a window last, until update gives it a rank.
func (h *ranking) add(m *member) {
	m.at[h.which] = len(h.heap)
	h.heap = append(h.heap, ranked{lastRank, m})
}

func (h *ranking) update(m *member, r rank) {
	if i := m.at[h.which]; h.heap[i].rank != r {
		h.place(i, ranked{r, m})
	}
}

func (h *ranking) remove(m *member) {
	end := len(h.heap) - 1
	last := h.heap[end]
	h.heap = slices.Delete(h.heap, end, end+1)
	if last.m != m {
		h.place(m.at[h.which], last)
	}
}

// place puts r into the heap, whose position i is free.
func (h *ranking) place(i int, r ranked) {
	for ; i > 0 && r.before(h.heap[(i-1)/2].rank); i = (i - 1) / 2 {
		h.setAt(i, h.heap[(i-1)/2])
	}
	for child := 2*i + 1; child < len(h.heap); child = 2*i + 1 {
		if child+1 < len(h.heap) && h.heap[child+1].before(h.heap[child].rank) {
			child++
		}
		if !h.heap[child].before(r.rank) {
			break
		}
		h.setAt(i, h.heap[child])
		i = child
	}
	h.setAt(i, r)
}

func (h *ranking) setAt(i int, r ranked) { h.heap[i], r.m.at[h.which] = r, i }
