package proc

import "time"

const (
	logBytesMax = 1 << 20          // what a server said last, kept for a failing test
	umountWait  = 5 * time.Second  // for a killed process to let go of its files
	dumpWait    = 10 * time.Second // for the end of a server that was asked for its goroutines
)
