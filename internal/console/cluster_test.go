package console_test

import (
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// The console of a cluster: all nodes at a glance, and on a follower the way to the leader.

// cluster starts three nodes and returns them, the leader first. They wait for each other longer than usual, so that a
// machine under load does not make another node the leader.
// A fourth is started by spare; the others do not know it.
func cluster(t *testing.T) (nodes []*proc.Server, spare func() proc.Node) {
	t.Helper()
	all, err := proc.LocalCluster(4)
	if err != nil {
		t.Fatal(err)
	}
	c := all[:3]
	timeouts := []string{"AYDER_RAFT_HEARTBEAT_MS=2000", "AYDER_RAFT_ELECTION_MS=2000", "AYDER_RAFT_LEASE_MS=1500"}
	o := proc.Options{Bin: proc.Binary(t), Dir: t.TempDir(), Args: smallSegments, Env: append(timeouts, tokens...)}
	o.Env = append(o.Env, "RF_HA_FORWARD=0") // a follower that forwards refuses nothing
	launch := func(c proc.Cluster, i int) *proc.Server {
		s, err := proc.Launch(c.Options(i, o))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Kill() })
		return s
	}
	for i := range c {
		nodes = append(nodes, launch(c, i))
	}
	for _, s := range nodes {
		if err := s.WaitReady(testkit.HangGuard); err != nil {
			t.Fatal(err)
		}
	}
	leader, _ := c.Leader(testkit.Dial, testkit.HangGuard)
	if leader < 0 {
		t.Skip("the leader changed while it was looked for")
	}
	nodes[0], nodes[leader] = nodes[leader], nodes[0]
	return nodes, func() proc.Node { launch(all, 3); return all[3] }
}

func TestCluster(t *testing.T) {
	nodes, _ := cluster(t)
	leader, follower := nodes[0], nodes[1]
	post(t, leader, "/broker/topics", `{"name":"orders","partitions":1}`)
	p := newTab(t)
	p.open(leader.Addr, "dev", "#/")
	p.until(`[...document.querySelectorAll("tbody tr")]
		.filter((row) => /follower\s+0\s/.test(row.innerText)).length === 2`)
	p.sees("leader · ready")
	p.open(follower.Addr, "dev", "#/")
	p.until(`[...document.querySelectorAll("tbody tr")]
		.filter((row) => row.cells[2].textContent === "unknown").length === 2`)
	p.open(follower.Addr, "dev", "#/topics")
	p.sees("Make changes on the leader")
	p.sees("orders")
	p.press("Create a topic")
	p.fill("Name", "refused")
	p.press("Create")
	p.sees("Nothing was changed: this node is not the leader")
	p.until(`document.querySelector("dialog .notice a").href === ` + quoted("http://"+leader.Addr+"/console#/topics"))
	p.press("Cancel")
	p.view("#/messages/orders/0")
	p.sees("Live: 0 messages")
	post(t, leader, "/broker/topics/orders/produce?partition=0", "replicated")
	p.sees("replicated")
	p.press("Open the leader’s console")
	p.until(`location.host === ` + quoted(leader.Addr))
	p.sees("Live: 1 message")
	p.mustBeClean()
}

// row waits until a node's row in the table of nodes matches a regular expression.
func (p *tab) row(node, pattern string) {
	p.Helper()
	p.until(`[...document.querySelectorAll("tbody tr")].some((row) => row.cells[0].textContent.split(" ")[0] === ` +
		quoted(node) + ` && /` + pattern + `/s.test(row.innerText))`)
}

func TestClusterChanged(t *testing.T) {
	nodes, spare := cluster(t)
	p := newTab(t)
	p.size(390, 800)
	p.open(nodes[0].Addr, "dev", "#/cluster")
	p.sees("leader · ready")
	leader := p.ask(`document.getElementById("node").textContent.split(",")[0]`)
	fourth := spare()
	p.press("Add a node")
	p.fill("Node id", fourth.ID)
	p.fill("Address for the other nodes", fourth.RaftAddr())
	p.fill("Address for clients", fourth.Addr())
	p.press("Add")
	p.row(fourth.ID, `learner\s+0\s`)
	if axe, err := readAxe(); err == nil {
		p.run(axe)
		p.look("a cluster with a learner")
	}
	p.press("Promote " + fourth.ID)
	p.sees("The cluster will have 4 voters. A write needs 3, so 1 node may fail.")
	p.press("Promote")
	p.row(fourth.ID, "follower")
	p.press("Remove " + fourth.ID)
	p.sees("The cluster will have 3 voters. A write needs 2")
	p.fill("Type "+fourth.ID+" to confirm", fourth.ID)
	p.press("Remove the node")
	p.sees(fourth.ID + " is removed.")

	name := func(s *proc.Server) string {
		return p.ask(`document.querySelector(` + quoted(`a[href*="`+s.Addr+`/"]`) + `).textContent`)
	}
	next, dead := name(nodes[1]), name(nodes[2])
	if err := nodes[2].Kill(); err != nil {
		t.Fatal(err)
	}
	p.row(dead, `no contact\s+unknown`)
	p.press("Remove " + next)
	p.sees("Only 1 of them can be reached now, so writes would stop.")
	p.press("Cancel")
	p.press("Remove " + leader)
	p.sees("Another node takes over as leader, so rocket topics start empty.")
	p.press("Cancel")
	p.press("Make leader " + next)
	p.press("Transfer leadership")
	p.sees(next + " leads now.")
	p.until(`new RegExp(` + quoted(next+`\s+`+leader+`\s+\d+\s+about`) + `).test(document.body.innerText)`)
	p.mustBeClean()
}
