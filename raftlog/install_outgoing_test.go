package raftlog

import (
	"math"
	"testing"
	"time"

	"ayder/aof"
)

// Progress decides whom the leader keeps entries for, not how long catching up takes.
func TestNeeded(t *testing.T) {
	const nobody = math.MaxUint64
	out := &outgoing{o: &Options{NodeID: "self", Log: new(aof.Log)}, space: new(space)}
	now := time.Now()
	after := func(d time.Duration, answers bool, match, want uint64, why string) {
		t.Helper()
		now = now.Add(d)
		f := MemberStatus{Peer: Peer{ID: "f"}, Match: match, Lag: 1e6 - match, Connected: answers, LastContact: now}
		if got := out.needed([]MemberStatus{{Peer: Peer{ID: "self"}, Connected: true}, f}, now); got != want {
			t.Errorf("%s: needed from %d, want %d", why, got, want)
		}
	}
	after(0, false, 0, nobody, "it is down")
	after(time.Hour, true, 0, 1, "it is back, and has acknowledged nothing")
	for match := uint64(100); match < 200; match++ {
		after(fetchTimeout/2, true, match, match, "it advances for hours")
	}
	after(fetchTimeout, true, 199, nobody, "it answers, but is stuck")
	out.followers["f"] = followerProgress{pulled: now}
	after(fetchTimeout/2, false, 199, 199, "it restarts with the files that it has fetched")
	after(fetchTimeout, false, 199, nobody, "it has not come back")
	out.space.observe("f", aof.NoData)
	after(0, true, 300, nobody, "its disk is full")
}
