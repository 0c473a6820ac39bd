package disk

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestALockEndsThoughAChildSharesItsDescriptor(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		lock, err := OS().Lock(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, fd := range []uintptr{lock.(*dirLock).file.Fd(), lock.(*dirLock).dir.Fd()} {
			shared, err := unix.Dup(int(fd)) // as fork does
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = unix.Close(shared) })
		}
		if err := lock.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A restore, and a reader of a backup, flock a directory in which a log or a backup is then locked.
func TestALockLeavesFlockOfItsDirectoryToOthers(t *testing.T) {
	dir := t.TempDir()
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		t.Fatal(err)
	}
	lock, err := OS().Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
}
