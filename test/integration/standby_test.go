package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// A second site: a node that never votes, and a continuous backup of a cluster.

// The main site is lost under a writer. The standby, behind a slow line, becomes a server by the steps of the manual.
func TestAStandbyOverASlowLine(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c, standby := startThreeOfFour(t, servertest.Options{
		Args: []string{"--raft-heartbeat-ms=300", "--raft-election-ms=300", "--raft-lease-ms=200"},
	})
	c.SlowLine(standby, 100*time.Millisecond, testkit.BriefOrLong(1<<20, 128<<10))
	want := c.ProduceCounted("t", 0, 3, 600_000)
	c.Begin(standby)
	c.change("add", standby)
	c.MustDo("PUT", "/kv/n/key", "value")
	c.MustDo("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":2}`)
	c.MustDo("POST", "/broker/topics/jobs/produce", "job")
	c.MustDo("POST", "/broker/queues/jobs/q/take?lease_ms=3600000", "")
	want = c.more("t", want, 20)
	c.awaitOffset("t", len(want)-1, standby)

	for _, n := range c.Nodes { // the main site does not wait for it
		c.Block(n, standby)
	}
	want = c.more("t", want, 20)
	c.Heal()
	c.awaitOffset("t", len(want)-1, standby)
	seen := len(want)
	want = c.more("t", want, 200)
	c.powerCut(c.Nodes...)
	if s, err := c.Status(standby); err != nil || s.Role != "learner" {
		t.Errorf("%+v, %v", s, err)
	}
	c.Stop(standby)

	old := t.TempDir()
	copied := t.TempDir()
	dir := t.TempDir()
	disk := c.Machine(standby).Disk()
	for _, path := range disk.Paths() {
		content, _ := disk.Get(path)
		testkit.Must(t, os.WriteFile(filepath.Join(old, filepath.Base(path)), content, 0o644))
	}
	clitest.Must(t, standby.Addr(), "", "backup", copied, "--data-dir", old)
	_, err := backup.Restore(aof.OS(), copied, dir, backup.Target{})
	testkit.Must(t, err)
	s := serveDir(t, dir)
	end := mustHoldPrefix(t, s, want, seen)
	t.Logf("the standby had %d of %d messages", end, len(want))
	for target, text := range map[string]string{
		"/kv/n/key": "dmFsdWU=", "/broker/consume/t/g/0?limit=1": `"offset":2,`,
		"/broker/queues/jobs/q": `"in_flight":1`,
	} {
		if r := s.MustDo(t, "GET", target, ""); !bodyHas(r, text) {
			t.Errorf("%s: %.300s", target, r.Body)
		}
	}
	if a := s.MustProduce(t, "t", 0, []byte("new")); a.Offset != end {
		t.Errorf("the next offset is %d, want %d", a.Offset, end)
	}
}

func serveDir(t *testing.T, dir string) *testkit.Client {
	s := servertest.New(t, servertest.Options{})
	s.LoadDir(os.DirFS(dir))
	s.Start()
	return s.Connect(t)
}

// mustHoldPrefix wants at least so many of the messages in the topic t, and returns their number.
func mustHoldPrefix(t *testing.T, c *testkit.Client, want [][]byte, least int) uint64 {
	t.Helper()
	end, err := c.Each("t", 0, 0, func(*testkit.Message) error { return nil })
	if err != nil || end < uint64(least) || end > uint64(len(want)) {
		t.Fatalf("%d messages, want %d to %d: %v", end, least, len(want), err)
	}
	for offset := range end {
		c.MustFind(t, "t", 0, offset, want[offset])
	}
	return end
}

// backupGauge reads a metric of a node's continuous backup.
func (c testCluster) backupGauge(n *cluster.Node, name string) float64 {
	r, err := c.Ask(n, "GET", "/metrics", nil)
	testkit.Must(c.t, err)
	found := regexp.MustCompile(`(?m)^ayder_backup_` + name + ` (.*)`).FindSubmatch(r.Body)
	value, err := strconv.ParseFloat(string(found[1]), 64)
	testkit.Must(c.t, err)
	return value
}

func TestEachNodeBacksUpToItsOwnPlace(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, servertest.Options{Args: []string{"--backup-to", servertest.BackupDir}})
	want := c.more("t", nil, 20)

	cut := c.Leader() // it must not look fresh, nor upload what only it has
	c.Isolate(cut)
	_, _ = c.Ask(cut, "POST", "/broker/topics/t/produce?partition=0&timeout_ms=50", []byte("never committed"))
	c.Leader(cut)
	testkit.Eventually(t, "the backup of a node that is cut off ages", func() bool {
		c.Pass(time.Minute)
		return c.backupGauge(cut, "age_seconds") > 100
	})
	c.powerCut(cut)
	c.Heal()
	c.Start(cut)
	want = c.more("t", want, 20)
	last := c.Machine(c.Leader()).Connect(t).MustProduce(t, "t", 0, []byte("last"))
	want = append(want, []byte("last"))

	for _, n := range c.Nodes {
		testkit.Eventually(t, fmt.Sprint("the backup of ", n.ID), func() bool {
			return c.backupGauge(n, "index") >= float64(last.BatchID) && c.backupGauge(n, "age_seconds") < 60
		})
		dir := t.TempDir()
		_, err := c.Machine(n).Backup().Restore(t.Context(), aof.OS(), dir, backup.Target{}, func(done, total int64) {})
		testkit.Must(t, err)
		mustHoldPrefix(t, serveDir(t, dir), want, len(want))
	}
}
