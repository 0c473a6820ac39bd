package api

import (
	"fmt"
	"testing"
)

// joinForLong makes a member for the topic t whose session outlasts the test.
func (f *fixture) joinForLong(group, member string) assignmentAnswer {
	f.t.Helper()
	return f.must("POST", "/broker/groups/"+group+"/join", fmt.Sprintf(`{"member":%q,"topics":["t"],"session_ms":300000}`, member))
}

// Member a loses partitions 2 and 3 to b, who gets them with the last step of each case and no sooner.
func TestWhatAcknowledgesRevokedPartitions(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		for n, steps := range [][]string{
			{"poll", "poll"},
			{"beat", "beat"},
			{"commit 0", "poll", "commit 2", "commit 3", "commit 0"},
			{"beat", "commit 0", "commit 2", "commit 3", "beat"},
			{"named poll", "beat", "beat", "commit 0", "commit 2", "named poll"},
			{"named poll", "poll"},
			{"poll", "new leader", "poll", "poll"},
		} {
			group := fmt.Sprint("g", n)
			a := f.joinForLong(group, "a")
			f.joinForLong(group, "b")
			for i, step := range steps {
				wantPlaces(t, fmt.Sprint("b's after ", steps[:i]), f.beat(group, "b", 0).Assigned)
				switch l := f.server.loops[0]; step {
				case "poll":
					a = f.must("GET", "/broker/groups/"+group+"/poll?member=a", "")
				case "named poll":
					a = f.poll(group, "a", a.Generation, "")
				case "beat":
					a = f.must("POST", "/broker/groups/"+group+"/heartbeat", `{"member":"a"}`)
				case "new leader":
					l.on(func() { clear(l.sessions.groups) })
				default:
					f.must("POST", "/broker/commit", fmt.Sprintf(`{"topic":"t","group":%q,"partition":%s,"offset":0,"member":"a","generation":%d}`,
						group, step[len("commit "):], a.Generation))
				}
			}
			wantPlaces(t, fmt.Sprint("b's after ", steps), f.beat(group, "b", 0).Assigned, "t/2", "t/3")
		}
	})
}

// The rebalance that wakes such a poll is told to the member, and not taken for acknowledged.
func TestPollWithoutAGenerationWaits(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.joinForLong("g", "a")
		woken := make(chan assignmentAnswer, 1)
		go func() { woken <- f.must("GET", "/broker/groups/g/poll?member=a&wait_ms=30000", "") }()
		f.awaitWaiting(1)
		f.joinForLong("g", "b")
		wantPlaces(t, "a's revoked", (<-woken).Revoked, "t/1")
		wantPlaces(t, "b's", f.beat("g", "b", 0).Assigned)
	})
}
