package server

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// A thread that is SCHED_IDLE or nicer than others starves beside busy programs.
func TestBackgroundThreadsKeepTheirShare(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test
	before, err := unix.SchedGetAttr(0, 0)
	if err != nil || before.Policy != unix.SCHED_NORMAL || unix.SchedSetAttr(0, before, 0) != nil {
		t.Skip("the policy of threads cannot be chosen here")
	}
	background()
	after, err := unix.SchedGetAttr(0, 0)
	if err != nil || after.Policy != unix.SCHED_BATCH || after.Nice != before.Nice {
		t.Errorf("%+v, %v", after, err)
	}
}
