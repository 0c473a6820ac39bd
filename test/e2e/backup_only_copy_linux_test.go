package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// With --restore-if-empty, the backup is the only copy.

func onlyCopy(dest, every string) proc.Options {
	return proc.Options{Args: []string{
		"--backup-to", dest, "--backup-every", every, "--backup-keep", "96h", "--restore-if-empty",
	}}
}

func mustEndWith(t *testing.T, s *proc.Server, status int, said string) {
	t.Helper()
	if code, err := s.Exit(testkit.HangGuard); err != nil || code != status {
		t.Fatalf("exit status %d, %v", code, err)
	}
	mustSay(t, s, said)
}

// The platform starts the new container before it stops the old one, which still takes a write.
func TestARollingUpdateLosesNoWriteOfTheNewServer(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dest := t.TempDir()
	old := proc.Run(t, onlyCopy(dest, "100ms"))
	old.Connect(t).MustProduce(t, "t", 0, []byte("old"))
	awaitBackup(t, old)
	next := proc.Run(t, onlyCopy(dest, "24h"))
	next.Connect(t).MustProduce(t, "t", 0, []byte("new"))
	late := old.Connect(t).MustProduce(t, "t", 0, []byte("too late"))
	mustEndWith(t, old, 1, fmt.Sprintf("lacks the writes from index %d to %[1]d", late.BatchID))

	again := proc.Begin(t, proc.Options{Dir: old.Dir, Args: old.Args})
	mustEndWith(t, again, 1, "no write of this server would be saved")

	testkit.Must(t, next.Stop())
	proc.Run(t, onlyCopy(dest, "24h")).Connect(t).MustFind(t, "t", 0, 1, []byte("new"))
}

func TestAStopThatLeavesWritesUnsavedFails(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dest := filepath.Join(t.TempDir(), "vault")
	testkit.Must(t, os.Mkdir(dest, 0o755))
	o := onlyCopy(dest, "24h")
	o.Args = append(o.Args, "--shutdown-timeout", "300ms")
	s := proc.Run(t, o)
	testkit.Must(t, os.Rename(dest, dest+".away"))
	unsaved := s.Connect(t).MustProduce(t, "t", 0, []byte("unsaved"))
	testkit.Must(t, s.Signal(os.Interrupt))
	mustEndWith(t, s, 1, fmt.Sprint("may lack any of the writes up to index ", unsaved.BatchID))
}
