package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

func TestPatternsOutlastTheUpgradeOfAnOldReleaseAFailoverAndARestore(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	testkit.Must(t, os.WriteFile(tokens, []byte("dev@read+write+admin;name=svc\n"), 0o600))
	o := proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities, "--loops=4", "--bearer-tokens-file", tokens}}
	g := cluster.Run(t, 3, o)
	first, last := g.Nodes[0], g.Nodes[2]
	const (
		policy = `{"pattern":"o.*,-o.kept","ttl_ms":1}`
		join   = `{"pattern":"o.*","member":"m","session_ms":300000}`
	)
	await := func(method, target, body, text string) {
		t.Helper()
		testkit.Eventually(t, text+" in "+target, func() bool {
			return strings.Contains(string(g.Do(method, target, []byte(body)).Body), text)
		})
	}
	produce := func(topic string) {
		g.MustDo("POST", "/broker/topics", `{"name":"`+topic+`","partitions":1}`)
		g.Produce(topic, 0, []byte("x"))
	}
	follows := func(topic string) {
		t.Helper()
		produce(topic)
		await("POST", "/broker/groups/g/heartbeat", `{"member":"m"}`, `"`+topic+`"`)
	}
	expires := func(topic string) {
		t.Helper()
		await("GET", "/broker/topics/"+topic, "", `"earliest_offset":1`)
	}
	produce("o.kept")
	g.MustDo("POST", "/broker/groups/g/join", join)
	follows("o.old")

	for i, n := range g.Nodes[:2] {
		crashInto(g, n, newer)
		g.Lead(n)
		g.MustDo("POST", "/broker/groups/g/join", join)
		follows(fmt.Sprint("o.mixed", i))
		g.Holds(last, fmt.Sprint("o.mixed", i), 0, 1)
	}
	crashInto(g, last, newer)
	await("POST", "/broker/retention", policy, `"ok":true`)
	follows("o.upgraded")

	g.Stop(first) // It writes a checkpoint.
	g.Start(first)
	g.Lead(last)
	g.Crash(last)
	g.Lead(first)
	follows("o.failover")
	expires("o.failover")

	backup := filepath.Join(t.TempDir(), "backup")
	mustAyder(t, "backup", backup, "--server", "http://"+first.Addr())
	g.Crash(g.Others(last)...)
	o.Bin = newer
	g = cluster.Prepare(t, 1, o)
	g.Nodes[0].Members = nil
	mustAyder(t, "restore", backup, g.Nodes[0].Options.Dir)
	g.Start(g.Nodes...)
	follows("o.restored")
	expires("o.restored")
	g.MustAllHold("o.kept", 0, [][]byte{[]byte("x")})
	g.MustDo("POST", "/broker/groups/g/leave", `{"member":"m"}`)
	await("GET", "/broker/groups/g", "", `"patterns":["o.*"]`)
}
