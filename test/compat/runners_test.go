package compat

import (
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func TestSchedulesWaitForTheLastOldRelease(t *testing.T) {
	older := proc.V02.Binary(t)
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{Env: []string{cluster.Redirecting}})
	last, current := g.Nodes[2], g.Nodes[2].Options.Bin
	last.Options.Bin = older
	g.Start(g.Nodes...)
	g.Produce("t", 0, []byte("x"))
	put := func() testkit.Response {
		g.Lead(g.Nodes[0])
		r, _ := g.Ask(g.Nodes[0], "PUT", "/broker/schedules/s", []byte(`{"cron":"@every 1s","topic":"t"}`))
		return r
	}
	testkit.Eventually(t, "the leader refuses", func() bool {
		r := put()
		if r.Status/100 == 2 {
			t.Fatal("a definition was written that a member cannot apply")
		}
		return r.ErrorCode() == "not_upgraded"
	})
	g.Stop(last)
	last.Options.Bin = current
	g.Start(last)
	testkit.Eventually(t, "the schedule is made", func() bool { return put().Status/100 == 2 })
	g.Holds(last, "t", 0, 2)
}
