package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// How a cluster starts, and what its nodes say to clients.

func TestClusterFromEmptyDirectories(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		c := startThree(t, o)
		var want [][]byte
		for i := range 30 { // through every node in turn
			want = append(want, testkit.Counted(i, 50))
			_, err := c.NewClient(i).Produce(t.Context(), "first", 0, want[i])
			testkit.Must(t, err)
		}
		c.MustAllHold("first", 0, want)
		c.Steadily(c.rolesAreReported)
		for _, n := range c.Nodes {
			c.await(n, "/metrics_ha", 200, "ramforge_ha_fresh_quorum 1\n")
		}
		c.powerCut(c.Nodes...)
		c.Start(c.Nodes...)
		c.MustAllHold("first", 0, want)
		c.MustAllHold("first", 0, c.more("first", want, 3))
	})
}

// rolesAreReported checks what every node says of itself and the others: in its status, in a page, and as metrics.
func (c testCluster) rolesAreReported(leader *cluster.Node) error {
	for _, n := range c.Nodes {
		role, gauge := "follower", "ramforge_ha_role 1\n"
		if n == leader {
			role, gauge = "leader", "ramforge_ha_role 0\n"
		}
		s, err := c.Status(n)
		if err != nil || s.Role != role || len(s.Peers) != 3 || s.NodeID != n.ID || s.Leader == nil ||
			s.Leader.HTTP != leader.Addr() {
			return fmt.Errorf("%s: %+v, %w", n.ID, s, err)
		}
		for _, p := range s.Peers {
			if !p.Voter {
				return fmt.Errorf("%s says that %s has no vote", n.ID, p.NodeID)
			}
		}
		r, err := c.Ask(n, "GET", "/broker/consume/first/readers/0?offset=0", nil)
		if err != nil || r.Status != 200 || bodyHas(r, `"role":"follower"`) != (n != leader) {
			return fmt.Errorf("a page of the %s %s: %s, %w", role, n.ID, &r, err)
		}
		r, err = c.Ask(n, "GET", "/metrics_ha", nil)
		if err != nil || !bodyHas(r, gauge) {
			return fmt.Errorf("%s: %s, %w", n.ID, r.Body, err)
		}
	}
	return nil
}

// The flag that founds the cluster stays in the settings of a deployment, and founds nothing twice.
func TestBootstrapIsHarmlessWhenRepeated(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, servertest.Options{})
	founder, want := c.Nodes[0], c.more("boot", nil, 5)
	for range 2 {
		before, err := c.Status(c.Leader())
		testkit.Must(t, err)
		c.powerCut(founder)
		c.Start(founder)
		want = c.more("boot", want, 5)
		c.MustAllHold("boot", 0, want)
		after, err := c.Status(founder)
		if err != nil || after.Term < before.Term || after.Last < before.Last || len(after.Peers) != 3 {
			t.Errorf("before %+v, after %+v, %v", before, after, err)
		}
		if strings.Contains(founder.Server.Log(), "cluster founded") {
			t.Error("the cluster was founded once more")
		}
	}
}

// A node without the flag and without a cluster waits, says so, and does not take writes.
func TestNodeWithoutAClusterWaits(t *testing.T) {
	t.Parallel()
	c := newThree(t, servertest.Options{})
	lone := c.Nodes[1]
	c.Begin(lone)
	c.await(lone, "/health", 200)
	c.await(lone, "/ready", 503, "leader")
	c.awaitNoLeader(lone)
	c.Start(c.Others(lone)...)
	c.WaitReady(lone)
	c.MustAllHold("late", 0, c.more("late", nil, 3))
}

// awaitNoLeader waits until a node refuses a write for want of a leader. It must take none meanwhile.
func (c testCluster) awaitNoLeader(n *cluster.Node) {
	c.t.Helper()
	testkit.Eventually(c.t, n.ID+" says that it has no leader, and when to retry", func() bool {
		r, err := c.Ask(n, "POST", "/broker/topics/none/produce?partition=0", []byte("x"))
		if err != nil || r.Status == 200 {
			c.t.Fatalf("a write without a leader: %s, %v", &r, err)
		}
		return r.Status == 503 && r.ErrorCode() == "no_leader" && r.Header.Get("Retry-After") != ""
	})
}

// Without a majority there is no leader, and the node that is left says so. It still serves what it has.
func TestMinorityRefusesWrites(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{})
	want := c.more("minor", nil, 3)
	c.MustAllHold("minor", 0, want)
	left := c.Leader()
	c.powerCut(c.Others(left)...)
	c.await(left, "/ready", 503)
	c.awaitNoLeader(left)
	c.MustAllHold("minor", 0, want)
	r, err := c.Ask(left, "GET", "/broker/consume/minor/g/0?offset=0&consistency=leader", nil)
	if err != nil || r.Status != 503 {
		t.Errorf("a read that asks for the leader: %s, %v", &r, err)
	}
	c.Start(c.Others(left)...)
	c.MustAllHold("minor", 0, c.more("minor", want, 1))
}
