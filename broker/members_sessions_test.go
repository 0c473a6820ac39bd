package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// A stall of the whole loop is nobody's silence.
func TestStandstillExpiresNobody(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	testkit.Must(f.t, joinAs("a")(f.call()))
	f.on(Catalogue, func(l *Loop) { // which looks five minutes late, and has heard of nobody since
		const late = int64(301 * time.Second)
		l.members.session("g", "a").lastHeard -= late
		l.StopTimer(&l.members.timer)
		l.members.timer.at = l.net.Now() - late
		l.members.expire(l.net.Now())
	})
	f.create("later", 1) // an expiry would be committed before this
	if !f.isMember("a") {
		t.Error("the member has expired")
	}
}

// A member that leaves and comes back at once does not expire by its silence before it left.
func TestSessionBeginsWithTheJoin(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	testkit.Must(f.t, joinAs("other")(f.call()))
	f.on(Catalogue, func(l *Loop) { l.members.session("g", "a").lastHeard -= int64(time.Hour) })
	f.hold()
	joined := f.begin(joinAs("a"))
	f.awaitCommits(1)
	f.on(Catalogue, func(l *Loop) {
		if silent := time.Duration(l.net.Now() - l.members.session("g", "a").lastHeard); silent > time.Hour/2 {
			t.Errorf("a member that joins now has been silent for %v", silent)
		}
	})
	f.log.Release()
	testkit.Must(f.t, <-joined)
}

func TestSessionsOfManyGroupsEndOverSeveralTurns(t *testing.T) {
	const groups = 2 * sessionsPerTurn / sessionsOfGroup
	f := newFixture(t, 1)
	f.create("t", 1)
	testkit.Must(t, <-f.write(Catalogue, func(l *Loop) (_ *record.Batch, err error) {
		for i := 0; i < groups && err == nil; i++ {
			_, err = l.shard.Memberships().Join(l.batches.opener(aof.NoCommits), fmt.Append(nil, "g", i), member("a"))
		}
		return l.LastBatch(), err
	}))
	f.on(Catalogue, func(l *Loop) {
		for _, m := range l.shard.Memberships().All() {
			l.members.session(m.Key(), "a").lastHeard -= int64(time.Hour)
		}
		l.members.firstEnd = 0
		l.SetTimer(&l.members.timer, l.net.Now(), l.members.expire)
		l.fireTimers(l.net.Now())
		if l.counters.MembersExpired.Load() > groups/2 {
			t.Errorf("%d have expired in one turn", l.counters.MembersExpired.Load())
		}
	})
	testkit.Eventually(t, "all have expired", func() (all bool) {
		f.on(Catalogue, func(l *Loop) { all = len(l.shard.Memberships().All()) == 0 })
		return all
	})
}

func TestGroupsAreCheckedOnlyWhenSomethingIsDue(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	testkit.Must(t, joinAs("a")(f.call()))
	checks := func(l *Loop, after time.Duration) bool {
		clear(l.members.groups) // a check begins the session again
		now := l.net.Now() + int64(after)
		l.StopTimer(&l.members.timer)
		l.members.timer.at = now
		l.members.expire(now)
		return len(l.members.groups) > 0
	}
	f.on(Catalogue, func(l *Loop) {
		checks(l, 0)
		if checks(l, time.Minute) {
			t.Error("a group is checked while its session lasts")
		}
	})

	testkit.Must(t, f.call().GrowTopic("t", 2))
	testkit.Eventually(t, "the group to have the new partition", func() (has bool) {
		f.on(Catalogue, func(l *Loop) {
			checks(l, 0)
			all := l.shard.Memberships()
			has = !all.Outdated(all.All()[0])
		})
		return has
	})

	f.on(Catalogue, func(l *Loop) { checks(l, 0) })
	brief := member("b")
	brief.SessionMs = 200_000
	_, err := f.call().Join("g", brief)
	testkit.Must(t, err)
	f.on(Catalogue, func(l *Loop) {
		checks(l, 0)
		if !checks(l, 250*time.Second) {
			t.Error("a group is not checked when the shorter session of a new member ends")
		}
	})
}

// A join that is not committed yet keeps a claim out, or a partition would have an owner in each protocol.
func TestClaimWaitsForAJoinInFlight(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	f.hold()
	joined := f.begin(joinAs("a"))
	f.awaitCommits(1)
	f.on(Catalogue, func(l *Loop) {
		if _, waits := l.members.checkNotSubscribed("g", engine.SetOf("t")).(*Wait); !waits {
			t.Error("a claim does not wait")
		}
	})
	claimed := f.begin(func(c *Call) error {
		_, err := c.ClaimGroup("g", []string{"t"}, true)
		return err
	})
	f.log.Release()
	testkit.Must(t, <-joined)
	if err := <-claimed; !errors.Is(err, problem.GroupActive) {
		t.Error("the claim:", err)
	}
}
