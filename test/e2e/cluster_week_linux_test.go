package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// The procedures of docs/guide/cluster.md, one after the other on one cluster with TLS, while producers keep writing.
// Linux only: elsewhere loopback has a single address.

func TestOperatorsWeek(t *testing.T) {
	if testing.Short() {
		t.Skip("restarts many nodes under load")
	}
	t.Parallel()
	g := newGroup(t, 5, proc.Options{})
	g.secure(t)
	all := g.nodes
	g.configure(all[:3])
	g.start(g.nodes...)
	l := g.load("week", 2)
	done := func(step string) {
		t.Helper()
		l.more(20)
		g.settled()
		t.Log(step)
	}
	done("started")

	for _, n := range all[3:] {
		g.join(n)
	}
	done("grown to five")

	g.operate("transfer", all[1].id) // the leader may be removed, too
	for _, n := range all[1:3] {
		g.remove(n)
		mustStop(t, n.Server)
	}
	done("shrunk to three")

	founder := all[0] // the hard case: its settings still say that it may found a cluster
	mustKill(t, founder.Server)
	must(t, os.RemoveAll(founder.options.Dir))
	g.remove(founder)
	g.join(founder)
	done("replaced a node")

	g.stopAll()
	g.changeAddresses()
	g.start(g.nodes...)
	done("moved")

	rolling := time.Now()
	leader := g.leader()
	for _, n := range append(g.others(leader), leader) {
		mustStop(t, n.Server)
		g.launch(n)
		mustAsk(t, n.http, "", "cluster", "wait-ready")
	}
	done("restarted every node")
	rolled := time.Now()

	survivor := g.follower()
	for _, n := range g.others(survivor) {
		mustKill(t, n.Server)
	}
	g.told(survivor, 1, "no leader is known", "which is not a majority", "until 2 are running")
	r, err := survivor.get("/ready")
	if err != nil || r.Status != 503 || !strings.Contains(string(r.Body), "no leader is known") {
		t.Errorf("/ready without a majority: %s, %v", &r, err)
	}
	for _, n := range g.others(survivor) {
		g.start(n)
		l.more(20)
	}
	done("lost the majority and came back")

	l.stop()
	t.Logf("longest time without a successful write during the rolling restart: %v",
		l.gaps([]time.Time{rolling, rolled})[0])
	g.stopAll()
	for _, n := range all {
		if out, code := ayder(t, nil, "check", n.options.Dir); code != 0 {
			t.Errorf("check of %s: exit status %d: %s", n.id, code, out)
		}
	}
}

// configure gives a new list of nodes to the clients, and to the nodes for their next start.
func (g *group) configure(nodes []*groupNode) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.nodes = slices.Clone(nodes)
	for _, n := range nodes {
		n.options.Env = append(n.options.Env, g.environment(n, nodes)...) // the last value counts
	}
}

// operate repeats a command of ayder cluster until it succeeds: an election may interrupt it.
func (g *group) operate(command string, args ...string) {
	g.t.Helper()
	g.eventually(fmt.Sprint(command, args), func() bool {
		out, code := ask(g.t, g.nodes[0].http, "", append([]string{"cluster", command}, args...)...)
		if code != 0 {
			g.t.Log(out)
		}
		return code == 0 || command == "remove" && code == 4 // not found: an interrupted attempt has removed it
	})
}

func (g *group) join(n *groupNode) {
	g.t.Helper()
	g.configure(append(g.nodes, n))
	g.launch(n)
	g.operate("add", n.id, n.raft)
	g.operate("promote", n.id, "--wait", "--timeout", testkit.HangGuard.String())
}

func (g *group) remove(n *groupNode) {
	g.t.Helper()
	g.configure(g.others(n))
	g.operate("remove", n.id)
}

// stopAll stops all nodes at the same moment.
func (g *group) stopAll() {
	g.t.Helper()
	for _, n := range g.nodes {
		must(g.t, n.Signal(syscall.SIGTERM))
	}
	for _, n := range g.nodes {
		if code, err := n.Exit(testkit.HangGuard); code != 0 || err != nil {
			g.t.Fatalf("%s: exit status %d, %v", n.id, code, err)
		}
	}
}

// changeAddresses gives every node a new IP address, which its certificate does not name.
func (g *group) changeAddresses() {
	g.mu.Lock()
	for i, n := range g.nodes {
		n.options.Host = fmt.Sprintf("127.0.0.%d", 21+i)
		n.http = fmt.Sprintf("%s:%d", n.options.Host, portOf(n.http))
		n.raft = fmt.Sprintf("%s:%d", n.options.Host, portOf(n.raft))
	}
	g.mu.Unlock()
	g.configure(g.nodes)
}

// settled waits until every node finds nothing wrong and lists exactly the group's nodes, as voters at their current
// addresses. The leader's own address is left to the next leader to correct: only others know where a node is reached.
func (g *group) settled() {
	g.t.Helper()
	for _, n := range g.nodes {
		g.told(n, 0, "nothing is wrong")
		g.eventually(n.id+" knows the members", func() bool {
			members, leader := g.members(n), g.leader()
			return len(members) == len(g.nodes) && !slices.ContainsFunc(g.nodes, func(m *groupNode) bool {
				return !members[m.id].Voter || members[m.id].RaftAddr != m.raft && m != leader
			})
		})
	}
}
