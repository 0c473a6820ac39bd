package broker

import (
	"testing"
	"time"

	"ayder/internal/testkit"
)

// A stall of the whole loop is nobody's silence.
func TestStandstillExpiresNobody(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	testkit.Must(f.t, joinAs("a")(f.call()))
	f.on(Catalogue, func(l *Loop) { // which looks five minutes late, and has heard of nobody since
		const late = int64(301 * time.Second)
		l.members.session("g", "a").heard -= late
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
	f.on(Catalogue, func(l *Loop) { l.members.session("g", "a").heard -= int64(time.Hour) })
	f.hold()
	joined := f.begin(joinAs("a"))
	f.awaitCommits(1)
	f.on(Catalogue, func(l *Loop) {
		if silent := time.Duration(l.net.Now() - l.members.session("g", "a").heard); silent > time.Hour/2 {
			t.Errorf("a member that joins now has been silent for %v", silent)
		}
	})
	f.log.Release()
	testkit.Must(f.t, <-joined)
}
