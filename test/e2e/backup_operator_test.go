package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestAnOperatorAfterAnAccident(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dest := t.TempDir()
	mustExit(t, 1, "no backup", "check", dest)
	s := proc.Run(t, proc.Options{Args: []string{"--backup-to", dest, "--restore-if-empty"}})
	s.Connect(t).MustProduce(t, "t", 0, []byte("apples"))
	testkit.Must(t, s.Stop())
	mustExit(t, 0, "restorable: ", "check", dest)
	out, code := ayder(t, []string{"TZ=UTC"}, "restore", dest, t.TempDir(), "--time", "2200-01-31 12:00")
	if code != 0 || !strings.Contains(out, "read as 2200-01-31T12:00:00Z") {
		t.Errorf("exit status %d: %s", code, out)
	}

	segments, _ := filepath.Glob(filepath.Join(s.Dir, "*.aof"))
	b, err := os.ReadFile(segments[0])
	testkit.Must(t, err)
	testkit.Must(t, os.WriteFile(segments[0], []byte(strings.Replace(string(b), "apples", "app1es", 1)), 0o644))
	mustExit(t, 0, "nothing is lost", "repair", s.Dir, "--from", dest, "--yes")

	testkit.Must(t, os.RemoveAll(s.Dir))
	testkit.Must(t, os.Mkdir(s.Dir, 0o755))
	testkit.Must(t, os.WriteFile(filepath.Join(s.Dir, ".gitkeep"), nil, 0o644))
	s.Again(t).Connect(t).MustFind(t, "t", 0, 0, []byte("apples"))
}
