package integration

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/tenant"
)

// A follower that has missed entries which the leader has reclaimed gets them as files. That costs what it has missed,
// and needs no third node.

const (
	smallSegment = 4 << 20
	fetching     = "too far behind"
)

// archive has a topic that is kept, and one whose messages are deleted soon.
type archive struct {
	testCluster
	kept, busy int // messages
}

// add writes about so many segments, of which every second message is kept.
func (a *archive) add(segments int) {
	for range segments * smallSegment / (2 * reclaimedBytes) {
		a.ProduceCounted("kept", a.kept, 1, reclaimedBytes)
		a.ProduceCounted("busy", a.busy, 1, reclaimedBytes)
		a.kept, a.busy = a.kept+1, a.busy+1
	}
}

// expire deletes all that "busy" has, and has the nodes that run reclaim what they will.
func (a *archive) expire(nodes ...*cluster.Node) {
	deleteBefore(&tenant.Tenant{TB: a.t, Addr: nodes[0].Addr()}, "busy", a.busy)
	a.add(1)
	a.awaitOffset("kept", a.kept-1, nodes...)
	for _, n := range nodes {
		if r, err := a.Ask(n, "POST", "/admin/sealed/gc", []byte("{}")); err != nil || r.Status != 200 {
			a.t.Fatal(&r, err)
		}
	}
}

// miss has a node that is down miss so many segments, which the others rewrite.
func (a *archive) miss(away *cluster.Node, segments int) {
	a.add(segments)
	a.awaitOffset("kept", a.kept-1, a.Others(away)...)
	wanted := map[*cluster.Node]string{} // the first segment that it has missed
	for _, n := range a.Others(away) {
		all := filesLike(a.Machine(n), "0*.aof")
		wanted[n] = all[max(0, len(all)-1-segments)]
	}
	a.expire(a.Others(away)...)
	for n, path := range wanted { // the leader keeps it until it has noticed that the node is down
		testkit.Eventually(a.t, n.ID+" rewrites "+path, func() bool {
			const versionAt, rewritten = 8, 2
			data, _ := a.Machine(n).Disk().Get(path)
			return len(data) == 0 || data[versionAt] == rewritten
		})
	}
}

func (a *archive) mustHaveAll(n *cluster.Node) {
	a.t.Helper()
	a.awaitOffset("kept", a.kept-1, n)
	mustHaveFrom(a.t, a.Machine(n), "kept", 0, a.kept)
	if log := n.Server.Log(); strings.Contains(log, "messages are missing") {
		a.t.Error(log)
	}
}

func TestCatchingUpCostsWhatWasMissed(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const missed = 4
	a := &archive{testCluster: startThree(t, keepingTheLeader)}
	away := a.Follower()
	for _, store := range []int{1, testkit.BriefOrLong(8, 40)} {
		a.add(store)
		a.mustHaveAll(away)
		a.powerCut(away)
		a.miss(away, missed)
		a.powerCut(a.Others(away)...) // or the entries would still be in their memory
		a.Start(a.Others(away)...)
		disk := a.Machine(away).Disk()
		sent := a.SentTo(away)
		used := disk.UsedBytes()
		traffic := disk.Traffic()
		var peak atomic.Int64
		disk.Pace(func(int) { peak.Store(max(peak.Load(), disk.UsedBytes())) })
		a.Start(away)
		a.WaitLog(away, fetching)
		a.awaitOffset("kept", a.kept-1, away)
		const bound = (missed + 1 + 2) * smallSegment
		if sent, extra := a.SentTo(away)-sent, peak.Load()-used; sent > bound || extra > 2*bound {
			t.Errorf("with %d more segments, %d bytes were sent and %d more were on the disk; %+v",
				store, sent, extra, disk.Traffic().Sub(traffic))
		}
		a.mustHaveAll(away)
	}
	a.Stop(away)
	mustPassCheck(t, a.Machine(away))
}

// The third node is gone for good, and the leader has just started: it can commit nothing until the follower is back.
func TestEveryWayBackWithTwoOfThree(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, leave := range map[string]func(a *archive, n *cluster.Node){
		"far behind": func(a *archive, n *cluster.Node) { a.powerCut(n) },
		"damaged": func(a *archive, n *cluster.Node) {
			a.powerCut(n)
			segments := filesLike(a.Machine(n), "*.aof")
			for _, path := range segments[len(segments)-2:] {
				flipBit(a.Machine(n), path)
			}
		},
		"wiped and added again": func(a *archive, n *cluster.Node) {
			a.wipe(n)
			a.change("remove", n)
			a.Begin(n)
			a.change("add", n)
			a.change("promote", n)
			a.powerCut(n)
		},
		"with a full disk": func(a *archive, n *cluster.Node) {
			for range 10 * smallSegment / reclaimedBytes { // far more than the leader will have
				a.ProduceCounted("busy", a.busy, 1, reclaimedBytes)
				a.busy++
			}
			a.awaitOffset("busy", a.busy-1, n)
			a.powerCut(n)
			a.Machine(n).Disk().SetSpace(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bulky(t)
			t.Parallel()
			a := &archive{testCluster: startThree(t, keepingTheLeader)}
			a.Lead(a.Nodes[0])
			survivor, away := a.Nodes[1], a.Nodes[2]
			a.add(2)
			a.mustHaveAll(away)
			leave(a, away)
			a.miss(away, 3)
			a.powerCut(a.Others(away)...)
			a.Begin(survivor, away)
			a.ProduceCounted("kept", a.kept, 1, reclaimedBytes)
			a.kept++
			a.WaitLog(away, fetching)
			a.mustHaveAll(away)
		})
	}
}

// The leader has the only copy of what the follower has missed, and a bit has flipped in it. That costs the messages
// in that frame, not the majority.
func TestAFollowerIsGivenDamagedFiles(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	a := &archive{testCluster: startThree(t, keepingTheLeader)}
	a.Lead(a.Nodes[0])
	survivor, away := a.Nodes[1], a.Nodes[2]
	a.powerCut(away)
	a.miss(away, 4)
	a.powerCut(a.Others(away)...)
	flipBit(a.Machine(survivor), filesLike(a.Machine(survivor), "*.aof")[0])
	a.Begin(survivor, away)
	a.ProduceCounted("kept", a.kept, 1, reclaimedBytes)
	a.WaitLog(away, "a fetched segment is damaged")
	a.kept++
	a.Begin(a.Nodes[0])
	for _, n := range []*cluster.Node{survivor, away} {
		a.WaitLog(n, "has been refilled")
		a.mustHaveAll(n)
	}
}

// The leader reclaims nothing that a slow follower still needs, and all of it once that follower has caught up.
func TestTheLeaderKeepsEntriesForASlowFollower(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	testkit.Retry(t, func() error { return keepEntriesForASlowFollower(t) })
}

// keepEntriesForASlowFollower returns an error if the leader has changed meanwhile.
func keepEntriesForASlowFollower(t *testing.T) error {
	const reclaimed = "disk space reclaimed"
	a := &archive{testCluster: startThree(t, keepingTheLeader)}
	leader := a.Leader()
	quick, slow := a.Others(leader)[0], a.Others(leader)[1]
	began, _ := a.Status(leader)
	release := make(chan struct{})
	a.Machine(slow).Disk().Pace(func(int) {
		select {
		case <-release:
		case <-time.After(5 * time.Second): // or the node would give its disk up
		}
	})
	a.add(5)
	a.expire(leader, quick)
	a.WaitLog(quick, reclaimed)
	early := regexp.MustCompile(reclaimed+`.* first=(\d+)`).FindAllStringSubmatch(leader.Server.Log(), -1)
	now, _ := a.Status(leader)
	behind, _ := a.Status(slow)
	close(release)
	if now.Term != began.Term {
		a.Crash(a.Nodes...)
		return fmt.Errorf("the term has changed from %d to %d", began.Term, now.Term)
	}
	for _, line := range early {
		if first, _ := strconv.ParseUint(line[1], 10, 64); first > behind.Last+1 {
			t.Errorf("the leader's entries begin at %d, and the follower's end at %d", first, behind.Last)
		}
	}
	a.mustHaveAll(slow)
	a.WaitLog(leader, reclaimed)
	return nil
}

// A follower cannot use the files that it is offered. The leader cannot commit without it, so no later checkpoint comes
// by itself.
func TestTheLeaderDoesNotKnowOfDamage(t *testing.T) {
	t.Parallel()
	flip := func(pattern string, fromEnd int) func(*servertest.Server) {
		return func(s *servertest.Server) {
			all := filesLike(s, pattern)
			flipBit(s, all[len(all)-fromEnd])
		}
	}
	removeOldest := func(s *servertest.Server) { s.Disk().Delete(filesLike(s, "0*.aof")[0]) }
	for name, c := range map[string]struct{ stopped, running func(*servertest.Server) }{
		"the checkpoint of a clean stop": {stopped: flip("*.ckp", 1)},
		"the newest checkpoint":          {running: flip("*.ckp", 1)},
		"the checkpoint's segment":       {running: flip("0*.aof", 2)},
		"an old segment is gone":         {running: removeOldest},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Slow(t)
			testkit.Bulky(t)
			t.Parallel()
			a := &archive{testCluster: startThree(t, keepingTheLeader)}
			a.Lead(a.Nodes[0])
			survivor, away := a.Nodes[1], a.Nodes[2]
			a.powerCut(away)
			a.miss(away, 4)
			a.ProduceCounted("busy", a.busy, 3, 50) // the last segment has frames that are known to be committed
			a.awaitOffset("busy", a.busy+2, survivor)
			a.powerCut(a.Nodes[0])
			if c.stopped != nil {
				a.Stop(survivor)
				c.stopped(a.Machine(survivor))
			} else {
				a.powerCut(survivor)
			}
			a.Begin(survivor)
			if c.running != nil {
				a.WaitLog(survivor, "log opened")
				a.Pass(time.Minute) // a start verifies a small log
				c.running(a.Machine(survivor))
			}
			a.Begin(away)
			a.ProduceCounted("kept", a.kept, 1, reclaimedBytes)
			a.kept++
			a.Begin(a.Nodes[0])
			a.await(away, "/metrics", 200, "\nayder_log_damaged_segments 0\n")
			a.mustHaveAll(away)
		})
	}
}

// The deletion is the last entry, so nothing in the log says that it is committed.
func TestNothingIsMissingAfterAnInstallAndARestart(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	a := &archive{testCluster: startThree(t, keepingTheLeader)}
	away := a.Follower()
	a.powerCut(away)
	a.add(10) // more than the leader keeps in memory
	leader := a.Leader()
	deleteBefore(&tenant.Tenant{TB: t, Addr: leader.Addr()}, "busy", a.busy)
	for _, n := range a.Others(away) {
		a.WaitLog(n, "disk space reclaimed")
	}
	a.Start(away)
	a.WaitLog(away, fetching)
	testkit.Eventually(t, "two checkpoints", func() bool { return len(filesLike(a.Machine(away), "*.ckp")) == 2 })
	a.powerCut(away)
	a.Start(away)
	a.mustHaveAll(away)
}
