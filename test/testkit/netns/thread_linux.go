package netns

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// newNamespace makes an empty network namespace.
func newNamespace() (f *os.File, err error) {
	onThread(func() {
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			err = fmt.Errorf("a network namespace cannot be made: %w; run as root", err)
			return
		}
		f, err = os.Open("/proc/thread-self/ns/net")
	})
	return f, err
}

// within runs f on a thread in a namespace.
func within(ns *os.File, f func() error) (err error) {
	onThread(func() {
		if err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			err = fmt.Errorf("enter a network namespace: %w", err)
			return
		}
		err = f()
	})
	return err
}

// onThread runs f on a thread that ends with it: a goroutine that ends locked takes its thread along.
func onThread(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		f()
	}()
	<-done
}
