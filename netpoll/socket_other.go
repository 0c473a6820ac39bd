//go:build !linux

package netpoll

// BSD sockets are writable as soon as a few kilobytes are free, so writes alone show a slow reader's progress.

func socketQueued(int) int { return 0 }

func limitUnsent(_, _ int) {}

func inputAgeNs(int) int64 { return 0 }

func peerHungUp(int) bool { return false }
