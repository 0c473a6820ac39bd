package broker

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"ayder/internal/record"
	"ayder/netpoll"
)

// Writes that do not wait for answers would only be delayed if the loop slept for them.
func TestWritesAtTheirOwnPaceAreNoClosedLoop(t *testing.T) {
	const commits, commitNs = 20_000, 1e6
	r := rand.New(rand.NewPCG(1, 2))
	for pace, gap := range map[string]func() float64{"even": func() float64 { return 1 }, "random": r.ExpFloat64} {
		for _, perCommit := range []float64{0.5, 1, 1.5, 2, 3, 4, 5, 10, 50} {
			var c closedLoop
			var now, next float64
			open, mistaken := 1, 0
			for range commits {
				inFlight, took := open, commitNs*(0.75+r.Float64()/2)
				if open == 0 {
					now, inFlight, c.lastWrite = next, 1, int64(next)
					next += gap() * commitNs / perCommit
				}
				for now, open = now+took, 0; next < now; next += gap() * commitNs / perCommit {
					open, c.lastWrite = open+1, int64(next)
				}
				if c.observe(inFlight+open, int64(took), int64(now)) {
					mistaken++
				}
			}
			if mistaken > commits/200 {
				t.Errorf("%s, %v writes per commit: mistaken after %d of %d commits", pace, perCommit, mistaken, commits)
			}
		}
	}
}

func TestWhichClientsTheLoopSleepsFor(t *testing.T) {
	const ms = int64(time.Millisecond)
	for why, c := range map[string]struct {
		clients, bytes int
		took, wait     int64
		cluster        bool
	}{
		"a cluster":      {clients: 8, took: ms / 2, cluster: true, wait: ms},
		"a slow disk":    {clients: 8, took: 30 * ms, wait: closedLoopWaitMaxNs},
		"a quick disk":   {clients: 8, took: ms / 2},
		"a lone client":  {clients: 1, took: ms, cluster: true},
		"very many":      {clients: closedLoopClientsMax + 1, took: ms, cluster: true},
		"large messages": {clients: 8, bytes: closedLoopBytesMax, took: ms, cluster: true},
	} {
		l := &Loop{}
		if c.cluster {
			l.replicas = struct{ Replicated }{}
		}
		done := &commit{batch: record.NewBatch(), waiters: make([]Waiter, c.clients)}
		done.batch.Load(&record.Header{}, make([]byte, c.bytes))
		for range closedLoopScoreMin + 1 {
			if l.gathering.sleeps {
				t.Errorf("%s: sleeps before the clients are known", why)
			}
			l.gatherAfter(done, c.took)
		}
		if g := l.gathering; g.sleeps != (c.wait > 0) || g.sleeps && g.until != c.took+c.wait {
			t.Errorf("%s: %+v, want a wait of %d", why, g, c.wait)
		}
	}
}

func TestSleepingForClientsEnds(t *testing.T) {
	f := newFixture(t, 1)
	p := f.create("t", 1).Partition(0)
	expect := func(clients int, wait time.Duration) {
		f.on(p.Stream(), func(l *Loop) {
			l.gathering = gathering{expected: clients, until: netpoll.Now() + int64(wait), sleeps: true}
		})
	}

	expect(3, time.Hour)
	first, second := f.append(p, "a"), f.append(p, "b")
	f.on(p.Stream(), func(l *Loop) {
		if l.submitGathered(); l.openWaiters() != 2 {
			t.Error("the batch went without the third client")
		}
	})
	f.must(errors.Join(<-f.append(p, "c"), <-first, <-second))

	expect(3, 20*time.Millisecond)
	f.must(<-f.append(p, "the others have left"))

	expect(3, time.Hour)
	f.must(<-f.append(p, string(make([]byte, closedLoopBytesMax))))
}
