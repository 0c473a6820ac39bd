package console_test

import (
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// The console of a cluster: all nodes at a glance, and what a follower shows.

// startCluster starts three nodes, and prepares a fourth that they do not know. They wait for each other longer than
// usual, so that a machine under load does not make another node the leader.
func startCluster(t *testing.T, env ...string) *servertest.Cluster {
	t.Helper()
	c := servertest.NewCluster(t, 4, servertest.Options{
		Args: []string{"--raft-heartbeat-ms=2000", "--raft-election-ms=2000", "--raft-lease-ms=1500"},
		Env:  append(env, tokens...),
	})
	cluster.Introduce(c.Nodes[:3]...)
	c.Start(c.Nodes[:3]...)
	c.Lead(c.Nodes[0])
	return c
}

func TestFollowerShowsWhatTheLeaderKnows(t *testing.T) {
	p := newTab(t)
	c := startCluster(t)
	furnish(t, c.Machine(c.Nodes[0]))
	p.open(c.Nodes[1].Addr(), "dev", "#/pipelines/copy")
	p.sees("follower · ready")
	p.sees("running")
	go produceUntil(t.Context(), c.Machine(c.Nodes[0]).Connect(t), "busy", 5)
	p.view("#/")
	p.until(`parseFloat(document.querySelector(".tile .value").textContent) > 0`)
	p.view("#/groups/billing")
	p.sees("worker-1")
	p.view("#/topics")
	p.press("Create a topic")
	p.fill("Name", "forwarded")
	p.press("Create")
	p.sees("Topic forwarded is created.")
	p.until(`![...document.querySelectorAll(".notice")].some((n) => n.checkVisibility())`)

	testkit.Must(t, c.Nodes[2].Server.Kill())
	testkit.Must(t, c.Nodes[0].Server.Kill())
	p.sees("This node cannot reach a leader")
	p.view("#/topics/orders")
	p.sees("in 2 partitions")
	p.mustBeClean()
}

func TestClusterThatDoesNotForward(t *testing.T) {
	p := newTab(t)
	c := startCluster(t, "RF_HA_FORWARD=0")
	leader, follower := c.Machine(c.Nodes[0]), c.Machine(c.Nodes[1])
	post(t, leader, "/broker/topics", `{"name":"orders","partitions":1}`)
	p.open(leader.Addr, "dev", "#/")
	p.until(`[...document.querySelectorAll("tbody tr")]
		.filter((row) => /follower\s+0\s/.test(row.innerText)).length === 2`)
	p.sees("leader · ready")
	p.open(follower.Addr, "dev", "#/")
	p.until(`[...document.querySelectorAll("tbody tr")]
		.filter((row) => row.cells[2].textContent === "unknown").length === 1`)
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
	p := newTab(t)
	c := startCluster(t)
	leader := c.Nodes[0]
	next := c.Nodes[1]
	dead := c.Nodes[2]
	fourth := c.Nodes[3]
	p.size(390, 800)
	p.open(leader.Addr(), "dev", "#/cluster")
	p.sees("leader · ready")
	p.until(`document.getElementById("node").textContent.split(",")[0] === ` + quoted(leader.ID))
	c.Begin(fourth)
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

	for _, n := range []*cluster.Node{next, dead} {
		p.until(`document.querySelector(` + quoted(`a[href*="`+n.Addr()+`/"]`) + `).textContent === ` + quoted(n.ID))
	}
	testkit.Must(t, dead.Server.Kill())
	p.row(dead.ID, `no contact\s+unknown`)
	p.press("Remove " + next.ID)
	p.sees("Only 1 of them can be reached now, so writes would stop.")
	p.press("Cancel")
	p.press("Remove " + leader.ID)
	p.sees("Another node takes over as leader, so rocket topics start empty.")
	p.press("Cancel")
	p.press("Make leader " + next.ID)
	p.press("Transfer leadership")
	p.sees(next.ID + " leads now.")
	p.until(`new RegExp(` + quoted(next.ID+`\s+`+leader.ID+`\s+\d+\s+about`) + `).test(document.body.innerText)`)
	p.mustBeClean()
}

func TestErase(t *testing.T) {
	p := newTab(t)
	s := servertest.Start(t, servertest.Options{})
	s.Disk().Put(servertest.Dir+"/copy.aof", nil)
	p.open(s.Addr, "dev", "#/cluster")
	p.press("Erase deleted data")
	p.press("Erase")
	p.sees("Not erased: file copy.aof")
	s.Disk().Delete(servertest.Dir + "/copy.aof")
	p.press("Erase deleted data")
	p.press("Erase")
	p.sees("Nothing that was deleted is left")
}
