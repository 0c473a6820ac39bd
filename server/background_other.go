//go:build !linux

package server

// background does nothing: only Linux has SCHED_BATCH.
func background() {}
