package engine

import "slices"

// jobHeap orders the jobs of one state by their time. Nothing is taken out when a job changes: an item that no longer
// matches its job is passed over. (container/heap would allocate for each item.)
type jobHeap struct {
	state jobState
	items []timedRef
}

type timedRef struct {
	atMs uint64
	ref  QueueRef
}

// before is a total order, so the first job stays first when items are popped and pushed again.
func (a *timedRef) before(b *timedRef) bool {
	if a.atMs != b.atMs {
		return a.atMs < b.atMs
	}
	return a.ref.Compare(b.ref) < 0
}

// stale goes by the time of a job, unless that is a date: then Offer removes the item itself.
func (h *jobHeap) stale(s *QueueState, item timedRef) bool {
	j := s.job(item.ref)
	return j.state != h.state || j.atMs != item.atMs && !j.dated()
}

// first returns the earliest job.
func (h *jobHeap) first(s *QueueState) (timedRef, bool) {
	for ; len(h.items) > 0; h.pop() {
		if !h.stale(s, h.items[0]) {
			return h.items[0], true
		}
	}
	return timedRef{}, false
}

// firstMs is the time of the earliest job, 0 only if there is none.
func (h *jobHeap) firstMs(s *QueueState) uint64 {
	if first, ok := h.first(s); ok {
		return max(first.atMs, 1)
	}
	return 0
}

func (h *jobHeap) push(s *QueueState, item timedRef) {
	if len(h.items) > 2*s.counts[h.state]+queueHeapSlack { // stale items pile up behind one long lease
		h.compact(s)
	}
	h.items = append(h.items, item)
	for i := len(h.items) - 1; i > 0 && h.items[i].before(&h.items[(i-1)/2]); i = (i - 1) / 2 {
		h.items[i], h.items[(i-1)/2] = h.items[(i-1)/2], h.items[i]
	}
}

// compact leaves one item for each job. Extending a lease twice to the same end makes two that both match.
func (h *jobHeap) compact(s *QueueState) {
	h.items = slices.DeleteFunc(h.items, func(item timedRef) bool { return h.stale(s, item) })
	if len(h.items) > s.counts[h.state] {
		seen := map[QueueRef]bool{}
		h.items = slices.DeleteFunc(h.items, func(item timedRef) (again bool) {
			again, seen[item.ref] = seen[item.ref], true
			return again
		})
	}
	h.order()
}

func (h *jobHeap) order() {
	for i := len(h.items)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h *jobHeap) pop() {
	last := len(h.items) - 1
	h.items[0], h.items = h.items[last], h.items[:last]
	if h.down(0); cap(h.items) > 4*last+queueHeapSlack {
		h.items = slices.Clone(h.items)
	}
}

func (h *jobHeap) down(i int) {
	for child := 2*i + 1; child < len(h.items); i, child = child, 2*child+1 {
		if child+1 < len(h.items) && h.items[child+1].before(&h.items[child]) {
			child++
		}
		if !h.items[child].before(&h.items[i]) {
			return
		}
		h.items[i], h.items[child] = h.items[child], h.items[i]
	}
}
