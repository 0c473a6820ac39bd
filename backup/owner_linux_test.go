package backup

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"ayder/aof"
)

const serviceUser = 65534

// serviceDir is a directory of another user with a file of root's in it.
func serviceDir(t *testing.T) (dir, file string) {
	dir = t.TempDir()
	file = filepath.Join(dir, "00000000000000000001.aof")
	if os.Geteuid() != 0 || os.WriteFile(file, nil, 0o600) != nil || os.Chown(dir, serviceUser, serviceUser) != nil {
		t.Skip("it needs root")
	}
	return dir, file
}

func userOf(info os.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Uid }

func TestHandOverLeavesLinksAlone(t *testing.T) {
	dir, file := serviceDir(t)
	soft, hard := filepath.Join(t.TempDir(), "soft"), filepath.Join(t.TempDir(), "hard")
	if err := errors.Join(
		os.WriteFile(soft, nil, 0o600), os.Symlink(soft, filepath.Join(dir, "00000000000000000002.aof")),
		os.WriteFile(hard, nil, 0o600), os.Link(hard, filepath.Join(dir, "00000000000000000003.aof")),
		restoreOwner(aof.OS(), dir),
	); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]uint32{file: serviceUser, soft: 0, hard: 0} {
		if info, err := os.Stat(path); err != nil || userOf(info) != want {
			t.Errorf("%s does not belong to user %d: %v", path, want, err)
		}
	}
}

// With a strict umask the server could not read it, and would not know of the restore.
func TestTheNoteOfARestoreIsHandedOver(t *testing.T) {
	dir, _ := serviceDir(t)
	if err := errors.Join(noteRestoredTo(aof.OS(), dir, 1, 1), restoreOwner(aof.OS(), dir)); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(dir, restoredToName)); err != nil || userOf(info) != serviceUser {
		t.Error("it does not belong to the directory's owner", err)
	}
}

func TestRootThatMayNotChangeOwners(t *testing.T) {
	dir, _ := serviceDir(t)
	runtime.LockOSThread() // capabilities belong to the thread, which ends with the test
	header, caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&header, &caps[0]); err != nil {
		t.Skip(err)
	}
	caps[0].Effective &^= 1 << unix.CAP_CHOWN
	if err := unix.Capset(&header, &caps[0]); err != nil {
		t.Skip(err)
	}
	if err := restoreOwner(aof.OS(), dir); err != nil {
		t.Error(err)
	}
}
