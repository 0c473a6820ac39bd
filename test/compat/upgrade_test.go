package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/tenant"
)

// A cluster is upgraded node by node under load and with pipelines of every kind. It is taken back node by node before
// its version has risen, and all at once afterwards. In every mixture each node leads once, the status finds nothing
// wrong, and a killed leader is replaced. Nothing is lost, and each row comes once. For a longer run:
//
//	AYDER_TEST_ALL=1 go test ./test/compat -run TestOldReleaseIsUpgradedNodeByNode -count 20 -timeout 1h
func TestOldReleaseIsUpgradedNodeByNode(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
	load, pipelines := c.Load("upgrade", 4), beginEveryState(t, c, 1)
	work := func() {
		load.More(10)
		pipelines.feed(1)
	}
	replace := func(bin string, nodes []*cluster.Node) {
		for _, n := range nodes {
			replaceProgram(t, c, n, bin, work)
		}
	}
	replace(newer, c.Nodes[:2])
	replace(older, c.Nodes[:2])
	replace(newer, c.Nodes)
	pipelines.verify() // the older release cannot read their states from now on
	upgradeAll(c, older)
	load.More(10)
	load.Stop()
}

func replaceProgram(t *testing.T, c *cluster.Fixture, n *cluster.Node, bin string, work func()) {
	work()
	c.Stop(n)
	n.Options.Bin = bin
	work()
	c.Start(n)
	for _, next := range c.Nodes {
		c.Lead(next)
		work()
		clitest.AwaitStatus(t, n.Addr(), 0, "nothing is wrong")
	}
	for line := range strings.Lines(n.Server.Log()) {
		// Timeouts come from a slow machine.
		if strings.Contains(line, "connection between nodes refused") && !strings.Contains(line, "i/o timeout") {
			t.Errorf("%s is refused, or refuses: %s", n.ID, line)
		}
	}
	leader := c.Leader()
	c.Crash(leader)
	work()
	c.Start(leader)
}

// During an upgrade, a node that is too far behind takes the files of a leader of another version, newer or older.
func TestFilesTravelToAndFromAnOldRelease(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	for name, bins := range map[string][2]string{"from": {older, newer}, "to": {newer, older}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			catchUpAcrossVersions(t, older, bins[0], bins[1])
		})
	}
}

func catchUpAcrossVersions(t *testing.T, older, leaders, follower string) {
	c := cluster.Prepare(t, 3, proc.Options{Bin: leaders, Args: []string{cluster.IgnorePriorities}})
	away := c.Nodes[2]
	away.Options.Bin = older // or the cluster's version would rise
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[0])
	var want [][]byte
	write := func(rounds int) { // five of them fill a segment
		for range rounds {
			want = append(want, c.ProduceCounted("kept", len(want), 1, 50)...)
			c.Produce("bulk", 0, tenant.Slab)
		}
	}
	write(7)
	c.MustAllHold("kept", 0, want)
	c.Crash(away)
	write(25)
	c.Do("DELETE", "/broker/topics/bulk", nil)
	for _, n := range c.Others(away) {
		c.WaitLog(n, " rewritten=") // it has reclaimed space
	}
	c.Crash(c.Nodes...) // or the entries would still be in the others' memory
	away.Options.Bin = follower
	c.Start(c.Nodes...)
	c.WaitLog(away, "too far behind")
	c.Lead(away)
	write(1)
	c.MustAllHold("kept", 0, want)
}

// The leader has not heard from the node that is down, and the log has no entry of any of these features.
func TestEveryFeatureWorksWithANodeDownAfterTheUpgradeOfAnOldRelease(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	args := append(testkit.MustPushFlags(t, "r http://127.0.0.1"), cluster.IgnorePriorities, "--tier-to", t.TempDir())
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: args})
	c.Produce("t", 0, []byte("{}"))
	for _, n := range c.Nodes {
		crashInto(c, n, newer)
	}
	c.Crash(c.Nodes...)
	c.Start(c.Nodes[:2]...)
	for _, call := range [][3]string{
		{"POST", "/broker/sql", "CREATE PIPELINE p INTO rows AS SELECT * FROM t"},
		{"POST", "/broker/pipelines/p/pause", ""},
		{"PUT", "/broker/topics/t/tier", `{"upload_ms":1000}`},
		{"POST", "/broker/groups/g/join", `{"pattern":"t*,-tx"}`},
		{"POST", "/broker/retention", `{"pattern":"o.*","ttl_ms":9000000}`},
		{"POST", "/registry/subjects/j/versions", `{"schemaType":"JSON","schema":"{}"}`},
		{"POST", "/broker/topics", `{"name":"c","compact":true}`},
		{"POST", "/broker/topics/c/produce-ndjson?envelope=1", `{"key":"k","null":true}`},
		{"POST", "/broker/topics", `{"name":"u","retain":"unfinished"}`},
		{"POST", "/broker/topics/u/produce?delay_ms=1", "x"},
		{"POST", "/broker/topics/u/produce-ndjson?partition=0&writer=w&to=1", "1"},
		{"PUT", "/broker/queues/u/g/push", `{"remote":"r","paused":true,"unchanged_headers":["x-signature"]}`},
		{"POST", "/broker/queues/u/g/purge", ""},
		{"PUT", "/broker/schedules/s", `{"cron":"@every 1h","topic":"u","skip_if_busy":"g"}`},
		{"POST", "/broker/commit", `{"topic":"t","group":"a:b","partition":0,"offset":1}`},
		{"POST", "/broker/atomic", `{"idempotency_key":"k","ops":[{"produce":{"topic":"t","value":1}}]}`},
		{"PUT", "/v1/stream/s", ""},
	} {
		testkit.Retry(t, func() error { // the leader may change
			r, err := c.Ask(c.Leader(), call[0], call[1], []byte(call[2]))
			if r.ErrorCode() == "not_upgraded" {
				t.Fatalf("%v: %s", call, &r)
			}
			return testkit.Succeeded(r, err)
		})
	}
	last := c.Produce("t", 0, []byte("{}"))
	c.Start(c.Nodes[2])
	c.Holds(c.Nodes[2], "t", 0, int(last.Offset)+1) // so it has applied all of the above
}

// The last release could not apply the gap.
func TestAFileIsGivenUpOnlyAfterTheUpgradeOfAnOldRelease(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	store := t.TempDir()
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities, "--tier-to", store}})
	for offset := 1; offset <= 2; offset++ {
		c.Produce("t", 0, []byte("v"))
		c.MustDo("PUT", "/broker/topics/t/tier", `{"local_bytes":1}`)
		testkit.Eventually(t, "an eviction", func() bool {
			status := c.Do("GET", "/broker/topics/t/tier", nil).Body
			return strings.Contains(string(status), fmt.Sprint(`"local_offset":`, offset))
		})
	}
	files, _ := filepath.Glob(store + "/t/*/*/*.parquet")
	testkit.Must(t, os.Remove(files[0]))
	body := fmt.Appendf(nil, `{"file":%q}`, files[0])
	giveUp := func(want string) {
		testkit.Eventually(t, want, func() bool {
			r, _ := c.Ask(c.Leader(), "POST", "/broker/topics/t/tier/give-up", body)
			return strings.Contains(string(r.Body), want)
		})
	}
	crashInto(c, c.Nodes[0], newer)
	c.Lead(c.Nodes[0])
	giveUp("not_upgraded")
	for _, n := range c.Nodes[1:] {
		crashInto(c, n, newer)
	}
	giveUp(`"messages":1`)
}

// As the leader, the last release would erase the archive unasked.
func TestAFollowerDoesNotHaveAnOldReleaseEraseAnArchive(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	args := []string{cluster.IgnorePriorities, "--tier-to", t.TempDir(), "--tier-keep-deleted=87600h"}
	c := cluster.Run(t, 3, proc.Options{Bin: older, Args: args})
	c.Produce("t", 0, []byte("v"))
	c.MustDo("PUT", "/broker/topics/t/tier", "")
	crashInto(c, c.Nodes[1], newer)
	c.Lead(c.Nodes[0])
	c.Holds(c.Nodes[1], "t", 0, 1)
	if r, err := c.Ask(c.Nodes[1], "POST", "/admin/erase", nil); !strings.Contains(string(r.Body), "not_upgraded") {
		t.Errorf("%s %v", &r, err)
	}
}

// A node of the release before the last could not apply the log.
func TestANodeOfTooOldReleaseIsRefused(t *testing.T) {
	older := proc.Releases[len(proc.Releases)-2].Binary(t)
	t.Parallel()
	advice := "install Ayder " + newest.Version + " on it first"
	c := cluster.Prepare(t, 3, proc.Options{Args: []string{cluster.IgnorePriorities}})
	all, old := c.Nodes, c.Nodes[2]
	old.Options.Bin = older
	c.Begin(old)
	c.Nodes = all[:2]
	c.Start(c.Nodes...)
	want := c.ProduceCounted("t", 0, 3, 10)
	c.WaitLog(c.Leader(), advice)
	clitest.AwaitStatus(t, c.Leader().Addr(), 1, advice)

	member := fmt.Sprintf(`{"node_id":%q,"advertise_addr":%q}`, old.ID, old.RaftAddr())
	c.MustDo("POST", "/ha/membership/remove", member)
	r := c.Do("POST", "/ha/membership/add", []byte(member))
	// Without that member the cluster's version rises, and then it asks for this release.
	if r.ErrorCode() != "node_conflict" || !strings.Contains(string(r.Body), "install Ayder ") {
		t.Fatal(&r)
	}
	c.Crash(old)
	old.Options.Bin = proc.Binary(t)
	c.Begin(old)
	c.MustDo("POST", "/ha/membership/add", member)
	c.Nodes = all
	c.MustAllHold("t", 0, want)
}

// A cluster of any release can be upgraded while all of its nodes are stopped.
func TestAStoppedClusterOfAnyOldReleaseIsUpgraded(t *testing.T) {
	eachRelease(t, func(t *testing.T, older, newer string) {
		c := cluster.Run(t, 3, proc.Options{Bin: older, Args: []string{cluster.IgnorePriorities}})
		pipelines := beginEveryState(t, c, 1)
		want := c.ProduceCounted("t", 0, 10, 100)
		pipelines.feed(5)
		pipelines.feed(2)
		upgradeAll(c, newer)
		pipelines.feed(1)
		c.MustAllHold("t", 0, want)
		c.Crash(c.Leader())
		pipelines.feed(5)
		pipelines.verify()
	})
}

func upgradeAll(c *cluster.Fixture, bin string) {
	c.Crash(c.Nodes...)
	for _, n := range c.Nodes {
		n.Options.Bin = bin
	}
	c.Start(c.Nodes...)
}
