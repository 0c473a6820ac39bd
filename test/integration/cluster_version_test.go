package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"ayder/broker/problem"
	"ayder/raftlog"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// The nodes here pass for a later release, so that the version rises whether or not this one has raised it.
const nextVersion = raftlog.NewestVersion + 1

// restartAs restarts nodes one by one with this program's version or the next.
func (c testCluster) restartAs(v raftlog.Version, nodes ...*cluster.Node) {
	c.t.Helper()
	for _, n := range nodes {
		c.Crash(n)
		c.Machine(n).LaterRelease = v == nextVersion
		c.Start(n)
	}
}

func (c testCluster) awaitVersion(v raftlog.Version, nodes ...*cluster.Node) {
	c.t.Helper()
	for _, n := range nodes {
		c.await(n, "/metrics_ha", 200, fmt.Sprintf(`ramforge_ha_cluster_version_info{version="%v"} 1`, v))
	}
}

// requireNext is what the first use of a feature of the next version gets.
func (c testCluster) requireNext() error { return c.Machine(c.Leader()).Broker().Require(nextVersion) }

// awaitRefusal waits until a node has logged why it is left out.
func (c testCluster) awaitRefusal(n *cluster.Node) {
	c.t.Helper()
	why := fmt.Sprintf("needs at least %v: install Ayder test on it first", nextVersion)
	testkit.Eventually(c.t, n.ID+" is refused", func() bool { return strings.Contains(c.Machine(n).Log(), why) })
}

func (c testCluster) mustGetNothing(n *cluster.Node) {
	c.t.Helper()
	c.await(c.Leader(), "/admin/problems?local=1", 200, "too old for the cluster", "install Ayder test on it first")
	c.await(c.Leader(), "/metrics_ha", 200, fmt.Sprintf("ramforge_ha_peer_match_index{node=%q} 0\n", n.ID))
}

func TestTheClusterVersionRisesWithTheLastNodeAndOutlivesARestart(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{})
	first, second := c.Nodes[0], c.Nodes[1]
	last := c.Nodes[2]
	want := c.more("t", nil, 3)
	c.restartAs(nextVersion, first, second)
	c.Lead(first)
	want = c.more("t", want, 3)
	if err := c.requireNext(); !errors.Is(err, problem.NotUpgraded) {
		t.Errorf("beside an older node: %v", err)
	}
	c.restartAs(raftlog.NewestVersion, second) // the way back is still open
	c.restartAs(nextVersion, second, last)
	c.awaitVersion(nextVersion, c.Nodes...) // without a client's write

	c.powerCut(c.Nodes...)
	c.Start(first, second)
	if err := c.requireNext(); err != nil {
		t.Errorf("with a node down: %v", err)
	}
	c.Machine(last).LaterRelease = false
	c.Begin(last)
	c.Nodes = c.Nodes[:2] // it knows of no leader
	c.awaitRefusal(last)
	want = c.more("t", want, 3)
	c.mustGetNothing(last)
	c.Nodes = append(c.Nodes, last)
	c.restartAs(nextVersion, last)
	c.MustAllHold("t", 0, want)
}

// Nothing is known of a node that the leader has not met.
func TestASilentMemberHoldsUpTheClusterVersion(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{})
	c.Crash(c.Nodes[2])
	c.powerCut(c.Nodes[:2]...)
	for _, n := range c.Nodes {
		c.Machine(n).LaterRelease = true
	}
	c.Start(c.Nodes[:2]...)
	c.more("t", nil, 3)
	if err := c.requireNext(); !errors.Is(err, problem.NotUpgraded) {
		t.Errorf("with a node down: %v", err)
	}
	c.change("remove", c.Nodes[2])
	c.awaitVersion(nextVersion, c.Nodes[:2]...)
}

func TestAnOlderNodeIsNotAdded(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c, fourth := startThreeOfFour(t, servertest.Options{})
	c.restartAs(nextVersion, c.Nodes...)
	c.awaitVersion(nextVersion, c.Nodes...)
	want := c.more("t", nil, 3)
	c.Begin(fourth)
	body := fmt.Appendf(nil, `{"node_id":%q,"advertise_addr":%q}`, fourth.ID, fourth.RaftAddr())
	r := c.Do("POST", "/ha/membership/add", body)
	if r.Status != 409 || !bodyHas(r, "node_conflict", "install Ayder test on it first") ||
		len(c.members(c.Leader())) != 3 {
		t.Fatal(&r)
	}

	c.Crash(fourth) // so it can be added, and its hello is refused
	c.change("add", fourth)
	c.Begin(fourth)
	testkit.Eventually(t, "the leader refuses it", func() bool {
		return strings.Contains(c.Machine(c.Leader()).Log(), "install Ayder test on it first")
	})
	c.mustGetNothing(fourth)
	c.Nodes = append(c.Nodes, fourth)
	c.restartAs(nextVersion, fourth)
	c.MustAllHold("t", 0, want)
}

// If all nodes go back at once, they are no strangers to each other, and can be upgraded one by one again.
func TestTheClusterVersionFallsIfAllNodesGoBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, servertest.Options{})
	c.restartAs(nextVersion, c.Nodes...)
	c.awaitVersion(nextVersion, c.Nodes...)
	c.powerCut(c.Nodes...)
	for _, n := range c.Nodes {
		c.Machine(n).LaterRelease = false
	}
	c.Start(c.Nodes...)
	want := c.more("t", nil, 3)
	c.MustAllHold("t", 0, want)
	c.restartAs(nextVersion, c.Nodes[0])
	c.Lead(c.Nodes[0])
	c.awaitVersion(raftlog.NewestVersion, c.Nodes...)
	c.MustAllHold("t", 0, c.more("t", want, 3))
}

// The single node may have used any feature of its release.
func TestAClusterOnASingleNodesLogHasItsVersion(t *testing.T) {
	t.Parallel()
	s := servertest.New(t, servertest.Options{})
	s.LaterRelease = true
	s.Start()
	testkit.Must(t, s.Broker().Require(nextVersion))
	c, founder, want := foundOn(t, s)
	c.Machine(founder).LaterRelease, c.Machine(c.Nodes[1]).LaterRelease = true, true
	older := c.Nodes[2]
	c.Begin(older)
	c.Nodes = c.Nodes[:2]
	c.Start(c.Nodes...)
	testkit.Must(t, c.requireNext())
	c.mustGetNothing(older)
	c.Nodes = append(c.Nodes, older)
	c.restartAs(nextVersion, older)
	c.MustAllHold("t", 0, want)
}
