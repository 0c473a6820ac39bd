package pacing

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// medianWindow returns the window of a long replay beside commits that take 1 ms, a random time of about jitter, and
// the time in which the disk reads the window.
func medianWindow(t *testing.T, jitter time.Duration, bytesPerSecond int64) int64 {
	var sizes []int64
	synctest.Test(t, func(*testing.T) {
		var w window
		w.init()
		random := rand.New(rand.NewPCG(1, 2))
		commit := func(behind int64) {
			took := time.Millisecond + time.Duration(random.ExpFloat64()*float64(jitter)) +
				time.Duration(behind*int64(time.Second)/bytesPerSecond)
			time.Sleep(took)
			w.noteFull()
			w.note(commitKind(0), took)
		}
		for range 100 {
			commit(0)
		}
		w.noteBusy()
		for range 2000 {
			commit(w.size())
			sizes = append(sizes, w.size())
		}
	})
	slices.Sort(sizes)
	return sizes[len(sizes)/2]
}

// Busy cores make commits uneven. If that closed the window, a consumer that has fallen behind would never catch up.
func TestJitterOfCommitsDoesNotCloseTheWindow(t *testing.T) {
	if size := medianWindow(t, 2*time.Millisecond, 2e9); size < 512<<10 {
		t.Errorf("the window has %d bytes", size)
	}
}

func TestTheWindowDelaysCommitsByAboutTheirJitter(t *testing.T) {
	const bytesPerSecond = 125e6
	for _, jitter := range []time.Duration{0, 200 * time.Microsecond, 2 * time.Millisecond} {
		delay := time.Duration(medianWindow(t, jitter, bytesPerSecond)) * time.Second / bytesPerSecond
		if delay > time.Millisecond/delayDivisor+2*jitter {
			t.Errorf("with a jitter of %v, commits wait %v for reads", jitter, delay)
		}
	}
}

// replay has commits of 1 ms beside reads that keep a disk of 125 MB/s busy.
type replay struct{ window }

func beginReplay() *replay {
	r := new(replay)
	r.init()
	for range 100 {
		r.commit(0)
	}
	r.noteBusy()
	return r
}

func (r *replay) delay() time.Duration { return time.Duration(r.size()) * time.Second / 125e6 }

func (r *replay) commit(delay time.Duration) {
	time.Sleep(time.Millisecond + delay)
	r.noteFull()
	r.note(commitKind(0), time.Millisecond+delay)
}

func TestASlowPeriodDoesNotOpenTheWindowForTheRestOfAReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := beginReplay()
		for range 30 {
			r.commit(40 * time.Millisecond)
		}
		for range 1000 {
			r.commit(r.delay())
		}
		if r.delay() > 3*time.Millisecond {
			t.Errorf("commits wait %v for reads", r.delay())
		}
	})
}

// A commit may be several requests to the disk, so reads can delay one that has begun before them.
func TestAReplaysOwnDelaysAreNotJitter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := beginReplay()
		for i := range 200 {
			r.noteIdle()
			time.AfterFunc(time.Microsecond, r.noteBusy)
			r.commit(time.Duration(i%2) * r.delay())
			for range 10 {
				r.commit(r.delay())
			}
		}
		if r.delay() > 3*time.Millisecond {
			t.Errorf("commits wait %v for reads", r.delay())
		}
	})
}
