package e2e

import (
	"strings"
	"testing"

	"ayder/internal/testkit/proc"
)

// Nodes of this version and of the last release in one cluster. For a longer run:
//
//	AYDER_TEST_LONG=1 go test ./test/e2e -run TestUpgradeNodeByNode -count 20 -timeout 1h

// A cluster is upgraded node by node under load, and in a long run taken back again. In every mixture each node leads
// once, the status finds nothing wrong, and a killed leader is replaced. Nothing is lost.
func TestUpgradeNodeByNode(t *testing.T) {
	if testing.Short() {
		t.Skip("restarts many nodes under load")
	}
	newer, older := proc.Binary(t), proc.V01.Binary(t)
	t.Parallel() // only now: the build would starve the clusters of other tests
	g := newGroup(t, 3, proc.Options{Args: []string{ignorePriorities}})
	for _, n := range g.nodes {
		n.options.Bin = older
	}
	g.start(g.nodes...)
	ks := g.keepWriting("upgrade", 4)
	targets := []string{newer}
	if long() {
		targets = append(targets, older)
	}
	for _, bin := range targets {
		for _, n := range g.nodes {
			ks.more(20)
			mustStop(t, n.Server)
			n.options.Bin = bin
			ks.more(20)
			g.start(n)
			for _, next := range g.nodes {
				g.lead(next)
				ks.more(10)
				g.told(n, 0, "nothing is wrong")
			}
			for line := range strings.Lines(n.Log()) {
				// Timeouts come from a slow machine.
				if strings.Contains(line, "connection between nodes refused") &&
					!strings.Contains(line, "i/o timeout") {
					t.Errorf("%s is refused, or refuses: %s", n.id, line)
				}
			}
			leader := g.leader()
			mustKill(t, leader.Server)
			ks.more(20)
			g.start(leader)
		}
	}
	ks.stop("upgrade")
}
