//go:build unix && !linux

package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// markDir locks a directory, and reports whether somebody else has. Where the file system cannot, LOCK has to do.
func markDir(dir *os.File) (taken bool) {
	return errors.Is(unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK)
}

func unmarkDir(dir *os.File) {
	_ = unix.Flock(int(dir.Fd()), unix.LOCK_UN) // closing does it too
}
