package query

// joinDue says that a message is finalized when the horizon has passed dueMs.
type joinDue struct {
	dueMs int64
	slot  int32
}

// dueQueue is a priority queue. Most messages are due after all earlier ones of their side, so they go to the end of
// that side's run, which takes constant time. Only the others go into a heap.
type dueQueue struct {
	runs [2]dueRun
	heap paged[joinDue]
	len  int32

	first joinDue // of all, unless it is empty
}

// at counts through the runs and then the heap.
func (q *dueQueue) at(i int32) *joinDue {
	for side := range q.runs {
		run := &q.runs[side]
		if i < run.count() {
			return run.at(run.head + i)
		}
		i -= run.count()
	}
	return q.heap.at(i)
}

// footprint takes how many of its messages have not left.
func (q *dueQueue) footprint(waiting int32) footprint {
	return q.heap.footprint(waiting).plus(q.runs[leftSide].footprint(0)).plus(q.runs[rightSide].footprint(0))
}

// dueRun is sorted.
type dueRun struct {
	paged[joinDue]
	head int32 // those before it have been taken
}

func (r *dueRun) count() int32 { return r.len - r.head }

// dropFirst reuses the space before the head once that is a page, or more than the rest.
func (r *dueRun) dropFirst() {
	r.head++
	switch {
	case r.head == pageItems:
		page := r.pages[0]
		r.pages[copy(r.pages, r.pages[1:])] = page
	case r.head >= r.count():
		for i := range r.count() {
			*r.at(i) = *r.at(r.head + i)
		}
	default:
		return
	}
	r.len, r.head = r.count(), 0
}

// dueCursor goes through both runs in the order in which their messages are due, and then through the heap.
type dueCursor struct {
	inRun  [2]int32
	inHeap int32
}

// next must not be called after the last.
func (c *dueCursor) next(b *joinBuffer) joinDue {
	var first *joinDue
	var from int
	for side := range b.due.runs {
		if run := &b.due.runs[side]; c.inRun[side] < run.count() {
			if d := run.at(run.head + c.inRun[side]); first == nil || b.earlier(*d, *first) {
				first, from = d, side
			}
		}
	}
	if first == nil {
		c.inHeap++
		return *b.due.heap.at(c.inHeap - 1)
	}
	c.inRun[from]++
	return *first
}

// earlier reports whether x is finalized before y. It is a total order that does not know slots: what is saved and
// restored is finalized in the same order.
func (b *joinBuffer) earlier(x, y joinDue) bool {
	if x.dueMs != y.dueMs {
		return x.dueMs < y.dueMs
	}
	return b.winsTie(x.slot, y.slot)
}

// winsTie is apart from earlier so that the compiler inlines that.
func (b *joinBuffer) winsTie(x, y int32) bool {
	e, f := b.entries.at(x), b.entries.at(y)
	if e.timeMs != f.timeMs {
		return e.timeMs < f.timeMs
	}
	if e.side != f.side {
		return e.side < f.side
	}
	return e.orderOffset(f) < 0
}

// push puts a message into the queue.
func (b *joinBuffer) push(d joinDue) {
	b.noteQueued(d)
	run := &b.due.runs[b.entries.at(d.slot).side]
	if run.count() == 0 || b.earlier(*run.at(run.len - 1), d) {
		run.push(d)
	} else {
		b.raise(d, b.due.heap.push(d))
	}
}

// noteQueued is for a message that is about to get its place in the queue.
func (b *joinBuffer) noteQueued(d joinDue) {
	q := &b.due
	if q.len == 0 {
		b.longestMs = 0
	}
	if q.len == 0 || b.earlier(d, q.first) {
		q.first = d
	}
	q.len++
	b.longestMs = max(b.longestMs, d.dueMs-b.entries.at(d.slot).timeMs)
}

// pop takes the first out of the queue, which is not empty.
func (b *joinBuffer) pop() {
	q := &b.due
	if q.heap.len > 0 && q.heap.at(0).slot == q.first.slot {
		b.popHeap()
	} else {
		q.runs[b.entries.at(q.first.slot).side].dropFirst()
	}
	q.len--
	found := q.heap.len > 0
	if found {
		q.first = *q.heap.at(0)
	}
	for side := range q.runs {
		if run := &q.runs[side]; run.count() > 0 && (!found || b.earlier(*run.at(run.head), q.first)) {
			q.first, found = *run.at(run.head), true
		}
	}
}

// requeue fills the queue again with those that keep accepts, which may change when they are due. It takes no second
// queue, because each part is written no faster than it is read.
func (b *joinBuffer) requeue(keep func(joinDue) (joinDue, bool)) {
	q := &b.due
	inHeap := q.heap.len
	q.len, q.heap.len = 0, 0
	for i := range inHeap {
		if d, ok := keep(*q.heap.at(i)); ok {
			b.noteQueued(d)
			b.raise(d, q.heap.push(d))
		}
	}
	for side := range q.runs {
		run := &q.runs[side]
		from, to := run.head, run.len
		run.head, run.len = 0, 0
		for i := from; i < to; i++ {
			if d, ok := keep(*run.at(i)); ok {
				b.push(d)
			}
		}
	}
}

// raise puts d into the vacant place i of the heap, or above it.
func (b *joinBuffer) raise(d joinDue, i int32) {
	for i > 0 {
		parent := (i - 1) / 2
		if !b.earlier(d, *b.due.heap.at(parent)) {
			break
		}
		*b.due.heap.at(i) = *b.due.heap.at(parent)
		i = parent
	}
	*b.due.heap.at(i) = d
}

// popHeap takes the first out of the heap, which is not empty.
//
// The vacancy sinks to the bottom, and the last message rises from there. It mostly belongs near the bottom, so that
// halves the comparisons.
func (b *joinBuffer) popHeap() {
	h := &b.due.heap
	last, i := h.pop(), int32(0)
	for vacant := h.at(0); i < h.len/2; {
		i = 2*i + 1
		child := h.at(i)
		if i+1 < h.len {
			if other := h.at(i + 1); b.earlier(*other, *child) {
				i, child = i+1, other
			}
		}
		*vacant, vacant = *child, child
	}
	b.raise(last, i)
}
