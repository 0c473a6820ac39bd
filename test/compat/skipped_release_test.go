package compat

import (
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// The manual says to upgrade the leader last. So whoever skips a release has an old leader, which knows of no refusal.
func TestANodeAmongThoseOfTooOldReleaseSaysWhatToInstall(t *testing.T) {
	older, newer := proc.Releases[len(proc.Releases)-2].Binary(t), proc.Binary(t)
	t.Parallel()
	advice := "install Ayder " + newest.Version + " on it first"
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
	n := c.Follower()
	c.Stop(n)
	n.Options.Bin = newer
	c.Begin(n)
	c.WaitLog(n, advice)
	clitest.AwaitStatus(t, n.Addr(), 1, advice)
}
