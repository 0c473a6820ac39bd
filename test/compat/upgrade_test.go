package compat

import (
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/tenant"
)

// A cluster is upgraded node by node under load, and in a long run taken back again. In every mixture each node leads
// once, the status finds nothing wrong, and a killed leader is replaced. Nothing is lost. For a longer run:
//
//	AYDER_TEST_LONG=1 go test ./test/compat -run TestOldReleaseIsUpgradedNodeByNode -count 20 -timeout 1h
func TestOldReleaseIsUpgradedNodeByNode(t *testing.T) {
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
			steps := []string{newer}
			if testkit.Long() && knowsEpochs(r) {
				steps = append(steps, older)
			}
			for _, bin := range steps {
				for _, n := range c.Nodes {
					replaceProgram(t, c, load, n, bin)
				}
			}
			load.Stop()
		})
	}
}

// knowsEpochs reports whether a release can open a log that only newer nodes have written.
func knowsEpochs(r *proc.Release) bool { return r != proc.V01 && r != proc.V02 }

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

// During an upgrade, a node that is too far behind takes the files of a leader of another version, newer or older.
func TestFilesTravelToAndFromAnOldRelease(t *testing.T) {
	testkit.Slow(t)
	for _, r := range proc.Releases {
		r.Binary(t)
	}
	newer := proc.Binary(t)
	t.Parallel()
	for _, r := range proc.Releases {
		older := r.Binary(t)
		for name, bins := range map[string][2]string{"from ": {older, newer}, "to ": {newer, older}} {
			t.Run(name+r.Version, func(t *testing.T) {
				t.Parallel()
				catchUpAcrossVersions(t, bins[0], bins[1], bins[1] == older && !knowsEpochs(r))
			})
		}
	}
}

func catchUpAcrossVersions(t *testing.T, leaders, follower string, mixedAtFirst bool) {
	c := cluster.Prepare(t, 3, proc.Options{Bin: leaders, Args: []string{cluster.IgnorePriorities}})
	away := c.Nodes[2]
	if mixedAtFirst {
		away.Options.Bin = follower
	}
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[0])
	var want [][]byte
	write := func(rounds int) { // five of them fill a segment
		for range rounds {
			want = append(want, c.ProduceCounted("kept", len(want), 1, 50)...)
			c.Produce("bulk", 0, tenant.Slab)
		}
	}
	write(7)
	c.MustAllHold("kept", 0, want)
	c.Crash(away)
	write(25)
	c.Do("DELETE", "/broker/topics/bulk", nil)
	for _, n := range c.Others(away) {
		c.WaitLog(n, " rewritten=") // every release says so when it has reclaimed space
	}
	c.Crash(c.Nodes...) // or the entries would still be in the others' memory
	away.Options.Bin = follower
	c.Start(c.Nodes...)
	c.WaitLog(away, "too far behind")
	c.Lead(away)
	write(1)
	c.MustAllHold("kept", 0, want)
}
