package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func awaitAnswer(t *testing.T, c *testkit.Client, target, want string) {
	t.Helper()
	testkit.Eventually(t, target+" says "+want, func() bool {
		r, err := c.Get(target)
		return err == nil && strings.Contains(string(r.Body), want)
	})
}

// An idle server notices when it is asked.
func TestDirectoryIsTakenAway(t *testing.T) {
	t.Parallel()
	s := proc.Run(t, proc.Options{Dir: filepath.Join(t.TempDir(), "data")})
	c := s.Connect(t)
	testkit.Must(t, os.Rename(s.Dir, s.Dir+".old"))
	awaitAnswer(t, c, "/ready", s.Dir+" has been deleted, renamed")
	awaitAnswer(t, c, "/admin/problems", "put it back or restore a backup")
	mustSay(t, s, "log stopped")
	if r, err := c.Post("/kv/a/b", []byte("x")); err != nil || r.ErrorCode() != "storage_failed" {
		t.Errorf("a write: %s, %v", &r, err)
	}
	testkit.Must(t, s.Kill())
	testkit.Must(t, os.Rename(s.Dir+".old", s.Dir))
}

func TestMissingInodesAreCalledThat(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	d := memoryDisk(t, diskBytes)
	testkit.Must(t, exec.Command("mount", "-o", "remount,nr_inodes=100", d.Mount).Run())
	s := proc.Run(t, proc.Options{Dir: filepath.Join(d.Mount, "data")})
	c, p := s.Connect(t), piecesOf(t, s)
	others := filepath.Join(d.Mount, "others")
	testkit.Must(t, os.Mkdir(others, 0o755))
	files := 0
	testkit.Eventually(t, "writes are refused for lack of inodes", func() bool {
		for os.WriteFile(filepath.Join(others, fmt.Sprint(files)), nil, 0o644) == nil {
			files++
		}
		p.fill()
		r, err := c.Get("/ready")
		return err == nil && strings.Contains(string(r.Body), "no inodes left")
	})
	awaitAnswer(t, c, "/admin/problems", "df -i")
	mustSay(t, s, "no inodes left")
	testkit.Must(t, os.RemoveAll(others))
	awaitAnswer(t, c, "/ready", `"ready":true`)
}
