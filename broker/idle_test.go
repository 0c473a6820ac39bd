package broker

import (
	"fmt"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func TestIdlePipelinesAreLeftAlone(t *testing.T) {
	const pipelines, partitions = 5, walkSteps / 2
	f := newFixture(t, 1)
	f.create("in", partitions)
	for i := range pipelines {
		f.pipeline(fmt.Sprint("p", i), `{"source":{"topic":"in"}}`)
	}
	count := func(l *Loop) (subscriptions, busy int) {
		for _, p := range l.pipelines.running {
			subscriptions += len(p.inputs)
			if p.busy {
				busy++
			}
		}
		return subscriptions, busy
	}
	f.on(Catalogue, func(l *Loop) {
		l.pipelines.stopAll()
		l.pipelines.reconcile()
		if n, _ := count(l); n != walkSteps {
			t.Errorf("%d subscriptions were made in one turn", n)
		}
	})
	testkit.Eventually(t, "the pipelines to be idle", func() (idle bool) {
		f.on(Catalogue, func(l *Loop) {
			if n, busy := count(l); n < pipelines*partitions || busy > 0 || l.pipelines.due {
				return
			}
			idle = true
			l.pipelines.reconcile()
			l.pipelines.topicChanges-- // as when another topic is created
			l.pipelines.reconcile()
			if _, busy := count(l); busy > 0 {
				t.Errorf("%d pipelines were given to a worker", busy)
			}
		})
		return idle
	})

	testkit.Must(t, f.call().DeleteTopic("p0"))
	testkit.Eventually(t, "a pipeline without its output to fail", func() bool {
		f.AdvanceTimers(time.Second)
		s, _ := f.call().Pipeline("p0")
		return s.State == stateFailed
	})
}

func TestFeedsAreLookedAtOnlyAfterATopicHasChanged(t *testing.T) {
	f := newFixture(t, 1)
	topic := f.create("t", 1).ID()
	f.on(Catalogue, func(l *Loop) {
		n, all := &l.notifier, make([]Subscription, watchedPerTurn+1)
		for i := range all {
			l.Subscribe(&all[i], record.Stream{Topic: topic, Partition: uint32(i)}, func() {})
		}
		for round, left := range []int{1, 0, 0} {
			n.watchTopics(0)
			if n.unwatched != left {
				t.Errorf("round %d leaves %d feeds", round, n.unwatched)
			}
		}
		l.Subscribe(new(Subscription), record.Stream{Topic: topic + 1}, func() {})
		n.watchTopics(0)
		if len(n.queue) != 1 {
			t.Error("a subscriber of a topic that was gone already is not notified")
		}
	})
}

// sweepNow begins a sweep once the last has ended, and returns how many groups it goes to.
func (f *fixture) sweepNow() (groups int) {
	testkit.Eventually(f.t, "the last sweep to end", func() (ended bool) {
		f.on(Catalogue, func(l *Loop) {
			qs := &l.queues
			if ended = !qs.sweep.running() && len(qs.dirty) == 0; ended {
				qs.beginSweep(l.net.Now())
				groups = len(qs.sweep.active) + len(qs.sweep.listed)
			}
		})
		return ended
	})
	return groups
}

func TestSweepsLeaveIdleQueueGroupsAlone(t *testing.T) {
	f := newFixture(t, 1)
	p := f.create("t", 1).Partition(0)
	testkit.Must(t, <-f.append(p, "leased", "waiting"))
	for _, group := range []string{"working", "unused"} {
		_, _, err := f.call().ConfigureQueue("t", group, false, func(*engine.QueueSettings) {})
		testkit.Must(t, err)
	}
	testkit.Must(t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		q, err := l.OpenQueue(&Request{Access: LeaderOnly}, []byte("t"), []byte("working"), false)
		if err != nil {
			return nil, err
		}
		got, err := q.Take(Take{Limit: 1, LeaseMs: 3_600_000}, func(*Delivery) {})
		return got.Batch, err
	}))
	testkit.Eventually(t, "a sweep that goes to no group", func() bool { return f.sweepNow() == 0 })
	f.on(Catalogue, func(l *Loop) {
		if l.queues.readAheadBytes != 0 {
			t.Errorf("an idle group keeps %d bytes", l.queues.readAheadBytes)
		}
		l.queues.sweep.untilFull = 1 << 30
	})

	_, _, err := f.call().DeleteBefore("t", 0, 2)
	testkit.Must(t, err)
	testkit.Eventually(t, "both groups to count what they have lost", func() bool {
		f.sweepNow()
		all, _, err := f.call().Queues("", 2)
		return err == nil && all[0].Totals.Expired == 2 && all[1].Totals.Expired == 1
	})
}

func TestQueueGroupsAreVisitedInSteps(t *testing.T) {
	f := newFixture(t, 1)
	l := f.loops[0]
	c, cancel := l.NewCall(Request{})
	defer cancel()
	visited := 0
	err := visitQueues(c, l, make([]int, 3*queuesVisitedPerTurn), func(int) {
		visited++
		cancel() // so that there is no second step
	})
	if err == nil || visited != queuesVisitedPerTurn {
		t.Errorf("%d groups in the first step: %v", visited, err)
	}
}

// Nothing else need give an idle loop another turn.
func TestTheTurnThatEndsASweepSetsTheNext(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	_, _, err := f.call().ConfigureQueue("t", "g", false, func(*engine.QueueSettings) {})
	testkit.Must(t, err)
	f.on(Catalogue, func(l *Loop) {
		qs := &l.queues
		l.StopTimer(&qs.sweep.timer)
		qs.sweep.untilFull = 0
		qs.beginSweep(l.net.Now())
		qs.endTurn()
		if qs.sweep.running() || qs.sweep.timer.slot == 0 {
			t.Errorf("no sweep is to follow; the last is running: %v", qs.sweep.running())
		}
	})
}
