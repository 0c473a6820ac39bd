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

const (
	expiringFrontDivisor = 16 // the oldest 1/n of a stream whose floor has moved is about to expire
	forecastStepDivisor  = 64 // a forecast is replaced when what is expected to die has changed by 1/n
)

// Run is the messages of one stream in one segment, and the times between which they were written.
type Run struct {
	Stream record.Stream
	Range
	FirstMs, LastMs uint64
	StreamEndMs     uint64 // the stream has had no message since
}

// ExpiryFunc returns how long it will take until retention has dropped all of a run; false if it never will.
type ExpiryFunc func(Run) (time.Duration, bool)

// forecast is replaced only when some of it has come true, or other deaths in its segment have shown more to come. So
// one that is wrong runs out, even if a few records die all the time.
type forecast struct {
	at     time.Time
	alive  uint64  // records when it was last checked; 0: there is no forecast
	dying  float64 // bytes that are expected to die
	deaths []plan.Death
}

// deaths returns what is expected of a segment of which w is alive.
func (r *reclaimer) deaths(s *segment, w *liveEstimate, live Liveness, o *ReclaimOptions) []plan.Death {
	if o.Floors == nil {
		return nil
	}
	if f := &s.forecast; f.alive == 0 || w.alive < f.alive {
		runs, _ := r.l.table(s) // without it nothing is expected to die
		next := r.predict(s, runs, live, o)
		if len(f.deaths) == 0 || math.Abs(next.dying-f.dying) >= f.dying/forecastStepDivisor {
			*f = next
		}
		f.alive = w.alive
	}
	deaths := slices.Clone(s.forecast.deaths)
	for i := range deaths {
		deaths[i].In -= o.Now.Sub(s.forecast.at)
	}
	return deaths
}

func (r *reclaimer) predict(s *segment, runs []*format.StreamRun, live Liveness, o *ReclaimOptions) forecast {
	var deaths []plan.Death
	all, dying := 0.0, 0.0
	for _, run := range runs {
		alive := min(live.Count(run.Stream, run.First, run.Next), run.Messages)
		bytes := float64(run.Bytes) * float64(alive) / float64(run.Messages)
		all += bytes
		switch {
		case alive == 0:
		case r.atFloor(run, o.Floors):
			deaths = append(deaths, plan.Death{Share: bytes})
		case o.Expiry != nil:
			times := Run{run.Stream, Range{run.First, run.Next}, s.bornMs(), s.MaxTime, r.l.streamEndMs(run.Stream)}
			if in, ok := o.Expiry(times); ok {
				deaths = append(deaths, plan.Death{In: max(in, 0), Share: bytes})
			}
		}
	}
	for i := range deaths {
		dying += deaths[i].Share
		deaths[i].Share /= all
	}
	return forecast{at: o.Now, dying: dying, deaths: plan.Condense(deaths)}
}

// streamEndMs is the time of the last frame in the newest segment that has messages of a stream, or 0.
func (l *Log) streamEndMs(id record.Stream) uint64 {
	u, ok := l.Stream(id)
	if !ok {
		return 0
	}
	sp, ok := l.index.getOrAdd(id).find(u.Next - 1)
	if !ok {
		return 0
	}
	s := sp.seg
	if y := s.proxyOf; y != nil {
		s = y.members[slices.Max(y.Holders(id))]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.MaxTime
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
