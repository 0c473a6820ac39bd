package permission

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// The commands are tried as another user in test/e2e.

func TestTheAdviceFitsTheCause(t *testing.T) {
	dir, me := t.TempDir(), os.Geteuid()
	file, locked := filepath.Join(dir, "file"), filepath.Join(dir, "locked")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(locked, 0o500); err != nil {
		t.Fatal(err)
	}
	const other = 4242
	for _, c := range []struct {
		dir, denied string
		uid         int
		want        string
	}{
		{dir, dir + "/LOCK", other, "chown 4242:7 " + dir},
		{dir, file, other, "chown -R 4242:7 " + dir},
		{dir + "/a b/c", dir + "/a b", other, "mkdir -p '" + dir + "/a b/c' && chown 4242:7 '" + dir + "/a b/c'"},
		{locked, locked + "/LOCK", me, "chmod -R u+rwX " + locked},
		{dir, file, me, "SELinux"},
	} {
		if got := advise(c.dir, c.denied, c.uid, 7); !strings.Contains(got, c.want) {
			t.Errorf("no %q in: %s", c.want, got)
		}
	}
}

func TestOnlyTheGivenDirectoriesAreExplained(t *testing.T) {
	dir := t.TempDir()
	for _, err := range []error{
		nil, fs.ErrPermission,
		&fs.PathError{Op: "open", Path: dir + "-other/tokens", Err: syscall.EACCES},
		&fs.PathError{Op: "open", Path: dir + "/LOCK", Err: syscall.ENOSPC},
	} {
		if got := Explain(err, "", dir); got != err {
			t.Error(got)
		}
	}
	err := Explain(&fs.PathError{Op: "open", Path: dir + "/LOCK", Err: syscall.EROFS}, dir)
	if !strings.Contains(err.Error(), "mount a volume that can be written at "+dir) {
		t.Error(err)
	}
}
