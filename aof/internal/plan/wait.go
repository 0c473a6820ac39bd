package plan

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// When a pass is put off. Whatever dies meanwhile need not be copied, but the dead data keeps its space.

const (
	// CompressLateFactor says that a segment is compressed at the latest when it is n times as old as it had to be.
	CompressLateFactor = 4

	deathParts = 8 // deaths count in parts of 1/n of a segment's live data

	// To spare the copying of a byte, a dead one may stay for n times the segment's age. Copying moves each byte three
	// times, since it is read, written, and later freed. Age is the measure of time, so that one rule serves a log that
	// keeps a minute and one that keeps a year.
	waitCostMax = 4
	ageMin      = 20 * time.Second // retention moves its floors only every few seconds

	// A death that is late is still expected for 1/n of the segment's age. Retention steps by a 64th of what it keeps,
	// but a topic that is written or trimmed once a day steps once a day.
	lateDivisor = 4
	lateMin     = 20 * time.Second
	lateMax     = 48 * time.Hour
)

// Death says that a share of a segment's live bytes is expected to die.
type Death struct {
	In    time.Duration // negative if it is late
	Share float64
}

// Condense returns the few deaths that the planner needs of a segment's, in order of time. It sorts all.
func Condense(all []Death) (few []Death) {
	slices.SortFunc(all, func(a, b Death) int { return cmp.Compare(a.In, b.In) })
	share := 0.0
	for _, d := range all {
		share += d.Share
		if share*deathParts >= 1 {
			few, share = append(few, Death{d.In, share}), 0
		}
	}
	return few
}

// lateness is for how long a death is still expected after its time.
func (s *Segment) lateness() time.Duration { return min(max(s.Age/lateDivisor, lateMin), lateMax) }

// diesWithin reports whether some of the segment is expected to die within d.
func (s *Segment) diesWithin(d time.Duration) bool {
	return slices.ContainsFunc(s.Deaths, func(x Death) bool { return x.In > -s.lateness() && x.In <= d })
}

// Dying reports whether a part of the segment is about to die, so that it is no use to measure what is live.
func (s *Segment) Dying() bool { return s.diesWithin(s.lateness()) }

// waitCost is the space and time that the best wait takes for the copying that it spares; see waitCostMax. To wait for
// compression spares a whole pass.
func (st State) waitCost(s *Segment) float64 {
	held := float64(max(s.Gain(), s.Live/DeadDivisor)) // a small file has a cost even if nothing in it is dead
	cost := func(d time.Duration, share float64) float64 {
		return held * max(d, time.Second).Seconds() / (share * float64(s.Live) * max(s.Age, ageMin).Seconds())
	}
	least, share := math.Inf(1), 0.0
	for _, d := range s.Deaths {
		if d.In > -s.lateness() {
			share += d.Share
			least = min(least, cost(d.In, share))
		}
		if d.In > -s.lateness() && d.In <= 0 {
			least = min(least, waitCostMax) // it can go at any moment
		}
	}
	if s.Compressible && !s.due() && st.Wasteful(s) {
		least = min(least, cost(s.CompressIn, 1))
	}
	return least
}

// waits reports whether the pass over a segment should be put off, if the disk can afford that.
func (st State) waits(s *Segment) bool {
	if !s.due() {
		return s.rewritable() && st.waitCost(s) <= waitCostMax
	}
	left := st.compressLatestIn(s)
	return st.Space == Ample && left > 0 && (s.diesWithin(left) || (s.Kept && st.Wasteful(s)))
}

func (st State) compressLatestIn(s *Segment) time.Duration {
	return s.CompressIn + (CompressLateFactor-1)*min(st.CompressAfter, math.MaxInt64/CompressLateFactor)
}

// waitEnds is the least time for which a segment goes on waiting if nothing happens. A wait only gets cheaper, until
// what it is for is due or too late.
func (st State) waitEnds(s *Segment) time.Duration {
	least := time.Duration(math.MaxInt64)
	if s.due() {
		least = st.compressLatestIn(s)
	} else if s.Compressible {
		least = s.CompressIn
	}
	for _, d := range s.Deaths {
		if left := d.In + s.lateness(); left > 0 {
			least = min(least, left)
		}
	}
	return least
}

// limitWaiting ends the costliest waits, until the disk can afford the others, and the dead data that stays is no more
// than the live data and a segment.
func (st State) limitWaiting(segs []Segment, actions []action) {
	type waiter struct {
		i    int
		cost float64
	}
	var waiters []waiter
	spare := st.SegmentBytes
	for i := range segs {
		s := &segs[i]
		spare += s.onDisk(s.Live)
		if actions[i] == wait && (s.due() || st.worthRewriting(s)) {
			waiters = append(waiters, waiter{i, st.waitCost(s)})
		}
		if !s.Kept && !st.worthRewriting(s) {
			spare -= s.onDisk(s.Gain())
		}
	}
	affordable := st.WaitingBytes
	slices.SortStableFunc(waiters, func(a, b waiter) int { return cmp.Compare(a.cost, b.cost) })
	for _, w := range waiters {
		s, dead := &segs[w.i], int64(0)
		if st.worthRewriting(s) {
			dead = s.onDisk(s.Gain())
		}
		held := dead
		if s.due() {
			held = s.Stored // compression may free nearly all
		}
		if (dead > 0 && dead > spare) || held > affordable {
			actions[w.i] = st.atOnce(s)
		} else {
			spare, affordable = spare-dead, affordable-held
		}
	}
}
