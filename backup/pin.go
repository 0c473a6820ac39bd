package backup

import (
	"errors"
	"os"
	"syscall"
)

// pin keeps the files of the backup in dir until release is called.
//
// A restore may take hours. Backups continue in the meantime, but must not remove its files. So readers share a lock on
// the directory itself, which needs no write permission, and a run removes files only if it can take that lock
// exclusively. If the file system has no such locks, both proceed.
func pin(dir string) (release func()) {
	release, _ = lockDir(dir, syscall.LOCK_SH)
	return release
}

// pinned reports whether the backup in dir has a reader. A reader that starts later gets the current list.
func pinned(dir string) bool {
	release, err := lockDir(dir, syscall.LOCK_EX|syscall.LOCK_NB)
	release()
	return errors.Is(err, syscall.EWOULDBLOCK)
}

func lockDir(dir string, how int) (release func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return func() {}, err
	}
	return func() {
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // a child that is being started shares the descriptor
		f.Close()
	}, syscall.Flock(int(f.Fd()), how)
}
