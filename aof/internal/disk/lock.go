//go:build unix

package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const lockName = "LOCK"

// Lock holds an exclusive flock(2) on dir/LOCK, which every release respects. On Linux it also marks the directory
// itself, because people remove a LOCK that they take for stale. The kernel gives both up when the process ends,
// however it ends.
func (o osFS) Lock(dir string) (io.Closer, error) {
	if err := MakeDirs(o, dir); err != nil {
		return nil, err
	}
	l := &dirLock{path: dir}
	if err := l.take(); err != nil {
		_ = l.Close() // nothing was written
		return nil, err
	}
	// A file system that gives one file different numbers from call to call cannot be checked.
	if l.Check() != nil {
		return struct{ io.Closer }{l}, nil
	}
	return l, nil
}

type dirLock struct {
	path string
	dir  *os.File // nil if it cannot be read
	file *osFile
}

// take begins with the directory, so that a process that is refused leaves no new LOCK behind.
func (l *dirLock) take() error {
	if l.dir, _ = os.Open(l.path); l.dir != nil && markDir(l.dir) {
		return fmt.Errorf("%s: %w", l.path, ErrLocked)
	}
	f, err := openFile(filepath.Join(l.path, lockName), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	l.file = f.(*osFile)
	switch err := unix.Flock(int(l.file.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		return fmt.Errorf("%s: %w", l.path, ErrLocked)
	case err != nil:
		return fmt.Errorf("lock %s: %w", l.path, err)
	}
	return nil
}

// Check implements Checker. The directory is still the one that was locked as long as its LOCK is.
func (l *dirLock) Check() error {
	err := l.file.CheckName(l.file.Name())
	if errors.Is(err, ErrGone) && l.dir != nil {
		if ofDir := checkName(l.dir, l.path); errors.Is(ofDir, ErrGone) {
			return ofDir
		}
	}
	return err
}

// Close unlocks first, because a child that is being started shares the descriptors and would keep the locks.
func (l *dirLock) Close() (err error) {
	if l.dir != nil {
		unmarkDir(l.dir)
		err = l.dir.Close()
	}
	if l.file != nil {
		err = errors.Join(err, unix.Flock(int(l.file.Fd()), unix.LOCK_UN), l.file.Close())
	}
	return err
}

// LockDir holds flock(2) on the directory itself.
func (osFS) LockDir(dir string, shared bool) (io.Closer, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	how := unix.LOCK_EX | unix.LOCK_NB
	if shared {
		how = unix.LOCK_SH
	}
	if err := unix.Flock(int(f.Fd()), how); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = ErrLocked
		}
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), f.Close())
	}
	return flock{f}, nil
}

type flock struct{ f *os.File }

// Close unlocks first, for the same reason as that of dirLock.
func (l flock) Close() error {
	return errors.Join(unix.Flock(int(l.f.Fd()), unix.LOCK_UN), l.f.Close())
}

// CheckName implements nameChecker.
func (f *osFile) CheckName(path string) error { return checkName(f.File, path) }

// checkName asks for both files' numbers each time, because overlayfs may change them when it copies a file up.
func checkName(f *os.File, path string) error {
	named, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return goneError(path + " has been deleted, renamed or hidden by a mount")
	} else if err != nil {
		return err
	}
	open, err := f.Stat()
	if err == nil && !os.SameFile(open, named) {
		return goneError(path + " has been replaced, or hidden by a mount")
	}
	return err
}

type goneError string

func (e goneError) Error() string { return string(e) }
func (e goneError) Unwrap() error { return ErrGone }
