package aof

import (
	"slices"

	"ayder/aof/internal/format"
)

// summaryWeights is what Reclaim has last found in the members of a summary. Weighing them again means reading their
// stream tables, which is done only if the summary's own runs show a change. Under reclaimer.mu.
type summaryWeights struct {
	members []weight
	seen    decay  // when they were weighed
	pass    uint64 // in which they were
	checked uint64 // the last pass that has looked for a change
	rough   bool   // one of them still lacks its sample, or the pass has ended early
}

// decay is about how many bytes of a summary are dead, and how many are about to expire.
type decay struct{ dead, expiring float64 }

// allAlive is the weights of a summary in which nothing has died.
func allAlive(totals []format.Total) summaryWeights {
	members := make([]weight, len(totals))
	for i, t := range totals {
		members[i] = weight{all: t.Bytes, whole: t.Bytes, alive: t.Messages, sections: float64(t.Sections)}
	}
	return summaryWeights{members: members}
}

func (r *reclaimer) decayOf(y *summary, live Liveness, floors Floors) (d decay) {
	for i := range y.Runs {
		run := &y.Runs[i]
		offsets := run.Next - run.First
		d.dead += float64(run.Bytes) * float64(offsets-live.Count(run.Stream, run.First, run.Next)) / float64(offsets)
		d.expiring += r.expiringBytes(run, floors)
	}
	return d
}

// reweighSummaries weighs the summaries in which much has died. A few keys may die in all of them all the time, so
// those with small changes take turns, one in each pass, unless o sets no limit to reading.
func (r *reclaimer) reweighSummaries(segs []*segment, live Liveness, o *ReclaimOptions, done *Reclaimed) error {
	r.passes++
	var next *summary
	for _, s := range segs {
		y := s.summary.Load()
		if y == nil || y.members[0] != s {
			continue
		}
		now := r.decayOf(y, live, o.Floors)
		y.weights.checked = r.passes
		switch died := now.dead - y.weights.seen.dead; {
		case now == y.weights.seen && !y.weights.rough:
		case o.SampleBytes == 0 || died < 0 || died >= float64(r.l.o.SegmentBytes/urgentDeadShare):
			if err := r.reweigh(y, live, o); err != nil {
				return err
			}
		case next == nil || y.weights.pass < next.weights.pass:
			next = y
		}
	}
	if next == nil {
		return nil
	}
	done.Postponed = true
	return r.reweigh(next, live, o)
}

func (r *reclaimer) reweigh(y *summary, live Liveness, o *ReclaimOptions) error {
	x := &y.weights
	x.seen, x.pass, x.rough = r.decayOf(y, live, o.Floors), r.passes, false
	for i, s := range y.members {
		w, weighed, err := r.weigh(s, live, o)
		if x.rough = x.rough || !weighed; err != nil {
			return err
		}
		w.partly = nil
		x.members[i] = w
	}
	return nil
}

// weightOf is weigh, but takes what a summary remembers. That nothing is alive it believes only of this pass: the
// segment is dropped for it, and an earlier pass may have been a dry one, with another Liveness.
func (r *reclaimer) weightOf(s *segment, live Liveness, o *ReclaimOptions) (w weight, done bool, err error) {
	if y := s.summary.Load(); y != nil && y.weights.checked == r.passes {
		if w = y.weights.members[slices.Index(y.members, s)]; w.alive > 0 || w.all == 0 || y.weights.pass == r.passes {
			return w, !y.weights.rough, nil
		}
	}
	return r.weigh(s, live, o)
}
