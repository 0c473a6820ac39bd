package query

// In a pipeline, a message of an outer side has a deadline: its time plus its side's bound. When the watermark passes
// that, a message without a partner gets its row. It stays in the buffer as long as any other, so that a message which
// comes out of order is late only if it would have been its partner.
//
// The buffer's queue has such a message twice in a row, first for its deadline.

// hasDeadlines reports whether some rows come with the watermark.
func (j *Join) hasDeadlines() bool {
	return j.outer[leftSide] || j.outer[rightSide] || (j.program != nil && j.program.Grouped)
}

// waitMs is how far the watermark passes a message of a side before it can have no further row.
func (j *joiner) waitMs(side uint8) int64 {
	if j.deadlines || !j.hasDeadlines() {
		return j.boundMs[side]
	}
	return 2 * j.sizeMs
}

func (j *joiner) awaitsDeadline(e *joinEntry) bool {
	return j.deadlines && j.outer[e.side] && !e.settled
}

// dueMs is the horizon after which e is looked at next.
func (j *joiner) dueMs(e *joinEntry) int64 {
	if j.awaitsDeadline(e) {
		return e.timeMs + j.boundMs[e.side] - j.sizeMs
	}
	return e.timeMs + j.sizeMs
}

// settle deals with the first of the queue, whose deadline has passed. False: emit had no space.
func (j *joiner) settle(slot int32) bool {
	e := j.buf.entries.at(slot)
	if !e.matched && (!j.once || j.nearest(slot) == none) {
		if !j.emitUnmatched(e, j.buf.key(slot), j.buf.shown(slot)) {
			return false
		}
		j.buf.match(e)
		e.reported = true
	}
	e.settled = true
	j.buf.pop()
	j.buf.push(joinDue{j.dueMs(e), slot})
	return true
}

// missesDeadline reports whether e would be the partner of a message that has its row without one. If ok is
// false, proceeds has ended the search.
func (j *joiner) missesDeadline(e *joinEntry, r *sideReader) (missed, ok bool) {
	if !j.deadlines || !j.outer[1-e.side] || e.timeMs >= j.horizon+j.sizeMs {
		return false, true
	}
	g := j.buf.find(j.buf.hash(r.key), r.key)
	if g == none {
		return false, true
	}
	shown := r.render(j.missingEmpty)
	for slot := j.buf.from(g, 1-e.side, e.timeMs-j.sizeMs); slot != none; slot = j.buf.after(slot) {
		switch o := j.buf.entries.at(slot); {
		case o.timeMs > e.timeMs+j.sizeMs:
			return false, true
		case !o.reported:
		case j.accepts == nil || j.accepts(j.pairOf(e, shown, slot)):
			return true, true
		case j.proceeds != nil && !j.proceeds():
			return false, false
		}
	}
	return false, true
}

// reschedule orders the queue by the deadlines of the present definition. Messages that were put off keep their place.
func (j *joiner) reschedule() {
	j.buf.requeue(func(d joinDue) (joinDue, bool) {
		if e := j.buf.entries.at(d.slot); !j.buf.hasLeft(d) && d.dueMs <= e.timeMs+j.sizeMs {
			d.dueMs = j.dueMs(e)
		}
		return d, true
	})
}

// Upgrade implements Windowed.
func (o *joinOperator) Upgrade() bool {
	if o.deadlines {
		return false
	}
	o.deadlines = true
	o.rules.upgrade()
	o.reschedule()
	return true
}

// Upgrade implements Windowed.
func (o *selectJoinOperator) Upgrade() bool {
	o.rest.Upgrade()
	return o.joinOperator.Upgrade()
}
