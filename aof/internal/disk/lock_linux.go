package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// markDir puts a read lock of fcntl(2) on a directory, the only kind that it can have, and reports whether somebody
// else has one too. flock(2) would collide with "flock DIR ayder" and with systemd-tmpfiles. Where the file system has
// no such locks, LOCK has to do.
func markDir(dir *os.File) (taken bool) {
	ours, other := unix.Flock_t{Type: unix.F_RDLCK}, unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &ours) == nil &&
		unix.FcntlFlock(dir.Fd(), unix.F_OFD_GETLK, &other) == nil && other.Type != unix.F_UNLCK
}

func unmarkDir(dir *os.File) {
	_ = unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK}) // closing does it too
}
