package broker

import (
	"testing"

	"ayder/internal/record"
)

func TestBusyStreamDoesNotKeepOthersFromBeingNotified(t *testing.T) {
	f := newFixture(t, 1)
	topic := f.create("t", 2)
	busy, quiet := topic.Partition(0).Stream(), topic.Partition(1).Stream()
	f.on(Catalogue, func(l *Loop) {
		crowd, notified := make([]Subscription, 2*notifyPerTurn), false
		for i := range crowd {
			l.Subscribe(&crowd[i], busy, func() {})
		}
		l.Subscribe(new(Subscription), quiet, func() { notified = true })
		for range 3 {
			l.notifier.changed(busy)
			l.notifier.changed(quiet)
			l.notifier.flush()
		}
		if !notified {
			t.Error("the subscriber of the quiet stream still waits")
		}
	})
}

func TestACommitNotifiesNobody(t *testing.T) {
	f := newFixture(t, 1)
	stream, notified := f.create("t", 1).Partition(0).Stream(), 0
	f.on(stream, func(l *Loop) { l.Subscribe(new(Subscription), stream, func() { notified++ }) })
	if err := f.call().CommitOffsets(GroupCommit{Group: "g", Offsets: []PartitionOffset{{Topic: "t"}}}); err != nil {
		t.Fatal(err)
	}
	f.on(stream, func(l *Loop) {
		if notified > 0 || l.Notifying(stream) {
			t.Error("the partition's readers are notified")
		}
	})
}

func TestGrowthIsNoticedInStepsWhileFeedsAreDropped(t *testing.T) {
	f := newFixture(t, 1)
	topic := f.create("t", 1).ID()
	f.on(Catalogue, func(l *Loop) {
		n, all := &l.notifier, make([]Subscription, 2*watchedPerTurn)
		for i := range all {
			l.Subscribe(&all[i], record.Stream{Topic: topic, Partition: uint32(i)}, func() {})
			all[i].feed.partitions = 0
		}
		n.watchTopics(0)
		if len(n.queue) != watchedPerTurn {
			t.Errorf("%d feeds in one turn", len(n.queue))
		}
		for i := 0; i < len(all); i += 3 {
			l.Unsubscribe(&all[i])
		}
		n.watchTopics(0)
		for s, feed := range n.feeds {
			if !feed.queued {
				t.Errorf("%v was missed", s)
				break
			}
		}
	})
}

// A follower asks for each commit at once only for those who wait for it.
func TestWhoCountsAsAWaitingReader(t *testing.T) {
	f := newFixture(t, 1)
	stream := f.create("t", 1).Partition(0).Stream()
	f.on(Catalogue, func(l *Loop) {
		b := l.broker
		for _, c := range []struct {
			what  string
			do    func()
			waits bool
		}{
			{"a read of what is there", func() { b.HasApplied(0) }, false},
			{"a read of its own write", func() { b.HasApplied(1) }, true},
			{"a subscription", func() { l.Subscribe(new(Subscription), stream, func() {}) }, true},
			{"one that lasts", func() { l.notifier.watchTopics(l.net.Now()) }, true},
		} {
			b.readersUntil.Store(0)
			c.do()
			if b.ReadersWait() != c.waits {
				t.Errorf("%s: readers wait: %v", c.what, !c.waits)
			}
		}
	})
}
