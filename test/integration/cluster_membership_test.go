package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/aof/aoftest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Nodes that come, get a vote, leave, and come back with nothing.

// members is a node's /ha/membership, by id.
func (c testCluster) members(n *cluster.Node) map[string]cluster.Peer {
	c.t.Helper()
	r, err := c.Ask(n, "GET", "/ha/membership", nil)
	if err != nil || r.Status != 200 {
		c.t.Fatal(&r, err)
	}
	var list struct{ Nodes []cluster.Peer }
	testkit.Must(c.t, r.JSON(&list))
	byID := make(map[string]cluster.Peer)
	for _, p := range list.Nodes {
		byID[p.NodeID] = p
	}
	return byID
}

// change adds, promotes or removes a node. It repeats the call while the cluster is busy with another change.
func (c testCluster) change(call string, n *cluster.Node) {
	c.t.Helper()
	body := naming(n)
	if call == "add" {
		body = fmt.Sprintf(`{"node_id":%q,"advertise_addr":%q,"http_addr":%q,"priority":5}`,
			n.ID, n.RaftAddr(), n.Addr())
	}
	testkit.Eventually(c.t, call+" "+body, func() bool {
		r := c.Do("POST", "/ha/membership/"+call, []byte(body))
		return r.Status == 200 || (call == "remove" && r.Status == 404) // an interrupted attempt has removed it
	})
}

func naming(n *cluster.Node) string { return fmt.Sprintf(`{"node_id":%q}`, n.ID) }

// wipe cuts a node's power, and gives it an empty disk.
func (c testCluster) wipe(n *cluster.Node) {
	c.t.Helper()
	c.powerCut(n)
	c.Machine(n).SetDisk(aoftest.NewMemFS(1))
}

func TestMembersAreAddedPromotedAndRemoved(t *testing.T) {
	t.Parallel()
	c, fourth := startThreeOfFour(t, servertest.Options{})
	want := c.more("member", nil, 50)
	c.Begin(fourth)
	c.change("add", fourth)
	c.Nodes = append(c.Nodes, fourth)
	c.WaitReady(fourth)
	c.MustAllHold("member", 0, want)
	if s, err := c.Status(fourth); err != nil || s.Role != "learner" {
		t.Errorf("added: %+v, %v", s, err)
	}
	if p := c.members(c.Leader())["n4"]; p.Voter || p.RaftAddr != fourth.RaftAddr() || p.HTTPAddr != fourth.Addr() {
		t.Errorf("added: %+v", p)
	}
	c.change("promote", fourth)
	if p := c.members(c.Leader())["n4"]; !p.Voter {
		t.Errorf("promoted: %+v", p)
	}
	testkit.Eventually(t, "the new node knows it", func() bool {
		s, err := c.Status(fourth)
		return err == nil && (s.Role == "follower" || s.Role == "leader")
	})
	// Two of four may go only because the first has no vote any more.
	for _, n := range []*cluster.Node{c.Nodes[2], c.Nodes[1]} {
		c.change("remove", n)
		c.Crash(n)
		want = c.more("member", want, 5)
	}
	if m := c.members(c.Leader()); len(m) != 2 || !m["n1"].Voter || !m["n4"].Voter {
		t.Errorf("members: %+v", m)
	}
	c.MustAllHold("member", 0, want)
	c.powerCut(c.Nodes[0], fourth) // the changes are in the log, not in the settings
	c.Start(c.Nodes[0], fourth)
	c.MustAllHold("member", 0, c.more("member", want, 5))
}

// The leader may be removed: it hands over, and the others continue.
func TestLeaderIsRemoved(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, notForwarding)
	want := c.more("member", nil, 3)
	removed := c.Leader()
	c.change("remove", removed)
	if s, err := c.Status(c.Leader(removed)); err != nil || len(s.Peers) != 2 {
		t.Errorf("the next leader: %+v, %v", s, err)
	}
	c.Stop(removed)
	c.MustAllHold("member", 0, c.more("member", want, 3))
}

func TestMembershipRefusesWhatCannotBe(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{})
	for call, status := range map[string]int{
		`promote {"node_id":"nobody"}`:                        404,
		`remove {"node_id":"nobody"}`:                         404,
		`add {"node_id":"n9"}`:                                400,
		`add {}`:                                              400,
		`promote {"node_id":"n1","x":1}`:                      400,
		`add {"node_id":"n1","advertise_addr":"127.0.0.1:1"}`: 409,
	} {
		name, body, _ := strings.Cut(call, " ")
		if r := c.Do("POST", "/ha/membership/"+name, []byte(body)); r.Status != status {
			t.Errorf("%s: %s, want %d", call, &r, status)
		}
	}
	if m := c.members(c.Follower()); len(m) != 3 {
		t.Errorf("members: %+v", m)
	}
}

// A node that comes back with an empty directory has forgotten what it had confirmed. It counts for nothing until it
// has been removed and added again, and then catches up like any other.
func TestWipedDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, i := range map[string]int{"the founder": 0, "another node": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startThree(t, servertest.Options{})
			wiped, want := c.Nodes[i], c.more("wiped", nil, 20)
			c.MustAllHold("wiped", 0, want)
			c.wipe(wiped)
			c.Begin(wiped)
			testkit.Eventually(t, "the others log that they refuse it", func() bool {
				return slices.ContainsFunc(c.Others(wiped), func(n *cluster.Node) bool {
					said := n.Server.Log()
					return strings.Contains(said, `node \"`+wiped.ID+`\"`) && strings.Contains(said, "remove it")
				})
			})
			want = c.more("wiped", want, 5)
			if testkit.Ready(wiped.Addr()) {
				t.Error("the emptied node is ready")
			}
			c.wipe(wiped)
			c.change("remove", wiped)
			wiped.Bootstrap = false
			c.Begin(wiped)
			c.change("add", wiped)
			c.WaitReady(wiped)
			c.change("promote", wiped)
			c.MustAllHold("wiped", 0, c.more("wiped", want, 5))
		})
	}
}

func TestAddedMembersHaveIdsThatCanStart(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 1, servertest.Options{})
	for id, want := range map[string]int{
		"n 2": 400, "n:2": 400, "-n": 400, "nö": 400, strings.Repeat("n", 64): 400, "N1": 409,
	} {
		body := fmt.Appendf(nil, `{"node_id":%q,"advertise_addr":%q}`, id, testkit.MustFreeAddr(t))
		if r := g.Do("POST", "/ha/membership/add", body); r.Status != want || !strings.Contains(string(r.Body), id) {
			t.Errorf("%s: %s", id, &r)
		}
	}
}
