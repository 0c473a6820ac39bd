package integration

import (
	"testing"
	"time"

	"ayder/raftlog"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// goBackAtOnce stops all nodes, and starts some of them with this program's version.
func (c testCluster) goBackAtOnce(stop func(...*cluster.Node), nodes ...*cluster.Node) {
	c.t.Helper()
	stop(c.Nodes...)
	for _, n := range c.Nodes {
		c.Machine(n).LaterRelease = false
	}
	c.Start(nodes...)
}

// The log has the higher version in its past. A node that catches up must not stop there.
func TestANewMemberCatchesUpThroughAVersionThatHasFallen(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c, fourth := startThreeOfFour(t, servertest.Options{})
	c.restartAs(nextVersion, c.Nodes...)
	c.awaitVersion(nextVersion, c.Nodes...)
	want := c.more("t", nil, 1500)
	c.goBackAtOnce(c.powerCut, c.Nodes...)
	want = c.more("t", want, 3)

	c.Machine(fourth).LaterRelease = true
	c.Begin(fourth)
	c.change("add", fourth)
	c.Nodes = append(c.Nodes, fourth)
	c.MustAllHold("t", 0, want)
}

// It was down while the others went back, so its own log ends with the higher version.
func TestANodeThatHasMissedTheWayBackRejoins(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, servertest.Options{})
	c.restartAs(nextVersion, c.Nodes...)
	c.awaitVersion(nextVersion, c.Nodes...)
	c.goBackAtOnce(c.Stop, c.Nodes[:2]...)
	want := c.more("t", nil, 3)
	c.Machine(c.Nodes[2]).LaterRelease = true
	c.Begin(c.Nodes[2])
	c.MustAllHold("t", 0, want)
}

// A full disk puts the entry off. Meanwhile the manual allows a node to go back.
func TestTheClusterVersionDoesNotRiseOverANodeThatHasGoneBack(t *testing.T) {
	testkit.Slow(t)
	c, u := startOnDisks(t, nodeDisk, nodeDisk, nodeDisk)
	first, last := c.Nodes[0], c.Nodes[2]
	c.restartAs(nextVersion, c.Nodes[:2]...)
	c.Lead(first)
	c.awaitVersion(raftlog.NewestVersion, c.Nodes...) // a new cluster begins with the oldest
	u.FillTopic("a")
	c.beginAs(nextVersion, last)
	time.Sleep(3 * time.Second) // the leader hears that all speak the next version
	c.awaitVersion(raftlog.NewestVersion, c.Nodes...)
	c.beginAs(raftlog.NewestVersion, last)
	time.Sleep(3 * time.Second) // and that one no longer does
	c.awaitVersion(raftlog.NewestVersion, c.Nodes...)
	for _, n := range c.Nodes {
		c.Machine(n).Disk().SetSpace(noLimit)
	}
	c.Pass(5 * time.Second)
	want := c.more("t", nil, 3)
	if leader := c.Leader(last); c.Machine(leader).Broker().ClusterVersion() == nextVersion {
		t.Fatalf("%s has raised the version, and %s speaks less", leader.ID, last.ID)
	}
	c.MustAllHold("t", 0, want)
}

// beginAs is restartAs for a node that will not be ready.
func (c testCluster) beginAs(v raftlog.Version, n *cluster.Node) {
	c.Crash(n)
	c.Machine(n).LaterRelease = v == nextVersion
	c.Begin(n)
}

// A follower has dialed the other while it led, and has no reason to do that again.
func TestAFollowerForgetsThatANodeWasTooOld(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, servertest.Options{})
	all := c.Nodes
	second, last := all[1], all[2]
	c.restartAs(nextVersion, all...)
	c.awaitVersion(nextVersion, all...)
	c.Lead(second)
	c.beginAs(raftlog.NewestVersion, last)
	c.await(second, "/ha/membership", 200, "too_old")
	c.Nodes = all[:2]
	c.Lead(all[0])
	time.Sleep(time.Second) // its last attempt to dial ends
	c.Nodes = all
	c.restartAs(nextVersion, last)
	c.MustAllHold("t", 0, c.more("t", nil, 3))
	r, err := c.Ask(second, "GET", "/ha/membership", nil)
	testkit.Must(t, err)
	if bodyHas(r, "too_old") {
		t.Fatal(&r)
	}
}
