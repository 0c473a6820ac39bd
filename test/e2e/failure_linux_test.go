package e2e

import (
	"path/filepath"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// The log may also stop between two writes: here the thread that waits for room on a full disk meets a dead one.
// /ready must say so as it does after a failed write, and reading goes on.
func TestDiskThatDiesBetweenWrites(t *testing.T) {
	t.Parallel()
	if err := proc.DiskTools("xfs_io"); err != nil {
		t.Skip("no disk to shut down here: ", err)
	}
	eachBackend(t, func(t *testing.T, o proc.Options) {
		d := mount(t, proc.NewDisk, diskBytes)
		o.Dir = filepath.Join(d.Mount, "data")
		o.Args = []string{"--segment-bytes", "4MiB", "--body-bytes", "1MiB"}
		s := proc.Run(t, o)
		c := s.Connect(t)
		count := fill(t, c, 0)
		must(t, d.Shutdown(false))
		must(t, s.WaitLog("log stopped", testkit.HangGuard))
		mustRefuseWrites(t, s, c)
		mustFind(t, c, "fill", 0, uint64(count-1), counted(count-1, pieceBytes))
		mustKill(t, s)
		must(t, d.Remount())
		mustHold(t, s.Again(t).Connect(t), count)
	})
}

func mustRefuseWrites(t *testing.T, s *proc.Server, c *testkit.Client) {
	t.Helper()
	for range 3 {
		r, err := c.Post("/broker/topics/fill/produce?partition=0", []byte("x"))
		if err != nil || r.Status != 500 || r.ErrorCode() != "storage_failed" {
			t.Errorf("a write: %s, %v", r.String(), err)
		}
		if status, err := s.Ready(); err != nil || status != 503 {
			t.Errorf("/ready: %d, %v", status, err)
		}
	}
}
