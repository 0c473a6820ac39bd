package compat

import (
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// Releases up to 0.5.0 refuse a position of over 64 bytes in a request, but apply one and keep it in their checkpoints.
// So the leader need not wait for them.
func TestALongPositionOutlastsAnOldRelease(t *testing.T) {
	older := proc.V05.Binary(t)
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{Args: []string{cluster.IgnorePriorities}})
	last, current := g.Nodes[2], g.Nodes[2].Options.Bin
	last.Options.Bin = older
	g.Start(g.Nodes...)
	g.Produce("t", 0, []byte("x"))
	const target = "/broker/topics/t/produce-ndjson?partition=0&writer=w"
	position := strings.Repeat("p", 256)
	awaitPosition := func(leader *cluster.Node, move string) {
		testkit.Eventually(t, "the writer is at its position", func() bool {
			g.Lead(leader)
			r, _ := g.Ask(leader, "POST", target+move, []byte("1"))
			return r.ErrorCode() == "position_mismatch" && strings.Contains(string(r.Body), position)
		})
	}
	awaitPosition(g.Nodes[0], "&to="+position) // the first try moves it there
	for _, bin := range []string{older, current} {
		g.Stop(last)
		last.Options.Bin = bin
		g.Start(last)
		awaitPosition(last, "&from=elsewhere&to=next")
	}
}
