package congestion

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

// disk is a model in virtual time.
type disk struct {
	latency time.Duration
	jitter  float64       // the deviation of the latency's logarithm
	spacing time.Duration // between the beginnings of two writes
	iops    int           // it takes a tenth of them in each tenth of a second, and stalls for the rest of it
	stall   time.Duration // it does nothing for so long in each second

	free, slice time.Duration
	inSlice     int
}

// write returns when a write that comes now ends.
func (d *disk) write(now time.Duration, random *rand.Rand) time.Duration {
	const slice = 100 * ms
	begin := max(now, d.free, now.Truncate(time.Second)+d.stall)
	if d.iops > 0 {
		if begin >= d.slice+slice || d.inSlice == d.iops/10 {
			d.slice, d.inSlice = max(d.slice+slice, begin.Truncate(slice)), 0
		}
		d.inSlice++
		begin = max(begin, d.slice)
	}
	d.free = begin + d.spacing
	return begin + time.Duration(float64(d.latency)*math.Exp(d.jitter*random.NormFloat64()))
}

// outcome is that of the writes after the first second.
type outcome struct {
	p50, p90 time.Duration
	commits  float64 // a second
}

// run has writes come at random times for a while. It may be called again.
func run(w *Window, d *disk, rate int, from, to time.Duration) outcome {
	type flight struct {
		Commit
		ends   time.Duration
		writes []time.Duration
	}
	random, zero := rand.New(rand.NewPCG(1, uint64(from))), time.Unix(0, 0)
	var inFlight []flight
	var open, waits []time.Duration
	commits := 0
	for now, arrives := from, from; now < to; {
		if len(inFlight) > 0 && inFlight[0].ends <= arrives {
			f := inFlight[0]
			now, inFlight = max(now, f.ends), inFlight[1:]
			w.End(f.Commit, zero.Add(now))
			if now > from+time.Second {
				commits++
				for _, came := range f.writes {
					waits = append(waits, now-came)
				}
			}
		} else {
			now, open = arrives, append(open, arrives)
			arrives += time.Duration(random.ExpFloat64() * float64(time.Second) / float64(rate))
		}
		var ahead Load
		for _, f := range inFlight {
			ahead.Add(0, len(f.writes))
		}
		if len(open) > 0 && w.Admits(ahead, len(open)) {
			inFlight = append(inFlight, flight{w.Begin(zero.Add(now), ahead.Commits, 0), d.write(now, random), open})
			open = nil
		}
	}
	slices.Sort(waits)
	return outcome{waits[len(waits)/2], waits[len(waits)*9/10], float64(commits) / ((to - from).Seconds() - 1)}
}

func TestAWriteTakesAsLongAsALoneOneUntilTheDiskIsFull(t *testing.T) {
	for _, rate := range []int{50, 400, 5000} {
		for _, least := range []int{1, 2} {
			for _, d := range []disk{{latency: 8 * ms}, {latency: 8 * ms, stall: 40 * ms}, {latency: 20 * ms}} {
				got := run(New(least, 16), &d, rate, 0, 10*time.Second)
				if got.p50 > d.latency*11/10 || got.p90 > d.latency*12/10 {
					t.Errorf("%d a second, from %d, on %+v: %+v", rate, least, d, got)
				}
			}
		}
	}
}

func TestJitterDoesNotCloseTheWindow(t *testing.T) {
	d, same := disk{latency: 8 * ms, jitter: 0.3}, disk{latency: 8 * ms, jitter: 0.3}
	got, open := run(New(2, 16), &d, 400, 0, time.Minute), run(New(16, 16), &same, 400, 0, time.Minute)
	if got.p50 > open.p50*105/100 || got.p90 > open.p90*11/10 {
		t.Errorf("%+v, and with an open window %+v", got, open)
	}
}

func TestADiskWithoutDepthGetsNoMoreWrites(t *testing.T) {
	for _, rate := range []int{20, 100, 2000} {
		for _, least := range []int{1, 2} {
			serial := func() *disk { return &disk{latency: 10 * ms, spacing: 10 * ms} }
			got := run(New(least, 16), serial(), rate, 0, 2*time.Minute)
			fixed := run(New(least, least), serial(), rate, 0, 2*time.Minute)
			if got.commits > fixed.commits*1.01 || got.p50 > fixed.p50*102/100 || got.p90 > fixed.p90*105/100 {
				t.Errorf("%d a second: %+v, and with %d in flight %+v", rate, got, least, fixed)
			}
		}
	}
}

func TestALimitedDiskKeepsRoomForOthers(t *testing.T) {
	for _, d := range []disk{{latency: 8 * ms, iops: 1000}, {latency: 8 * ms, spacing: ms}} {
		got := run(New(2, 16), &d, 5000, 0, time.Minute)
		if got.commits > 850 || got.p90 > 2*d.latency {
			t.Errorf("on %+v: %+v", d, got)
		}
	}
}

func TestTheWindowFollowsADiskThatChanges(t *testing.T) {
	w, from := New(2, 16), time.Duration(0)
	for _, d := range []disk{
		{latency: 2 * ms}, {latency: 20 * ms}, {latency: 4 * ms, spacing: 4 * ms}, {latency: 8 * ms},
	} {
		run(w, &d, 1000, from, from+15*time.Second)
		got := run(w, &d, 1000, from+15*time.Second, from+20*time.Second)
		if got.p50 > d.latency*11/10+2*d.spacing {
			t.Errorf("on %+v: %+v", d, got)
		}
		from += 20 * time.Second
	}
}

func TestWhatIsAdmitted(t *testing.T) {
	w := New(2, 16)
	w.size.Store(4)
	for why, c := range map[string]struct {
		ahead   Load
		writers int
		want    bool
	}{
		"the first":             {Load{}, 0, true},
		"its share":             {Load{3, 0, 30}, 10, true},
		"less":                  {Load{3, 0, 30}, 9, false},
		"a full window":         {Load{4, 0, 4}, 100, false},
		"a second large commit": {Load{1, bytesMin, 1}, 1, true},
		"a third":               {Load{2, bytesMin, 2}, 1, false},
	} {
		if got := w.Admits(c.ahead, c.writers); got != c.want {
			t.Errorf("%s: %v", why, got)
		}
	}
}
