package query

import (
	"cmp"
	"slices"
)

// closeHeap is a heap of cells ordered by window end. A session's end may advance after it was pushed; the entry is
// then pushed again when it reaches the top, so that a message costs no heap update.
type closeHeap struct{ entries []closeEntry }

type closeEntry struct {
	end        int64
	cell       uint32
	generation uint32 // of the cell when it was put here
}

func (h *closeHeap) push(e closeEntry) {
	h.entries = append(h.entries, e)
	for i := len(h.entries) - 1; i > 0; {
		up := (i - 1) / 2
		if h.entries[up].end <= h.entries[i].end {
			return
		}
		h.entries[up], h.entries[i] = h.entries[i], h.entries[up]
		i = up
	}
}

func (h *closeHeap) pop() closeEntry {
	first, last := h.entries[0], len(h.entries)-1
	h.entries[0] = h.entries[last]
	h.entries = h.entries[:last]
	for i := 0; ; {
		least := i
		for _, down := range [...]int{2*i + 1, 2*i + 2} {
			if down < last && h.entries[down].end < h.entries[least].end {
				least = down
			}
		}
		if least == i {
			return first
		}
		h.entries[i], h.entries[least] = h.entries[least], h.entries[i]
		i = least
	}
}

// dropMerged takes out the entries of sessions that became part of others, where they are more than the rest.
func (a *aggregation) dropMerged() {
	h := a.closing
	if h == nil || len(h.entries) < 2*(len(a.cells)-len(a.freeCells))+closingKept {
		return
	}
	h.entries = slices.DeleteFunc(h.entries, func(e closeEntry) bool {
		return a.cells[e.cell].generation != e.generation
	})
	slices.SortFunc(h.entries, func(e, f closeEntry) int { return cmp.Compare(e.end, f.end) }) // which is a heap
}

// due takes the cells out whose windows end at the horizon or before.
func (a *aggregation) due() (cells []uint32) {
	h := a.closing
	for len(h.entries) > 0 && h.entries[0].end <= a.horizon {
		e := h.pop()
		switch {
		case a.cells[e.cell].generation != e.generation: // it became part of another session
		case a.end(e.cell) > e.end:
			h.push(closeEntry{a.end(e.cell), e.cell, e.generation})
		default:
			cells = append(cells, e.cell)
		}
	}
	return cells
}
