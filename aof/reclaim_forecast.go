package aof

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ayder/aof/internal/format"
	"ayder/aof/internal/plan"
	"ayder/internal/record"
)

// When the live data of a segment will die. A forecast only decides what is left for later. Nothing is taken for dead
// because of it.

// expiringFrontDivisor says that the oldest 1/n of a stream whose floor has moved is about to expire.
const expiringFrontDivisor = 16

// Run is the messages of one stream in one segment, and the times between which they were written.
type Run struct {
	Stream record.Stream
	Range
	FirstMs, LastMs uint64
}

// ExpiryFunc returns how long it will take until retention has dropped all of a run; false if it never will.
type ExpiryFunc func(Run) (time.Duration, bool)

// forecast is made anew only when something in its segment has died. So one that is wrong runs out.
type forecast struct {
	at     time.Time
	alive  uint64 // records at that time; 0: there is no forecast
	deaths []plan.Death
}

// deaths returns what is expected of a segment of which w is alive.
func (r *reclaimer) deaths(s *segment, w *liveEstimate, live Liveness, o *ReclaimOptions) []plan.Death {
	if o.Floors == nil {
		return nil
	}
	if f := &s.forecast; f.alive == 0 || w.alive < f.alive {
		runs, _ := r.l.table(s) // without it nothing is expected to die
		*f = forecast{o.Now, w.alive, r.predict(s, runs, live, o)}
	}
	deaths := slices.Clone(s.forecast.deaths)
	for i := range deaths {
		deaths[i].In -= o.Now.Sub(s.forecast.at)
	}
	return deaths
}

func (r *reclaimer) predict(s *segment, runs []*format.StreamRun, live Liveness, o *ReclaimOptions) []plan.Death {
	var deaths []plan.Death
	all := 0.0
	for _, run := range runs {
		alive := min(live.Count(run.Stream, run.First, run.Next), run.Messages)
		bytes := float64(run.Bytes) * float64(alive) / float64(run.Messages)
		all += bytes
		switch {
		case alive == 0:
		case r.atFloor(run, o.Floors):
			deaths = append(deaths, plan.Death{Share: bytes})
		case o.Expiry != nil:
			if in, ok := o.Expiry(Run{run.Stream, Range{run.First, run.Next}, s.bornMs(), s.MaxTime}); ok {
				deaths = append(deaths, plan.Death{In: max(in, 0), Share: bytes})
			}
		}
	}
	for i := range deaths {
		deaths[i].Share /= all
	}
	return plan.Condense(deaths)
}

// atFloor reports whether a run is just above a floor that has moved, which needs no policy: keys expire, and clients
// delete. It looks beyond the segment that a floor is in, because the partitions of a topic do not step together.
func (r *reclaimer) atFloor(run *format.StreamRun, floors Floors) bool {
	floor := floors(run.Stream)
	if floor == 0 || floor >= run.Next {
		return false
	}
	u, ok := r.l.Stream(run.Stream)
	return ok && run.First <= floor+(u.Next-floor)/expiringFrontDivisor
}

// bornMs is the time of the segment's first frame. A cluster's very first frames are Raft's own, which have none.
func (s *segment) bornMs() uint64 { return cmp.Or(s.MinTime, s.MaxTime) }

// age is that of a segment's first frame, by the log's own time.
func (r *reclaimer) age(s *segment) time.Duration { return between(s.bornMs(), r.l.LastTimeMs()) }

// between is the time from one stamp to another, which may be earlier. It does not overflow.
func between(fromMs, toMs uint64) time.Duration {
	const mostMs = math.MaxInt64 / int64(time.Millisecond)
	return time.Duration(min(max(int64(toMs-fromMs), -mostMs), mostMs)) * time.Millisecond
}
