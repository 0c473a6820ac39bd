package e2e

import (
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// Real disks that die or hang. A node with such a disk must not confirm what it cannot keep, must not lead for long,
// and must take nothing from the others.

// The log may also stop between two writes: here the thread that waits for room on a full disk meets a dead one.
// /ready must say so as it does after a failed write, and reading continues.
func TestDiskThatDiesBetweenWrites(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		d := mount(t, proc.NewDisk, diskBytes/2, "xfs_io")
		o.Dir, o.Args = filepath.Join(d.Mount, "data"), []string{"--tail-bytes=64MiB"} // reads need no disk
		s := proc.Run(t, o)
		p, c := piecesOf(t, s), s.Connect(t)
		p.fill()
		testkit.Must(t, d.Shutdown(false))
		mustSay(t, s, "log stopped")
		for range 3 {
			r, err := c.Post("/broker/topics/fill/produce?partition=0", []byte("x"))
			if err != nil || r.Status != 500 || r.ErrorCode() != "storage_failed" {
				t.Errorf("a write: %s, %v", &r, err)
			}
			if status, err := s.Ready(); err != nil || status != 503 {
				t.Errorf("/ready: %d, %v", status, err)
			}
		}
		c.MustFind(t, "fill", 0, uint64(p.count-1), testkit.Counted(p.count-1, pieceBytes))
		testkit.Must(t, s.Kill())
		testkit.Must(t, d.Remount())
		s.Again(t)
		p.mustHold()
	})
}

// leadOnADisk starts three nodes, and makes the one that has a disk of its own the leader.
func leadOnADisk(t *testing.T, tool string) (c *cluster.Fixture, sick *cluster.Node, d *proc.Disk) {
	t.Helper()
	testkit.Slow(t)
	t.Parallel()
	d = mount(t, proc.NewDisk, 256<<20, tool)
	c = cluster.Prepare(t, 3, redirecting)
	sick = c.Nodes[1]
	sick.Options.Dir = filepath.Join(d.Mount, "data")
	c.Start(c.Nodes...)
	c.Lead(sick)
	return c, sick, d
}

// A leader whose disk fails ends at once, so that another can lead.
func TestLeadersDiskDies(t *testing.T) {
	c, sick, d := leadOnADisk(t, "xfs_io")
	want := c.ProduceCounted("sick", 0, 10, 50)
	testkit.Must(t, d.Shutdown(false))
	want = append(want, c.ProduceCounted("sick", 10, 10, 50)...)
	if code, err := sick.Process().Exit(testkit.HangGuard); err != nil || code != 1 {
		t.Errorf("a node without a disk: exit status %d, %v", code, err)
	}
	testkit.Must(t, d.Remount())
	c.Start(sick)
	c.MustAllHold("sick", 0, append(want, c.ProduceCounted("sick", 20, 5, 50)...))
}

// A leader whose disk hangs gives its place away, and may end too. What was written meanwhile is there when the disk is
// back.
func TestLeadersDiskHangs(t *testing.T) {
	c, sick, d := leadOnADisk(t, "fsfreeze")
	want := c.ProduceCounted("sick", 0, 10, 50)
	fsfreeze := func(how string) {
		if out, err := exec.Command("fsfreeze", how, d.Mount).CombinedOutput(); err != nil {
			t.Errorf("fsfreeze %s: %v: %s", how, err, out)
		}
	}
	fsfreeze("--freeze")
	thaw := sync.OnceFunc(func() { fsfreeze("--unfreeze") })
	t.Cleanup(thaw)
	load := c.Load("hang", 2)
	load.More(20)
	c.Leader(sick)
	load.More(20)
	thaw()
	for range 2 { // it may have decided to end just before
		if !sick.Running() {
			c.Start(sick)
		}
		load.More(20)
	}
	load.Stop()
	c.MustAllHold("sick", 0, want)
}
