package console_test

import (
	"testing"

	"ayder/internal/testkit/proc"
)

// The console of a cluster: all nodes at a glance, and on a follower the way to the leader.

// cluster starts three nodes and returns them, the leader first. They wait for each other longer than usual, so that a
// machine under load does not make another node the leader.
func cluster(t *testing.T) []*proc.Server {
	t.Helper()
	c, err := proc.LocalCluster(3)
	if err != nil {
		t.Fatal(err)
	}
	timeouts := []string{"AYDER_RAFT_HEARTBEAT_MS=2000", "AYDER_RAFT_ELECTION_MS=2000", "AYDER_RAFT_LEASE_MS=1500"}
	o := proc.Options{Bin: proc.Binary(t), Dir: t.TempDir(), Args: smallSegments, Env: append(timeouts, tokens...)}
	o.Env = append(o.Env, "RF_HA_FORWARD=0") // a follower that forwards refuses nothing
	var nodes []*proc.Server
	for i := range c {
		s, err := proc.Launch(c.Options(i, o))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Kill() })
		nodes = append(nodes, s)
	}
	for _, s := range nodes {
		if err := s.WaitReady(proc.HangGuard); err != nil {
			t.Fatal(err)
		}
	}
	leader, _ := c.Leader(proc.Dial, proc.HangGuard)
	if leader < 0 {
		t.Skip("the leader changed while it was looked for")
	}
	nodes[0], nodes[leader] = nodes[leader], nodes[0]
	return nodes
}

func TestCluster(t *testing.T) {
	nodes := cluster(t)
	leader, follower := nodes[0], nodes[1]
	post(t, leader, "/broker/topics", `{"name":"orders","partitions":1}`)
	p := newTab(t)
	p.open(leader.Addr, "dev", "#/")
	p.until(`document.querySelectorAll("tbody tr").length === 3 && document.querySelectorAll("tbody a").length === 2`)
	p.sees("leader · ready")
	p.open(follower.Addr, "dev", "#/")
	p.until(`[...document.querySelectorAll("tbody tr")]
		.filter((row) => row.textContent.includes("only the leader knows")).length === 2`)
	p.open(follower.Addr, "dev", "#/topics")
	p.sees("it shows what it has, and changes are made there")
	p.sees("orders")
	p.press("Create a topic")
	p.fill("Name", "refused")
	p.press("Create")
	p.sees("Nothing was changed: this node does not lead")
	p.until(`document.querySelector("dialog .notice a").href === ` + quoted("http://"+leader.Addr+"/console#/topics"))
	p.press("Cancel")
	p.view("#/tail/orders/0")
	p.sees("Following orders")
	post(t, leader, "/broker/topics/orders/produce?partition=0", "replicated")
	p.sees("replicated")
	p.press("Open the leader’s console")
	p.until(`location.host === ` + quoted(leader.Addr))
	p.sees("Following orders")
	p.mustBeClean()
}
