package health

import "time"

const (
	// NodeTimeout is how long a Survey waits for a node, unless it is asked otherwise.
	NodeTimeout = 3 * time.Second
	// ClockShown is what differences between clocks are rounded to.
	ClockShown = 100 * time.Millisecond
	// ListedMax is how many problems of one kind a node lists. It only counts the others.
	ListedMax = 20
	// LagMax is the most entries that a node may be behind its leader.
	LagMax = 10_000

	reasonBytesMax = 1000
	clockTolerance = time.Second     // by which clocks may differ
	silenceMax     = 5 * time.Second // of a follower towards its leader

	// A disk is nearly full below both of these, because a tenth of a large one lasts long.
	diskLowDivisor = 10
	diskLowBytes   = 16 << 30
)

// DiskIsLow reports whether a disk is nearly full.
func DiskIsLow(freeBytes, sizeBytes uint64) bool {
	return freeBytes < min(sizeBytes/diskLowDivisor, diskLowBytes)
}
