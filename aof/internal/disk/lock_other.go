//go:build unix && !linux

package disk

import "os"

// markDir leaves it to LOCK. These systems have one set of locks for flock(2) and fcntl(2), and a restore and the
// readers of a backup flock the directory themselves.
func markDir(*os.File) (taken bool) { return false }

func unmarkDir(*os.File) {}
