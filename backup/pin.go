package backup

import (
	"errors"

	"ayder/aof"
)

// pin keeps the files of the backup in dir until release is called.
//
// A restore may take hours. Backups continue in the meantime, but must not remove its files. So readers share a lock on
// the directory itself, which needs no write permission, and a run removes files only if it can take that lock
// exclusively. If the file system has no such locks, both proceed.
func pin(fsys aof.FS, dir string) (release func()) {
	release, _ = lockDir(fsys, dir, true)
	return release
}

// pinned reports whether the backup in dir has a reader. A reader that starts later gets the current list.
func pinned(fsys aof.FS, dir string) bool {
	release, taken := lockDir(fsys, dir, false)
	release()
	return taken
}

// lockDir locks dir if it can. taken means that somebody else has it.
func lockDir(fsys aof.FS, dir string, shared bool) (release func(), taken bool) {
	lock, err := fsys.LockDir(dir, shared)
	if err != nil {
		return func() {}, errors.Is(err, aof.ErrLocked)
	}
	return func() { _ = lock.Close() }, false // nothing was written
}
