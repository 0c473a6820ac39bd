package compat

import (
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// Delays are not new, so what a checkpoint notes about them must not end the way back. Retaining only unfinished
// messages is new.
func TestDelaysRollBackToAnOldReleaseAndRetainWaits(t *testing.T) {
	older := proc.V02.Binary(t)
	t.Parallel()
	g := cluster.Prepare(t, 3, proc.Options{
		Args: []string{cluster.IgnorePriorities}, Env: []string{cluster.Redirecting},
	})
	g.Nodes[1].Options.Bin = older // A finished upgrade would log an epoch, which it cannot read.
	g.Start(g.Nodes...)
	g.Lead(g.Nodes[0])
	g.MustDo("POST", "/broker/topics/t/produce?partition=0&delay_ms=86400000&idempotency_key=k", "later")
	last := g.Nodes[2]
	hasIt := func() bool {
		r, err := g.Ask(last, "GET", "/broker/topics/t", nil)
		return err == nil && strings.Contains(string(r.Body), `"messages":1,"bytes":42`)
	}
	testkit.Eventually(t, "the node has the message", hasIt)
	g.Stop(last)
	last.Options.Bin = older
	g.Start(last)
	testkit.Eventually(t, "the older version has it", hasIt)
	g.Lead(last) // so the others have heard of its version
	for path, name := range map[string]string{"topics": `"name":"new"`, "retention": `"topic":"t"`} {
		testkit.Eventually(t, "the leader refuses", func() bool {
			g.Lead(g.Nodes[0])
			r, _ := g.Ask(g.Nodes[0], "POST", "/broker/"+path, []byte(`{"retain":"unfinished",`+name+`}`))
			return r.ErrorCode() == "not_upgraded"
		})
	}
}
