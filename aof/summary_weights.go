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

// weightsFor keeps dry passes apart. They have another Liveness, so each kind would undo what the other has found.
func (y *summary) weightsFor(o *ReclaimOptions) *summaryWeights {
	if o.Dry {
		return &y.dryWeights
	}
	return &y.weights
}

// decay is about how many bytes of a summary are dead or already gone, and how many are about to expire.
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
		dead := run.Next - run.First - live.Count(run.Stream, run.First, run.Next)
		d.dead += float64(run.Bytes) * float64(dead) / float64(run.Messages)
		d.expiring += r.expiringBytes(run, floors)
	}
	return d
}

// reweighSummaries weighs the summaries in which much has died. A few keys may die in all of them all the time, so
// those with small changes take turns, one in each pass, unless o sets no limit to reading or the disk is full.
func (r *reclaimer) reweighSummaries(segs []*segment, live Liveness, o *ReclaimOptions, done *Reclaimed) error {
	r.passes++
	all := o.SampleBytes == 0 || r.l.Full()
	var next *summary
	for _, s := range segs {
		y := s.summary.Load()
		if y == nil || y.members[0] != s {
			continue
		}
		x, now := y.weightsFor(o), r.decayOf(y, live, o.Floors)
		x.checked = r.passes
		switch died := now.dead - x.seen.dead; {
		case now == x.seen && !x.rough:
		case all || died < 0 || died >= float64(r.l.o.SegmentBytes/urgentDeadShare):
			if err := r.reweigh(y, live, o); err != nil {
				return err
			}
		case next == nil || x.pass < next.weightsFor(o).pass:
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
	x := y.weightsFor(o)
	x.seen, x.pass, x.rough = r.decayOf(y, live, o.Floors), r.passes, false
	for i, s := range y.members {
		w, weighed, err := r.weigh(s, live, o)
		x.rough = x.rough || !weighed
		if err != nil {
			return err
		}
		w.partly = nil
		x.members[i] = w
	}
	return nil
}

// weightOf is weigh, but takes what a summary remembers. That nothing is alive it believes only of this pass: the
// segment is dropped for it, and an earlier pass may have had another Liveness.
func (r *reclaimer) weightOf(s *segment, live Liveness, o *ReclaimOptions) (w weight, done bool, err error) {
	if y := s.summary.Load(); y != nil && y.weightsFor(o).checked == r.passes {
		x := y.weightsFor(o)
		if w = x.members[slices.Index(y.members, s)]; w.alive > 0 || w.all == 0 || x.pass == r.passes {
			return w, !x.rough, nil
		}
	}
	return r.weigh(s, live, o)
}
