package proc

import "time"

const (
	logBytesMax = 1 << 20          // of a log file, shown when something fails
	umountWait  = 5 * time.Second  // for a killed process to let go of its files
	dumpWait    = 10 * time.Second // for the end of a server that was asked for its goroutines
)
