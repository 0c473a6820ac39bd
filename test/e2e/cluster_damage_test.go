package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// A disk that gives back other bytes than it was given, on a node of a cluster. The node puts the damaged part aside,
// gets it again from the others, byte for byte, and is not ready before that. Damage in what a checkpoint covers is not
// seen by a start: the node finds it while it runs, and starts over by itself.

const (
	damagedSlabs = 100     // messages
	damagedBytes = 120_000 // each: three segments are full
)

// rot changes some bytes of a node's n-th segment.
func (g *group) rot(node *groupNode, n int) {
	g.t.Helper()
	paths, err := filepath.Glob(filepath.Join(node.options.Dir, "0*.aof"))
	if err != nil || len(paths) < 3 {
		g.t.Fatal(paths, err)
	}
	slices.Sort(paths)
	f, err := os.OpenFile(paths[n], os.O_RDWR, 0)
	must(g.t, err)
	defer f.Close()
	if _, err := f.WriteAt([]byte("these are not the bytes that were written"), 1<<20+100); err != nil {
		g.t.Fatal(err)
	}
}

// mustHeal waits until a node is ready and whole, and has what it could not read.
func (g *group) mustHeal(n *groupNode) {
	g.t.Helper()
	g.eventually(n.id+" puts the damage aside", func() bool {
		kept, _ := filepath.Glob(filepath.Join(n.options.Dir, "quarantine", "*.aof"))
		return len(kept) > 0
	})
	g.eventually(n.id+" is whole", func() bool {
		r, err := n.get("/metrics_ha")
		return err == nil && strings.Contains(string(r.Body), "\nramforge_ha_lost_index 0\n") &&
			strings.Contains(string(r.Body), "\nramforge_ha_caught_up 1\n")
	})
	g.waitReady(n)
	r, err := n.get("/metrics")
	if err != nil || !strings.Contains(string(r.Body), "ayder_log_quarantine_bytes ") ||
		strings.Contains(string(r.Body), "ayder_log_quarantine_bytes 0\n") {
		g.t.Errorf("%s does not say how much it has put aside: %v", n.id, err)
	}
	mustSay(g.t, n.Server, "the damaged log has been repaired")
}

func TestADamagedFollowerHealsWhileTheClusterGoesOn(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"stopped", "killed"} {
		t.Run(how, func(t *testing.T) {
			g := runGroup(t, 3, proc.Options{})
			want := g.putSized("slabs", 0, damagedSlabs, damagedBytes)
			g.mustAllHold("slabs", 0, want)
			n := g.follower()
			if how == "killed" {
				mustKill(t, n.Server)
			} else if code, err := n.Terminate(testkit.HangGuard); err != nil || code != 0 {
				t.Fatal(code, err)
			}
			want = append(want, g.putSized("slabs", len(want), 5, damagedBytes)...)
			g.rot(n, 1)
			if out, code := ayder(t, nil, "check", n.options.Dir); code != 3 || !strings.Contains(out, "damage:") {
				t.Errorf("check: exit status %d: %s", code, out)
			}
			mustRepair(t, 1, "must not discard entries it acknowledged", n.options.Dir, "--cut", "--yes")
			if _, err := os.Stat(filepath.Join(n.options.Dir, "quarantine")); err == nil {
				t.Error("what was refused has put something aside")
			}
			g.launch(n)
			g.mustHeal(n)
			g.mustAllHold("slabs", 0, want)
			want = append(want, g.putSized("slabs", len(want), 3, damagedBytes)...)
			g.mustAllHold("slabs", 0, want)
			if code, err := n.Terminate(testkit.HangGuard); err != nil || code != 0 {
				t.Fatal(code, err)
			}
			if out, code := ayder(t, nil, "check", n.options.Dir); code != 0 {
				t.Errorf("check afterwards: exit status %d: %s", code, out)
			}
		})
	}
}

// All restart, and one or two of them are damaged.
func TestDamagedNodesAmongRestartingOnes(t *testing.T) {
	t.Parallel()
	for _, damaged := range []int{1, 2} {
		t.Run([]string{"", "one", "two"}[damaged], func(t *testing.T) {
			g := runGroup(t, 3, proc.Options{})
			want := g.putSized("slabs", 0, damagedSlabs, damagedBytes)
			g.mustAllHold("slabs", 0, want)
			for _, n := range g.nodes {
				mustKill(t, n.Server)
			}
			for i, n := range g.nodes[:damaged] {
				g.rot(n, i)
			}
			for _, n := range g.nodes {
				g.launch(n)
			}
			for _, n := range g.nodes[:damaged] {
				g.mustHeal(n)
			}
			g.mustAllHold("slabs", 0, want)
			want = append(want, g.putSized("slabs", len(want), 3, damagedBytes)...)
			g.mustAllHold("slabs", 0, want)
		})
	}
}

// Two are damaged and the third lacks what they had confirmed: nobody leads, and each says why.
func TestAClusterThatLostWhatItConfirmedSaysSo(t *testing.T) {
	t.Parallel()
	g := runGroup(t, 3, proc.Options{Args: []string{ignorePriorities}})
	want := g.putSized("slabs", 0, damagedSlabs, damagedBytes)
	g.mustAllHold("slabs", 0, want)
	late := g.follower()
	mustKill(t, late.Server)
	g.putSized("slabs", len(want), 3, damagedBytes)
	waits := func(n *groupNode) {
		g.eventually(n.id+" says what it waits for", func() bool {
			r, err := n.get("/ready")
			return err == nil && r.Status == 503 && strings.Contains(string(r.Body), "was damaged") &&
				strings.Contains(string(r.Body), "no leader is known")
		})
	}
	for _, n := range g.others(late) {
		mustKill(t, n.Server)
	}
	// Each finds its damage alone. Otherwise one might be elected before it knows, and the cluster would heal.
	for i, n := range g.others(late) {
		g.rot(n, i)
		g.launch(n)
		waits(n)
		mustKill(t, n.Server)
	}
	for _, n := range g.nodes {
		g.launch(n)
	}
	for _, n := range g.others(late) {
		waits(n)
	}
	r, err := follow(late.http, "POST", "/broker/topics/slabs/produce?partition=0", []byte("x"))
	if err != nil || r.Status != 503 || r.ErrorCode() != "no_leader" {
		t.Errorf("a write: %s, %v", &r, err)
	}
}

// On a full disk the segment that ends at the older checkpoint may be reclaimed when only one entry follows. If the
// newer checkpoint is lost then, the log opens, but lacks the entry that raft starts from.
func TestNodeHealsWithoutTheEntryAtItsCheckpoint(t *testing.T) {
	volume(t)
	t.Parallel()
	g := runGroup(t, 3, proc.Options{})
	want := g.putSized("slabs", 0, damagedSlabs/2, damagedBytes)
	g.mustAllHold("slabs", 0, want)
	n := g.follower()
	dir := n.options.Dir
	files := func(pattern string) []string {
		paths, _ := filepath.Glob(filepath.Join(dir, pattern))
		return paths
	}
	g.eventually("a checkpoint at the end of a segment", func() bool { return len(files("*.ckp")) > 0 })
	mustStop(t, n.Server)
	for _, newer := range files("*.ckp")[1:] {
		must(t, os.Remove(newer))
	}
	index, _, err := aof.LoadCheckpoint(nil, dir, nil)
	must(t, err)
	log, err := aof.Open(aof.Options{Dir: dir, SegmentBytes: 4 << 20, FrameBytesMax: 1 << 20, ReplayAfter: index}, nil)
	must(t, err)
	must(t, errors.Join(log.Truncate(index+1), log.Close()))
	segments := files("0*.aof")
	for _, path := range files("0*") {
		if path < segments[len(segments)-1] {
			must(t, os.Remove(path))
		}
	}
	g.launch(n)
	g.waitReady(n)
	g.mustHeal(n)
	g.mustAllHold("slabs", 0, want)
}
