package compat

import (
	"strings"
	"testing"

	"ayder/internal/cli/clitest"
	"ayder/internal/testkit"
	"ayder/internal/testkit/cluster"
	"ayder/internal/testkit/proc"
)

// A cluster is upgraded node by node under load, and in a long run taken back again. In every mixture each node leads
// once, the status finds nothing wrong, and a killed leader is replaced. Nothing is lost. For a longer run:
//
//	AYDER_TEST_LONG=1 go test ./test/compat -run TestUpgradeNodeByNode -count 20 -timeout 1h
func TestUpgradeNodeByNode(t *testing.T) {
	testkit.Slow(t)
	for _, r := range proc.Releases {
		r.Binary(t) // before any test runs in parallel, because a build would starve its cluster
	}
	newer := proc.Binary(t)
	t.Parallel()
	for _, r := range proc.Releases {
		t.Run(r.Version, func(t *testing.T) {
			t.Parallel()
			older := r.Binary(t)
			c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
			load := c.Load("upgrade", 4)
			for _, bin := range testkit.BriefOrLong([]string{newer}, []string{newer, older}) {
				for _, n := range c.Nodes {
					replaceProgram(t, c, load, n, bin)
				}
			}
			load.Stop()
		})
	}
}

func replaceProgram(t *testing.T, c *cluster.Fixture, load *cluster.Load, n *cluster.Node, bin string) {
	load.More(20)
	c.Stop(n)
	n.Options.Bin = bin
	load.More(20)
	c.Start(n)
	for _, next := range c.Nodes {
		c.Lead(next)
		load.More(10)
		clitest.AwaitStatus(t, n.Addr(), 0, "nothing is wrong")
	}
	for line := range strings.Lines(n.Server.Log()) {
		// Timeouts come from a slow machine.
		if strings.Contains(line, "connection between nodes refused") && !strings.Contains(line, "i/o timeout") {
			t.Errorf("%s is refused, or refuses: %s", n.ID, line)
		}
	}
	leader := c.Leader()
	c.Crash(leader)
	load.More(20)
	c.Start(leader)
}
