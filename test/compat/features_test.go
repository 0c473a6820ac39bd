package compat

import (
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/proc"
)

// Pipelines go back and forth between release 0.1.0 and this program. A window that takes several steps waits until
// every node can apply them.
func TestPipelinesBesideAnOldRelease(t *testing.T) {
	newer, older := proc.Binary(t), proc.V01.Binary(t)
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{
		Args: []string{cluster.IgnorePriorities, "--body-bytes", "64KiB"}, Env: []string{cluster.Redirecting},
	})
	g.Nodes[0].Options.Bin = older
	g.Start(g.Nodes...)
	g.Lead(g.Nodes[0])
	p := pipetest.Numbers(t, g.Do)
	for turn := range 4 {
		g.Lead(g.Nodes[turn%2])
		for range 6 {
			p.Produce()
		}
		p.CaughtUp("windows")
		p.CaughtUp("pairs")
	}
	p.Finish()
	p.Check()

	p.Must(201, "POST", "/broker/pipelines", `{"name":"p","into":"rows.p","query":{"source":{"topic":"in"},
		"window":{"size_ms":1000000000,"ts_field":"ts"},"aggregate":{"group_by":["n"],"measures":[{"op":"count"}]}}}`)
	testkit.Eventually(t, "it waits for the old node", func() bool {
		g.Lead(g.Nodes[1])
		r := p.Must(200, "GET", "/broker/pipelines/p?consistency=leader", "")
		return strings.Contains(string(r.Body), "upgraded")
	})
	g.Stop(g.Nodes[0])
	g.Nodes[0].Options.Bin = newer
	g.Start(g.Nodes[0])
	testkit.Eventually(t, "all rows", func() bool { return p.Describe("p").Rows == p.Sent })
	rows := map[string]bool{}
	p.Rows("p", func(row []byte) { rows[string(row)] = true })
	if len(rows) != p.Sent {
		t.Errorf("%d different rows, want %d", len(rows), p.Sent)
	}
}

func TestStreamsWaitForTheLastOldRelease(t *testing.T) {
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{Env: []string{cluster.Redirecting}})
	last, current := g.Nodes[2], g.Nodes[2].Options.Bin
	last.Options.Bin = proc.V01.Binary(t)
	g.Start(g.Nodes...)
	g.Lead(g.Nodes[0])
	create := func() testkit.Response {
		r, _ := g.NewClient(0).Try("PUT", "/v1/stream/s", nil)
		return r
	}
	testkit.Eventually(t, "the leader refuses", func() bool {
		r := create()
		if r.Status == 201 {
			t.Fatal("a stream was written that a member cannot apply")
		}
		return r.ErrorCode() == "not_upgraded"
	})
	g.Stop(last)
	last.Options.Bin = current
	g.Start(last)
	testkit.Eventually(t, "the stream is created", func() bool { return create().Status/100 == 2 })
}
