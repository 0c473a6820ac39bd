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
