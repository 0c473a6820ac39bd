package aof

import (
	"slices"

	"ayder/aof/internal/format"
	"ayder/aof/internal/plan"
)

// summaryEstimates is what Reclaim has last found in the members of a summary. Estimating that again means reading
// their stream tables, which is done only if the summary's own runs show a change. Under reclaimer.mu.
type summaryEstimates struct {
	members    []liveEstimate
	seen       float64 // deadBytes when they were estimated
	pass       uint64  // in which they were
	checked    uint64  // the last pass that has looked for a change
	incomplete bool    // one of them still lacks its sample, or the pass has ended early
}

// estimatesFor keeps dry passes apart. They have another Liveness, so each kind would undo what the other has found.
func (y *summary) estimatesFor(o *ReclaimOptions) *summaryEstimates {
	if o.Dry {
		return &y.dryEstimates
	}
	return &y.estimates
}

// allAlive is the estimates of a summary in which nothing has died.
func allAlive(totals []format.Total) summaryEstimates {
	members := make([]liveEstimate, len(totals))
	for i, t := range totals {
		members[i] = liveEstimate{all: t.Bytes, whole: t.Bytes, alive: t.Messages, sections: float64(t.Sections)}
		members[i].counted = float64(t.Bytes)
	}
	return summaryEstimates{members: members}
}

// deadBytes is about how many bytes of a summary are dead or already gone.
func (y *summary) deadBytes(live Liveness) (bytes float64) {
	for i := range y.Runs {
		run := &y.Runs[i]
		dead := run.Next - run.First - live.Count(run.Stream, run.First, run.Next)
		bytes += float64(run.Bytes) * float64(dead) / float64(run.Messages)
	}
	return bytes
}

// reestimateSummaries renews the estimates of the summaries in which much has died. A few keys may die in all of them
// all the time, so those with small changes take turns, one in each pass, unless o sets no limit to reading or the disk
// lacks space.
func (r *reclaimer) reestimateSummaries(segs []*segment, live Liveness, o *ReclaimOptions, done *Reclaimed) error {
	r.passes++
	all := o.SampleBytes == 0 || o.state.Space != plan.Ample
	var next *summary
	for _, s := range segs {
		y := s.summary.Load()
		if y == nil || y.members[0] != s {
			continue
		}
		x, now := y.estimatesFor(o), y.deadBytes(live)
		x.checked = r.passes
		switch died := now - x.seen; {
		case now == x.seen && !x.incomplete:
		case all || died < 0 || died >= float64(r.l.o.SegmentBytes/plan.ShortDeadDivisor):
			if err := r.reestimate(y, live, o); err != nil {
				return err
			}
		case next == nil || x.pass < next.estimatesFor(o).pass:
			next = y
		}
	}
	if next == nil {
		return nil
	}
	done.Postponed = true
	return r.reestimate(next, live, o)
}

func (r *reclaimer) reestimate(y *summary, live Liveness, o *ReclaimOptions) error {
	x := y.estimatesFor(o)
	x.seen = y.deadBytes(live)
	x.pass = r.passes
	x.incomplete = false
	for i, s := range y.members {
		w, complete, err := r.estimateLive(s, live, o)
		x.incomplete = x.incomplete || !complete
		if err != nil {
			return err
		}
		w.partly = nil
		x.members[i] = w
	}
	return nil
}

// cachedEstimate is estimateLive, but takes what a summary remembers. That nothing is alive it believes only of this
// pass: the segment is dropped for it, and an earlier pass may have had another Liveness.
func (r *reclaimer) cachedEstimate(
	s *segment, live Liveness, o *ReclaimOptions,
) (w liveEstimate, done bool, err error) {
	if y := s.summary.Load(); y != nil && y.estimatesFor(o).checked == r.passes {
		x := y.estimatesFor(o)
		if w = x.members[slices.Index(y.members, s)]; w.alive > 0 || w.all == 0 || x.pass == r.passes {
			return w, !x.incomplete, nil
		}
	}
	return r.estimateLive(s, live, o)
}
