package zones

import (
	"fmt"
	"hash/fnv"
	"math"
	"sort"
	"time"
)

const (
	dayMs = 86_400_000 // also more than any offset

	// The calendar repeats after 400 years, and so does every zone once its last single change has passed.
	cycleMs     = 146_097 * dayMs
	cycleFromMs = 4_102_444_800_000 // 2100-01-01
)

// UTC needs no database.
var UTC = newZone(time.UTC)

// Zone is immutable. An instant is in Unix milliseconds. A local time is the instant at which a clock in UTC shows the
// same. Both must be well within the range of an int64.
type Zone struct {
	name    string
	periods []Period // in order, until after the first cycle
}

// Period is a time in which a zone's clocks are not changed.
type Period struct {
	FromMs, UntilMs int64 // the least and the greatest int64 stand for no bound
	OffsetMs        int64 // by which the clocks are ahead of UTC
}

// newZone lists the periods, because package time would parse the zone's rule again for most instants.
func newZone(l *time.Location) *Zone {
	at := time.Time{}.In(l)
	periods := []Period{{math.MinInt64, math.MaxInt64, offsetMs(at)}}
	for at.UnixMilli() < cycleFromMs+cycleMs+366*dayMs {
		_, end := at.ZoneBounds()
		if end.IsZero() {
			break
		}
		if !end.After(at) { // it ends a leap year a day early
			end = at.Add(24 * time.Hour)
		}
		at = end
		if last := &periods[len(periods)-1]; offsetMs(at) != last.OffsetMs {
			last.UntilMs = at.UnixMilli()
			periods = append(periods, Period{at.UnixMilli(), math.MaxInt64, offsetMs(at)})
		}
	}
	return &Zone{l.String(), periods}
}

func offsetMs(at time.Time) int64 {
	_, seconds := at.Zone()
	return int64(seconds) * 1000
}

// Name is spelt as in the database.
func (z *Zone) Name() string { return z.name }

// Digest differs between zones that have other offsets at any time. Saved states depend on it, so how it is made must
// not change.
func (z *Zone) Digest() string {
	h := fnv.New64a()
	for _, p := range z.periods {
		fmt.Fprintln(h, p.FromMs, p.OffsetMs)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// At returns the period of an instant.
func (z *Zone) At(ms int64) Period {
	var shiftMs int64
	if repeats := z.periods[len(z.periods)-1].FromMs > cycleFromMs; repeats && ms > cycleFromMs {
		shiftMs = (ms - cycleFromMs) / cycleMs * cycleMs
	}
	p := z.periods[sort.Search(len(z.periods), func(i int) bool { return z.periods[i].UntilMs > ms-shiftMs })]
	return Period{p.FromMs + shiftMs, p.UntilMs + shiftMs, p.OffsetMs}
}

// Instant converts a local time as DuckDB and PostgreSQL do. Of one that occurs twice it takes the second, and one that
// is skipped is read with the offset before the change.
func (z *Zone) Instant(localMs int64) int64 {
	p := z.At(localMs + dayMs)
	for localMs-p.OffsetMs < p.FromMs {
		p = z.At(p.FromMs - 1)
	}
	return localMs - p.OffsetMs
}

// Reaches returns the first instant at which the clocks show a local time, or a later one.
func (z *Zone) Reaches(localMs int64) int64 {
	p := z.At(localMs - dayMs)
	for localMs-p.OffsetMs >= p.UntilMs {
		p = z.At(p.UntilMs)
	}
	return max(localMs-p.OffsetMs, p.FromMs)
}
