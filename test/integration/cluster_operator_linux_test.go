package integration

import (
	"fmt"
	"slices"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/cluster"
)

// The procedures of docs/guide/cluster.md, one after the other on one cluster with TLS, while producers keep writing.
// It needs Linux, because elsewhere loopback has a single address.
func TestOperatorsWeek(t *testing.T) {
	testkit.Slow(t)
	if testing.Short() {
		t.Skip("restarts many nodes under load")
	}
	t.Parallel()
	c := testCluster{servertest.NewCluster(t, 5, servertest.Options{}), t}
	all := c.Nodes
	certstest.New(t).Secure(all...)
	c.configure(all[:3])
	c.Start(c.Nodes...)
	load := c.Load("week", 2)
	done := func(step string) {
		t.Helper()
		load.More(20)
		c.awaitSettled()
		t.Log(step)
	}
	done("started")

	c.join(all[3])
	c.join(all[4])
	done("grown to five")

	c.operate(all[0], "transfer", all[1].ID) // the leader may be removed, too
	for _, n := range all[1:3] {
		c.remove(n)
		c.Stop(n)
	}
	done("shrunk to three")

	founder := all[0] // the hard case: its settings still say that it may found a cluster
	c.wipe(founder)
	c.remove(founder)
	c.join(founder)
	done("replaced a node")

	c.Stop(c.Nodes...)
	c.Change(func() {
		for i, n := range c.Nodes {
			n.Host = fmt.Sprint("127.0.0.", 21+i) // which its certificate does not name
			testkit.Must(t, n.FreshPorts())
		}
	})
	c.Start(c.Nodes...)
	done("moved")

	leader := c.Leader()
	for _, n := range append(c.Others(leader), leader) {
		c.Stop(n)
		c.Begin(n)
		c.operate(n, "wait-ready")
	}
	done("restarted every node")

	survivor := c.Follower()
	c.powerCut(c.Others(survivor)...)
	clitest.AwaitStatus(t, survivor.Addr(), 1, "no leader is known", "which is not a majority", "until 2 are running")
	c.await(survivor, "/ready", 503, "no leader is known")
	for _, n := range c.Others(survivor) {
		c.Start(n)
		load.More(20)
	}
	done("lost the majority and came back")

	load.Stop()
	c.Stop(c.Nodes...)
	for _, n := range all {
		mustPassCheck(t, c.Machine(n))
	}
}

// configure gives a new list of nodes to the clients, and to the nodes for their next start.
func (c testCluster) configure(nodes []*cluster.Node) {
	c.Change(func() { c.Nodes = slices.Clone(nodes) })
	cluster.Introduce(nodes...)
}

func (c testCluster) join(n *cluster.Node) {
	c.t.Helper()
	c.configure(append(c.Others(n), n))
	c.Begin(n)
	c.operate(c.Nodes[0], "add", n.ID, n.RaftAddr())
	c.operate(c.Nodes[0], "promote", n.ID, "--wait", "--timeout", testkit.HangGuard.String())
}

func (c testCluster) remove(n *cluster.Node) {
	c.t.Helper()
	c.configure(c.Others(n))
	c.operate(c.Nodes[0], "remove", n.ID)
}

// awaitSettled waits until every node finds nothing wrong and lists exactly the cluster's nodes, as voters at their
// current addresses. The leader's own address is left to the next leader to correct, because only others know where a
// node is reached.
func (c testCluster) awaitSettled() {
	c.t.Helper()
	for _, n := range c.Nodes {
		clitest.AwaitStatus(c.t, n.Addr(), 0, "nothing is wrong")
		testkit.Eventually(c.t, n.ID+" knows the members", func() bool {
			members, leader := c.members(n), c.Leader()
			return len(members) == len(c.Nodes) && !slices.ContainsFunc(c.Nodes, func(m *cluster.Node) bool {
				return !members[m.ID].Voter || (members[m.ID].RaftAddr != m.RaftAddr() && m != leader)
			})
		})
	}
}
