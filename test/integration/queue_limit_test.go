package integration

import (
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/internal/health"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestEveryNodeTellsOfAQueueGroupAtALimit(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	c.MustDo("POST", workJobs, strings.Repeat("1\n", 1200))
	testkit.Eventually(t, "the group has many leases", func() bool {
		c.MustDo("POST", workQueue+"/take?limit=100&lease_ms=3600000", "")
		var group struct{ Waiting int }
		r := c.MustDo("GET", workQueue+"?consistency=leader", "")
		testkit.Must(t, r.JSON(&group))
		return group.Waiting <= 100
	})
	full := c.Nodes[2]
	c.Machine(full).SetMemoryFull(true)
	for _, leader := range c.Nodes[:2] {
		c.Lead(leader)
		for _, n := range c.Nodes {
			awaitProblems(t, n.Addr(), "memory_full "+full.ID, "queue_limit "+leader.ID+" the queue group mail")
		}
		awaitProblemMetric(t, leader.Addr(), health.QueueLimit)
	}
	clitest.Await(t, full.Addr(), []string{"doctor"}, 1, "at its limit memory_full", "faults found: 2")
	c.Machine(full).SetMemoryFull(false)
	awaitProblems(t, full.Addr())
}

func TestTheCommandLineShowsAGroupsLimitAndDispatch(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.must("POST", workJobs, "1")
	clitest.Must(t, s.Addr, "", "queue", "set", "jobs", "mail", "--dispatch", "fair")
	clitest.Must(t, s.Addr, "", "queue", "pause", "jobs", "mail")
	for _, command := range []string{"queue list", "queue describe jobs mail"} {
		clitest.Await(t, s.Addr, strings.Fields(command+" -o table"), 0, " fair", " paused\n")
	}
	clitest.Await(t, s.Addr, strings.Fields("queue set jobs mail --dispatch urgent"), 1, "batched, priority or fair")

	w := startQueueWorker(t, s.Addr, "true", "--idle", "20ms", "-q")
	w.exitsWith(0)
	w.says("ayder: warning: the worker ends as idle, but the queue group mail of jobs is paused", 1)
	w.says("\n", 1)
}
