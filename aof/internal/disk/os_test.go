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
		shared, err := unix.Dup(int(lock.(interface{ Fd() uintptr }).Fd())) // as fork does
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Close(shared) })
		if err := lock.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
