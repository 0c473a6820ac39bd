package compat

import (
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func TestPatternsWaitForTheLastOldRelease(t *testing.T) {
	older := proc.V06.Binary(t)
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{})
	last, current := g.Nodes[2], g.Nodes[2].Options.Bin
	last.Options.Bin = older
	g.Start(g.Nodes...)
	g.Produce("t", 0, []byte("x"))
	join := func() testkit.Response {
		g.Lead(g.Nodes[0])
		r, _ := g.Ask(g.Nodes[0], "POST", "/broker/groups/g/join", []byte(`{"pattern":"t*"}`))
		return r
	}
	testkit.Eventually(t, "the leader refuses", func() bool {
		r := join()
		if r.Status == 200 {
			t.Fatal("a join was written that a member cannot apply")
		}
		return r.ErrorCode() == "not_upgraded"
	})
	g.Stop(last)
	last.Options.Bin = current
	g.Start(last)
	testkit.Eventually(t, "the member joins", func() bool { return join().Status == 200 })
}
