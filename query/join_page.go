package query

import (
	"iter"
	"math"
)

// What going on from the Resume offsets of a truncated result gives.
const (
	resumeExact       = "exact"       // the remaining rows, each once
	resumeOverlapping = "overlapping" // some messages are joined again
	resumeStalled     = "stalled"     // the same answer
)

const (
	anyLatenessMs    = 2 * timeMsMax // with which nothing is late, and nothing is forgotten
	joinWideningsMax = 4             // passes with more and more lateness, before one with any
)

// Run evaluates the join. It may range over each side several times, and must get the same messages each time. An
// error is a *RequestError: the join cannot be answered for these messages.
//
// A pass forgets messages older than the watermark. If it then meets a message that needed one of them, the join starts
// over with more lateness, so out-of-order input costs memory, not rows.
func (j *Join) Run(l Limits, left, right iter.Seq[*Message]) (*JoinResult, error) {
	r, err := j.pass(l, left, right, nil)
	if err != nil {
		return nil, err
	}
	// Offsets cannot tell the next page which messages of the other side have had a partner.
	if !j.once && !j.outer[1-j.driver()] {
		if r, err = r.page(left, right); err != nil {
			return nil, err
		}
	}
	if w, ok := r.watermark(); ok {
		w += r.latenessMs - j.latenessMs
		r.found.WatermarkMs = &w
	}
	return &r.found, nil
}

// driver is the side by which the join is cut into pages.
func (j *Join) driver() uint8 {
	if j.outer[rightSide] {
		return rightSide
	}
	return leftSide
}

// pass runs the join with as much lateness as its messages turn out to need. prepare, if not nil, is given each run
// before it begins.
func (j *Join) pass(l Limits, left, right iter.Seq[*Message], prepare func(*joinRun)) (*joinRun, error) {
	wider := *j
	for n := 0; ; n++ {
		r := newJoinRun(&wider, l)
		if prepare != nil {
			prepare(r)
		}
		if _, err := r.run(left, right); err != nil || !r.dropped() {
			r.disordered = r.disordered || n > 0
			return r, err
		}
		wider.latenessMs = min(4*r.disorderMs, anyLatenessMs)
		if n >= joinWideningsMax {
			wider.latenessMs = anyLatenessMs
		}
	}
}

// page returns a pass that can be resumed exactly, or r if that is unnecessary or impossible.
//
// A pass that runs out of space stops with a window full of messages that may lack rows, so resuming before them makes
// no progress. The result is then recomputed as a page: fewer messages of one side, the driver, each with all its rows.
func (r *joinRun) page(left, right iter.Seq[*Message]) (*joinRun, error) {
	j, side := *r.Join, r.driver()
	limit := &j.sides[side].limit
	for p, tries := r, 0; ; tries++ {
		switch {
		case !p.found.Truncated, p.stoppedBy == "time", p.feeds[1-side].limited:
			return r, nil
		case p.stoppedBy != "":
			scanned := p.tallies[side].scanned
			*limit = p.lastDriver
			if p.stoppedBy == "memory" || tries > 1 {
				*limit = scanned / 2
			}
			if *limit == 0 {
				return r, nil
			}
		case !p.disordered || p.latenessMs == anyLatenessMs:
			driver := [...]*JoinSideResult{&p.found.Left, &p.found.Right}[side]
			driver.Resume = driver.Next
			p.found.TruncatedBy, p.found.Resume = r.found.TruncatedBy, resumeExact
			return p, nil
		}
		if p.disordered { // a partner may be anywhere
			j.latenessMs = anyLatenessMs
		}
		j.driverFirst = j.latenessMs == anyLatenessMs
		p.buf = joinBuffer{} // one pass at a time has the memory
		var err error
		if p, err = j.pass(r.limits, left, right, nil); err != nil {
			return nil, err
		}
	}
}

// resume says what going on from a truncated pass gives, if that is not a page.
func (r *joinRun) resume() string {
	for side := range r.feeds {
		for partition, first := range r.feeds[side].first {
			if r.feeds[side].resume[partition] > first {
				return resumeOverlapping
			}
		}
	}
	return resumeStalled
}

// ordinal numbers the message that its side has read last, from 0.
func (t *sideStats) ordinal() int32 { return int32(min(t.scanned-1, math.MaxInt32)) }
