package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// Founding a cluster on a single node's log. Most logs that are restored have lost their first segments to retention,
// so the other nodes cannot replay them. They need the founder's files, at a time when nothing can be committed yet
// and they vote for nobody else.

// founding kills the server and gives its log to the first of three nodes.
func (r repairTest) founding() (g *group, founder *groupNode) {
	r.put("a b")
	must(r.T, r.server.Kill())
	g = newGroup(r.T, 3, proc.Options{})
	must(r.T, os.CopyFS(g.nodes[0].options.Dir, os.DirFS(r.server.Dir)))
	return g, g.nodes[0]
}

// deadSegments fills segments that can go: their topic is deleted, and two checkpoints are behind them.
func (r repairTest) deadSegments() {
	for range 2 {
		r.bulk(10, 900_000)
		r.stopped()
		r.start()
	}
	r.must("DELETE", "/broker/topics/bulk", "")
}

func awaitFirstSegmentGone(t *testing.T, dir string) {
	testkit.Eventually(t, "the first segment is gone", func() bool {
		info, err := os.Stat(filepath.Join(dir, "00000000000000000001.aof"))
		return err != nil || info.Size() < 200_000
	})
}

// crashAfter runs a node until it has logged the text.
func (g *group) crashAfter(n *groupNode, text string) {
	g.launch(n)
	g.eventually(n.id+" says "+text, func() bool { return strings.Contains(n.Log(), text) })
	must(g.t, n.Kill())
}

func TestClusterIsFoundedOnALogWithoutItsStart(t *testing.T) {
	volume(t)
	r := newRepairTest(t)
	r.deadSegments()
	awaitFirstSegmentGone(t, r.server.Dir)
	g, founder := r.founding()
	g.crashAfter(founder, "serving")
	g.launch(founder)
	g.crashAfter(g.nodes[1], "fetching the leader's files")
	must(t, founder.Kill())
	g.start(g.nodes[:2]...)
	g.start(g.nodes[2])
	must(t, founder.Kill())
	r.has(g.leader().Connect(t), "0a 1b")
}

func TestFounderGivesSpaceBackWhileItWaits(t *testing.T) {
	volume(t)
	r := newRepairTest(t)
	r.deadSegments()
	g, founder := r.founding()
	g.launch(founder)
	awaitFirstSegmentGone(t, founder.options.Dir)
	g.start(g.nodes[1])
	r.has(g.nodes[1].Connect(t), "0a 1b") // it has said that it is ready
}

func TestFounderCrashesBeforeItsStateIsWritten(t *testing.T) {
	volume(t)
	r := newRepairTest(t)
	g, founder := r.founding()
	g.crashAfter(founder, "serving")
	must(t, os.Remove(filepath.Join(founder.options.Dir, "raft.state")))
	g.crashAfter(founder, "serving")
	g.start(g.nodes...)
	r.has(g.leader().Connect(t), "0a 1b")
}
