package api

import (
	"fmt"
	"testing"
)

// Member a loses partitions 2 and 3 to b, who gets them with the last step of each case and no sooner.
func TestWhatAcknowledgesRevokedPartitions(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		for n, steps := range [][]string{
			{"poll", "poll"},
			{"beat", "beat", "named beat"},
			{"poll", "beat", "beat", "poll"},
			{"commit 0", "poll", "commit 2", "commit 3", "commit 0"},
			{"beat", "commit 0", "commit 2", "commit 3", "named beat"},
			{"named poll", "new leader", "beat", "beat", "named poll"},
			{"named poll", "beat", "beat", "commit 0", "commit 2", "named poll"},
			{"named poll", "poll"},
			{"poll", "new leader", "poll", "poll"},
		} {
			group := fmt.Sprint("g", n)
			a := f.join(group, "a", "t")
			f.join(group, "b", "t")
			for i, step := range steps {
				wantPlaces(t, fmt.Sprint("b's after ", steps[:i]), f.beat(group, "b", 0).Assigned)
				switch step {
				case "poll":
					a = f.must("GET", "/broker/groups/"+group+"/poll?member=a", "")
				case "named poll":
					a = f.poll(group, "a", a.Generation, "")
				case "beat":
					a = f.must("POST", "/broker/groups/"+group+"/heartbeat", `{"member":"a"}`)
				case "named beat":
					a = f.beat(group, "a", a.Generation)
				case "new leader":
					f.broker.BeginTerm()
				default:
					f.must("POST", "/broker/commit",
						fmt.Sprintf(`{"topic":"t","group":%q,"partition":%s,"offset":0,"member":"a","generation":%d}`,
							group, step[len("commit "):], a.Generation))
				}
			}
			wantPlaces(t, fmt.Sprint("b's after ", steps), f.beat(group, "b", 0).Assigned, "t/2", "t/3")
		}
	})
}

// A heartbeat hears of the rebalance while the member is still working on a page that has messages of the revoked
// partition.
func TestCommitAcknowledgesOnlyWhatAPollHasTold(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.join("g", "a", "t")
	f.must("GET", "/broker/groups/g/poll?member=a", "")
	f.join("g", "b", "t")
	a := f.must("POST", "/broker/groups/g/heartbeat", `{"member":"a"}`)
	f.must("POST", "/broker/commit",
		fmt.Sprintf(`{"topic":"t","group":"g","partition":0,"offset":0,"member":"a","generation":%d}`, a.Generation))
	wantPlaces(t, "b's", f.beat("g", "b", 0).Assigned)
}

// The rebalance that wakes such a poll is told to the member, and not taken for acknowledged, even if an earlier try of
// the poll is still waiting and is answered first.
func TestPollWithoutAGenerationWaits(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.join("g", "a", "t")
		const tries = 2
		woken := make(chan assignmentAnswer, tries)
		for range tries {
			go func() { woken <- f.must("GET", "/broker/groups/g/poll?member=a&wait_ms=30000", "") }()
		}
		f.awaitWaiting(tries)
		f.join("g", "b", "t")
		for range tries {
			wantPlaces(t, "a's revoked", (<-woken).Revoked, "t/1")
		}
		wantPlaces(t, "b's", f.beat("g", "b", 0).Assigned)
	})
}
