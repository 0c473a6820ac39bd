//go:build !linux

package main

// background does nothing: only Linux has SCHED_BATCH.
func background() {}
