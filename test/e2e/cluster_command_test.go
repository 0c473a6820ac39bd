package e2e

import (
	"strings"
	"testing"

	"ayder/internal/certs/authority"
	"ayder/internal/testkit/proc"
)

// The command ayder cluster, on real nodes.

// told waits until the status that a node gives has all parts, and the exit code that belongs to it.
func (g *group) told(n *groupNode, code int, parts ...string) {
	g.t.Helper()
	g.toldBy([]string{"--timeout", nodeTimeout.String()}, n.http, code, parts...)
}

func (g *group) toldBy(flags []string, server string, code int, parts ...string) {
	g.t.Helper()
	last := ""
	defer func() {
		if g.t.Failed() {
			g.t.Log(last)
		}
	}()
	g.eventually("the status says "+strings.Join(parts, ", "), func() bool {
		out, got := ask(g.t, server, "", append([]string{"cluster", "status"}, flags...)...)
		last = out
		for _, part := range parts {
			if !strings.Contains(out, part) {
				return false
			}
		}
		return got == code
	})
}

func TestClusterCommands(t *testing.T) {
	t.Parallel()
	g, fourth := runThreeOfFour(t, proc.Options{})
	want := g.putMany("t", 0, 20)
	for _, n := range g.nodes {
		g.told(n, 0, "n1 ", "n2 ", "n3 ", "leader", "follower", "0.", "nothing is wrong")
	}

	// One ends: the others say so. It comes back, and the script that restarts it waits for it.
	away := g.follower()
	mustKill(t, away.Server)
	g.told(g.leader(), 1, away.id+": it does not respond at "+away.http, "ayder cluster remove "+away.id)
	g.launch(away)
	mustAsk(t, away.http, "", "cluster", "wait-ready")
	if status, err := away.Ready(); err != nil || status != 200 {
		t.Errorf("ready: %d, %v", status, err)
	}

	// A fourth comes, through a node that does not lead.
	g.launch(fourth)
	g.told(fourth, 1, "n4: no leader is known\n", "ayder cluster add n4 "+fourth.raft)
	mustAsk(t, g.follower().http, "", "cluster", "add", "n4", fourth.raft, "--priority", "5")
	mustAsk(t, g.follower().http, "", "cluster", "promote", "n4", "--wait")
	g.nodes = append(g.nodes, fourth)
	if p := g.members(g.leader())["n4"]; !p.Voter || p.HTTPAddr != fourth.http {
		t.Errorf("promoted: %+v", p)
	}
	g.mustAllHold("t", 0, want)
	g.told(g.follower(), 0, "n4 ", "nothing is wrong")

	// Another one leads, and goes.
	next := g.follower()
	if out := mustAsk(t, next.http, "", "cluster", "transfer", next.id); !strings.Contains(out, `"ok":true`) {
		t.Error(out)
	}
	gone := g.nodes[2]
	mustAsk(t, g.nodes[0].http, "", "cluster", "remove", gone.id)
	g.told(gone, 1, gone.id+": this node was removed from the cluster\n", "ayder cluster add "+gone.id+" "+gone.raft)
	if out, code := ask(t, g.nodes[0].http, "", "cluster", "remove", "nobody"); code != 4 {
		t.Errorf("remove nobody: exit status %d: %s", code, out)
	}
	if out, code := ask(t, g.nodes[0].http, "", "cluster", "add", "n1", freeAddr(t)); code != 5 {
		t.Errorf("add a voter: exit status %d: %s", code, out)
	}
}

// Without a majority the status says how many are missing, on a single node that all is well.
func TestClusterStatusWithoutAMajority(t *testing.T) {
	t.Parallel()
	g := runGroup(t, 3, proc.Options{})
	for _, n := range g.nodes[:2] {
		mustKill(t, n.Server)
	}
	g.told(g.nodes[2], 1, "no leader is known: only 1 of 3 voters responded, which is not a majority",
		"until 2 are running")
	s := runSmall(t, proc.Options{})
	out := mustAsk(t, s.Addr, "", "cluster", "status", "--timeout", "1m")
	if !strings.Contains(out, "single") || !strings.Contains(out, "nothing is wrong") {
		t.Error(out)
	}
	out, code := ask(t, s.Addr, "", "cluster", "remove", "single")
	if code != 5 || !strings.Contains(out, "not_clustered") {
		t.Errorf("exit status %d: %s", code, out)
	}
}

// The token is not shown in the open: who comes over TLS has the others asked over TLS, and hears of those that have
// none.
func TestClusterStatusOverTLS(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, proc.Options{Args: []string{ignorePriorities}})
	dir := t.TempDir()
	a := mustAuthority(t, dir)
	for _, n := range g.nodes[1:] {
		n.serveHTTPS(t, a, dir)
	}
	g.start(g.nodes...)
	plain, leader, other := g.nodes[0], g.nodes[1], g.nodes[2]
	g.lead(leader) // the others tell it where they are
	g.toldBy([]string{"--ca", authority.CAFile(dir)}, "https://"+other.https, 1,
		plain.id+": its TLS address is unknown", leader.https+"  leader", other.https+"  follower",
		"faults found: 1")
}
