package broker

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/netpoll"
	"ayder/test/testkit"
)

// Timers are set, moved and stopped at random. The earliest is always first, each knows its slot, and they fire in
// order.
func TestTimersAgainstAModel(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 7))
		l := &Loop{net: new(netpoll.Loop), shard: new(engine.Shard)}
		all, set := make([]Timer, 40), map[*Timer]int64{}
		var fired []int64
		for range 2000 {
			timer := &all[rng.IntN(len(all))]
			at := 1 + rng.Int64N(50)
			if rng.IntN(3) == 0 {
				l.StopTimer(timer)
				delete(set, timer)
			} else {
				l.SetTimer(timer, at, func(int64) { fired = append(fired, at) })
				set[timer] = at
			}
			if len(l.timers) != len(set) {
				t.Fatalf("%d timers, want %d", len(l.timers), len(set))
			}
			for i, timer := range l.timers {
				if timer.slot != i+1 || timer.at != set[timer] || timer.at < l.timers[0].at {
					t.Fatalf("timer %d is for %d and has slot %d", i, timer.at, timer.slot)
				}
			}
		}
		l.fireTimers(50)
		if !slices.Equal(fired, slices.Sorted(maps.Values(set))) {
			t.Fatal(fired)
		}
	}
}

// netpoll remembers only the earliest wish for a wake-up. Nothing else wakes these loops for an hour, so a later wish
// that is not repeated is never met. A slow machine can only make this test weaker.
func TestWakeUpAfterAnEarlierOne(t *testing.T) {
	const earlier, laterMs = int64(50 * time.Millisecond), 200
	quiet := func(o *Options) { o.RetentionNs = int64(time.Hour) }

	t.Run("commit deadline", func(t *testing.T) {
		f := newFixture(t, 1, quiet)
		p := f.create("t", 1).Partition(0)
		f.hold()
		f.append(p, "v")
		told := make(chan error, 1)
		f.on(p.Stream(), func(l *Loop) {
			l.net.WakeAt(netpoll.Now() + earlier)
			to := errorFunc(func(err error) { told <- err })
			l.Park(l.LastBatch(), Waiter{To: to, Deadline: netpoll.Now() + laterMs*1e6})
		})
		testkit.Eventually(f.t, "the deadline", func() bool { return len(told) > 0 })
		if err := <-told; !errors.Is(err, problem.CommitTimeout) {
			t.Error(err)
		}
	})

	t.Run("key expiry", func(t *testing.T) {
		f := newFixture(t, 1, quiet)
		testkit.Must(f.t, f.withKey("n", func(l *Loop, k Key) (Write, error) {
			l.net.WakeAt(netpoll.Now() + earlier)
			return l.keys.Put(k, nil, engine.KVOptions{TTLMs: laterMs}, nil)
		}))
		testkit.Eventually(f.t, "the expiry", func() bool { return f.Engine().KVKeys() == 0 })
	})
}

func TestTimersThatAreDueAtOnceFireOverManyTurns(t *testing.T) {
	l, fired := &Loop{net: new(netpoll.Loop), shard: new(engine.Shard)}, 0
	all := make([]Timer, 10*timersPerTurn)
	for i := range all {
		l.SetTimer(&all[i], 1, func(int64) { fired++ })
	}
	for turn := 1; turn <= 10; turn++ {
		if more := l.fireTimers(1); fired != turn*timersPerTurn || more != (turn < 10) {
			t.Fatalf("%d have fired in %d turns; more: %v", fired, turn, more)
		}
	}
}
