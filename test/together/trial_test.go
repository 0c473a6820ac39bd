package together

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/bitrot"
	"ayder/test/testkit/cluster"
)

const segmentBytes = 4 << 20 // of testkit.SmallLog

var commonFlags = []string{
	"--body-bytes=512KiB", "--auto-create=false", "--idempotency-window=720h", "--shutdown-timeout=1s",
	"--commit-timeout=1s",
}

// trial is one life of a server or a cluster. It belongs to the test's goroutine; writers and readers use only its
// report.
type trial struct {
	*report
	random   *rand.Rand
	patience time.Duration
	dir      string

	cluster *servertest.Cluster
	nodes   []*node            // the members
	standby *node              // nil if there is to be none; it is one of nodes once it has joined
	spare   *servertest.Server // serves what was restored
	load    *load
	readers []*reader

	saved []*savepoint // of the surviving history, oldest first
	fork  *fork        // nil until the nodes have been restored

	keep       time.Duration // --backup-keep
	began      time.Time
	passed     time.Duration
	jumped     bool // the clock has been ahead, so times no longer find a state
	mixedTimes bool // a repair may have brought back what a removed tombstone hid, as the manual warns
	sloppy     bool // some places ignore conditional writes

	harmed *node // the only one whose files may be damaged
	rot    bitrot.Rot
}

// begin starts the nodes, the writers and the readers.
func begin(t *testing.T, voters int, chosen []disturbance, programs []program, counts *counts) *trial {
	tr := &trial{
		report: newReport(t, counts), random: testkit.Random(t), dir: t.TempDir(), began: time.Now(),
		patience: durationOf(t, "TOGETHER_PATIENCE", testkit.HangGuard), sloppy: includes(chosen, "late"),
	}
	tr.keep = pick(tr.random, 20*time.Minute, 40*time.Minute)
	tr.spare = servertest.New(t, servertest.Options{Args: commonFlags})
	machines := voters
	if includes(chosen, "standby") {
		machines++
	}
	tr.cluster = servertest.NewCluster(t, machines, servertest.Options{})
	cluster.Introduce(tr.cluster.Nodes[:voters]...)
	for _, member := range tr.cluster.Nodes[:voters] {
		tr.nodes = append(tr.nodes, tr.newNode(member))
	}
	if machines > voters {
		tr.standby = tr.newNode(tr.cluster.Nodes[voters])
	}
	if tr.single() {
		tr.nodes[0].Members = nil
	}
	t.Cleanup(tr.showHistory)
	for _, n := range tr.nodes {
		tr.start(n)
	}
	tr.load = startLoad(tr)
	tr.withinPatience(tr.load.setUp)
	tr.startReaders(programs)
	tr.work(60)
	tr.recover()
	counts.add("trials", 1)
	return tr
}

func (tr *trial) single() bool { return len(tr.nodes) == 1 }

func (tr *trial) anyNode() *node { return pick(tr.random, tr.nodes...) }

func pick[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

// pass lets time pass. Each backup has a round before it returns, if the time is at least its interval.
func (tr *trial) pass(d time.Duration) {
	tr.passed += d
	tr.cluster.Pass(d)
}

// age is the time that has really passed for the nodes, whatever their wall clocks say.
func (tr *trial) age() time.Duration { return time.Since(tr.began) + tr.passed }

// audit is the time between two looks of a backup at its place and at what the log has deleted.
func (tr *trial) audit() time.Duration { return tr.keep / 8 }

// reread is the time in which a backup reads all that its newest state needs.
func (tr *trial) reread() time.Duration { return tr.keep / 4 }

// await repeats a check until it passes. Its last error is the finding.
func (tr *trial) await(what string, check func() error) {
	tr.t.Helper()
	var err error
	testkit.Within(tr.patience, func() bool {
		err = check()
		return err == nil || tr.ctx.Err() != nil
	})
	tr.endIfFailed()
	if err != nil {
		tr.fatalf("%s, after %v: %v", what, tr.patience, err)
	}
}

// tempDir returns an empty directory. The caller removes one that is large.
func (tr *trial) tempDir() string {
	dir, err := os.MkdirTemp(tr.dir, "")
	testkit.Must(tr.t, err)
	return dir
}

// showHistory adds to what servertest shows of a failure, which is each node's last run.
func (tr *trial) showHistory() {
	if !tr.t.Failed() {
		return
	}
	testkit.ShowLog(tr.t, "the list of events", tr.events.String())
	for _, n := range tr.nodes {
		if log := n.earlierRuns.String(); log != "" {
			testkit.ShowLog(tr.t, n.ID+" in its earlier runs", log)
		}
	}
}
