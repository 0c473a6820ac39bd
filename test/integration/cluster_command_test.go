package integration

import (
	"errors"
	"fmt"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/cluster"
)

// The command ayder cluster, on real nodes.

func TestClusterCommands(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c, fourth := startThreeOfFour(t, servertest.Options{})
	want := c.more("t", nil, 20)
	for _, n := range c.Nodes {
		clitest.AwaitStatus(t, n.Addr(), 0, "n1 ", "n2 ", "n3 ", "leader", "follower", "test", "nothing is wrong")
	}

	// One ends, and the others say so. It comes back, and the script that restarts it waits for it.
	away := c.Follower()
	c.Crash(away)
	clitest.AwaitStatus(t, c.Leader().Addr(), 1,
		away.ID+": it does not respond at "+away.Addr(), "ayder cluster remove "+away.ID)
	c.Begin(away)
	c.Steadily(func(*cluster.Node) error {
		clitest.Must(t, away.Addr(), "", "cluster", "wait-ready")
		if !testkit.Ready(away.Addr()) {
			return errors.New("wait-ready has not waited")
		}
		return nil
	})

	// A fourth comes, through a node that does not lead.
	c.Begin(fourth)
	clitest.AwaitStatus(t, fourth.Addr(), 1, "n4: no leader is known\n", "ayder cluster add n4 "+fourth.RaftAddr())
	c.operate(c.Follower(), "add", "n4", fourth.RaftAddr(), "--priority", "5")
	c.operate(c.Follower(), "promote", "n4", "--wait")
	c.Nodes = append(c.Nodes, fourth)
	if p := c.members(c.Leader())["n4"]; !p.Voter || p.HTTPAddr != fourth.Addr() {
		t.Errorf("promoted: %+v", p)
	}
	c.MustAllHold("t", 0, want)
	clitest.AwaitStatus(t, c.Follower().Addr(), 0, "n4 ", "nothing is wrong")

	// Another one leads, and one goes.
	next, gone := c.Follower(), c.Nodes[2]
	clitest.Await(t, next.Addr(), []string{"cluster", "transfer", next.ID}, 0, `"ok":true`)
	c.operate(c.Nodes[0], "remove", gone.ID)
	clitest.AwaitStatus(t, gone.Addr(), 1,
		gone.ID+": this node was removed from the cluster\n", "ayder cluster add "+gone.ID+" "+gone.RaftAddr())
	clitest.Await(t, c.Nodes[0].Addr(), []string{"cluster", "remove", "nobody"}, 4)
	clitest.Await(t, c.Nodes[0].Addr(), []string{"cluster", "add", "n1", "127.0.0.1:1"}, 5)
}

// operate repeats a command of ayder cluster until it succeeds, because an election may interrupt it.
func (c testCluster) operate(at *cluster.Node, command string, args ...string) {
	c.t.Helper()
	testkit.Eventually(c.t, fmt.Sprint(command, args), func() bool {
		out, code := clitest.Run(c.t, at.Addr(), "", append([]string{"cluster", command}, args...)...)
		if code != 0 {
			c.t.Log(out)
		}
		return code == 0 || (command == "remove" && code == 4) // an interrupted attempt has removed it
	})
}

func TestClusterStatusWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{})
	c.Crash(c.Nodes[:2]...)
	clitest.AwaitStatus(t, c.Nodes[2].Addr(), 1,
		"no leader is known: only 1 of 3 voters responded, which is not a majority", "until 2 are running")
}

func TestClusterCommandsOnASingleNode(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	clitest.AwaitStatus(t, s.Addr, 0, "single", "nothing is wrong")
	clitest.Await(t, s.Addr, []string{"cluster", "remove", "single"}, 5, "not_clustered")
}

// The token is not shown in the open. A client that comes over TLS asks the others over TLS, and names those that have
// none.
func TestClusterStatusOverTLS(t *testing.T) {
	t.Parallel()
	c, ca := newThree(t, keepingTheLeader), certstest.New(t)
	leader, follower := ca.ServeHTTPS(c.Nodes[1]), ca.ServeHTTPS(c.Nodes[2])
	c.Start(c.Nodes...)
	testkit.Eventually(t, "the status shows who has TLS", func() bool {
		c.Lead(c.Nodes[1]) // the others tell the leader where they are
		out, code := clitest.Run(t, "https://"+follower, "", "cluster", "status", "--ca", ca.File())
		return code == 1 && hasAll(out,
			"n1: its TLS address is unknown", leader+"  leader", follower+"  follower", "faults found: 1")
	})
}
