package compat

import (
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// As the leader, the last release would ignore the setting, and forget it.
func TestDispatchIsSetOnlyAfterTheUpgradeOfAnOldRelease(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
	c.Produce("t", 0, []byte("v"))
	set := func(dispatch string, status int, want string) {
		testkit.Eventually(t, want, func() bool {
			r, _ := c.Ask(c.Leader(), "PUT", "/broker/queues/t/g", []byte(`{"dispatch":"`+dispatch+`"}`))
			return r.Status == status && strings.Contains(string(r.Body), want)
		})
	}
	crashInto(c, c.Nodes[0], newer)
	c.Lead(c.Nodes[0])
	set("batched", 200, `"dispatch":"batched"`)
	set("fair", 503, "not_upgraded")

	source := sourceOfMove(t)
	out := clitest.Must(t, source, "", "topic", "move", "jobs", "--to-server", c.Nodes[0].Addr(), "--retry=2s")
	mustNoteLostDispatch(t, out)

	for _, n := range c.Nodes[1:] {
		crashInto(c, n, newer)
	}
	set("fair", 200, `"dispatch":"fair"`)
}

func TestQueueGroupsMoveToAnOldRelease(t *testing.T) {
	older := newest.Binary(t)
	t.Parallel()
	to := proc.Run(t, proc.Options{Bin: older})
	mustNoteLostDispatch(t, clitest.Must(t, sourceOfMove(t), "", "topic", "move", "jobs", "--to-server", to.Addr))
	for _, group := range []string{"plain", "urgent"} {
		r := to.Connect(t).MustDo(t, "GET", "/broker/queues/jobs/"+group, "")
		if !strings.Contains(string(r.Body), `"max_attempts":3`) {
			t.Errorf("%s has lost its settings: %s", group, r.Body)
		}
	}
}

// sourceOfMove returns the address of a server with the topic jobs, of whose two queue groups one has a dispatch.
func sourceOfMove(t *testing.T) string {
	s := proc.Run(t, proc.Options{})
	c := s.Connect(t)
	c.MustDo(t, "POST", "/broker/topics", `{"name":"jobs"}`)
	c.MustDo(t, "PUT", "/broker/queues/jobs/plain", `{"max_attempts":3}`)
	c.MustDo(t, "PUT", "/broker/queues/jobs/urgent", `{"max_attempts":3,"dispatch":"priority"}`)
	return s.Addr
}

func mustNoteLostDispatch(t *testing.T, out string) {
	t.Helper()
	if strings.Count(out, "has lost its dispatch") != 1 || !strings.Contains(out, "jobs urgent --dispatch priority") {
		t.Errorf("the move says: %s", out)
	}
}
