package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// A destination that runs full keeps what has come, and the next run goes on with it. It needs root, to have a small
// disk.
func TestBackupFillsItsDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	d := memoryDisk(t, 64<<20)
	b := stocked(t)
	b.dest = filepath.Join(d.Mount, "dest")
	ballast := putBallast(t, d, 58<<20)
	if out := b.refusedBackup("no space left", b.dest); !strings.Contains(out, "the next run resumes") {
		t.Error(out)
	}
	testkit.Must(t, os.Remove(ballast))
	want := show(t, b.server.Addr)
	if out := b.backup(); strings.Contains(out, " 0 bytes; removed") {
		t.Errorf("everything was fetched again: %s", out)
	}
	same(t, "restored", b.restored(), want)
}
