package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/record"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// While a member runs the last release, the log gets nothing that it could not apply, and all else is served.
func TestClusterWithAReleasedMember(t *testing.T) {
	older := proc.V01.Binary(t)
	t.Parallel()
	layout, err := proc.LocalCluster(3)
	must(t, err)
	nodes := make([]server, 3)
	launch := func(i int, o proc.Options) {
		s, err := proc.Launch(o)
		must(t, err)
		t.Cleanup(func() { must(t, s.End(t)) })
		nodes[i].Server = s
	}
	for i := range nodes {
		o := proc.Options{Bin: older, Dir: t.TempDir(), Args: []string{"--segment-bytes", "32MiB"}}
		if i < 2 {
			o, nodes[i].kafka = withListener(t, proc.Options{Bin: proc.Binary(t), Dir: o.Dir})
		}
		launch(i, layout.Options(i, o))
	}
	for _, s := range nodes {
		must(t, s.WaitReady(testkit.HangGuard))
	}
	p := dial(t, nodes[0].kafka)
	testkit.Eventually(t, "the first node leads", func() bool { return p.metadata(false).ControllerID == 1 })
	want(t, "creation", p.create("t", 1), 0)
	id := ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID
	first, null := from(id, 0, values("c")), batchOf(record.Record{Null: true})
	want(t, "an idempotent write", p.produce("t", first).ErrorCode, notEnoughReplicas)
	want(t, "a null value", p.produce("t", null).ErrorCode, notEnoughReplicas)
	p.wantOffset("a plain write", values("a", "b"), 0)
	want(t, "a commit", p.commit("g", "t", 2), 0)
	want(t, "a commit that goes back", p.commit("g", "t", 1), 0)
	http := nodes[2].Connect(t)
	testkit.Eventually(t, "the older member has applied it all", func() bool {
		var page testkit.Page
		r, err := http.Get("/broker/consume/t/g/0")
		must(t, err)
		return r.JSON(&page) == nil && page.Committed == 1 && len(page.Messages) == 1
	})

	must(t, nodes[2].Stop())
	must(t, nodes[2].CheckData())
	want(t, "an idempotent write while it is down", p.produce("t", first).ErrorCode, notEnoughReplicas)
	o := nodes[2].Options
	o.Bin = proc.Binary(t)
	launch(2, o)
	testkit.Eventually(t, "the write is taken after the upgrade", func() bool {
		return p.produce("t", first).ErrorCode == 0
	})
	p.wantOffset("a null value", null, 3)
	want(t, "values", fmt.Sprint(p.valuesIn("t", 0)), "[a b c ]")
}
