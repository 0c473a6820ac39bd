package server

import "golang.org/x/sys/unix"

// background makes the calling thread SCHED_BATCH: it gets its fair share of a busy machine, but does not preempt a
// loop when it wakes (docs/decisions/0015-queries-beside-producers.md). Where the kernel refuses that, or the operator
// has chosen another policy, queries still run.
func background() {
	if attr, err := unix.SchedGetAttr(0, 0); err == nil && attr.Policy == unix.SCHED_NORMAL {
		attr.Policy = unix.SCHED_BATCH
		_ = unix.SchedSetAttr(0, attr, 0)
	}
}
