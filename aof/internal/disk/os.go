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

const (
	dirMode  = 0o755
	fileMode = 0o644

	inodeSpaceBytes = 1 << 20 // of free space, with which any file system that makes inodes as needed could
)

type osFS struct{}

// OS is the operating system's file system.
func OS() FS { return osFS{} }

func (osFS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (osFS) ListInParts(dir string, n int, visit func(names []string) error) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		names, err := f.Readdirnames(n)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = visit(names)
		}
		if err != nil {
			return err
		}
	}
}

func (osFS) Stat(path string) (fs.FileInfo, error) { return os.Stat(path) }

func (osFS) MakeDir(path string) error {
	if err := os.Mkdir(path, dirMode); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

func (osFS) Space(dir string) (free, size uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0
	}
	return spaceOf(&st)
}

func spaceOf(st *unix.Statfs_t) (free, size uint64) {
	unit := countUnit(st)
	return uint64(st.Bavail) * unit, uint64(st.Blocks) * unit
}

func (osFS) Rename(from, to string) error { return os.Rename(from, to) }

func (osFS) RenameNew(from, to string) error {
	if os.Link(from, to) == nil {
		_ = os.Remove(from) // if it stays, it is like one that a crash has left
		return nil
	}
	if _, err := os.Stat(to); err == nil {
		return &fs.PathError{Op: "rename", Path: to, Err: fs.ErrExist}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(from, to) // FAT and some network file systems have no links
}

func (osFS) Link(from, to string) error { return os.Link(from, to) }

func (osFS) Remove(path string) error { return os.Remove(path) }

func (osFS) RemoveAll(path string) error { return os.RemoveAll(path) }

func (osFS) SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

func (osFS) Open(path string, mode Mode) (File, error) {
	switch mode {
	case Create:
		return openFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	case Extend:
		return openFile(path, os.O_RDWR|os.O_CREATE)
	case CreateBlocks:
		return openBlocks(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, false)
	case WriteThrough:
		return openBlocks(path, os.O_RDWR, true)
	}
	return openToRead(path)
}

// openToRead tries again if the file has lost its name in the middle of the call, because Held.Alone may have missed
// this reader.
func openToRead(path string) (File, error) {
	f, err := openFile(path, os.O_RDONLY)
	if err != nil || !f.(*osFile).nameless() {
		return f, err
	}
	_ = f.Close() // it was not even read
	return openFile(path, os.O_RDONLY)
}

func (f *osFile) nameless() bool {
	var st unix.Stat_t
	return unix.Fstat(int(f.Fd()), &st) == nil && st.Nlink == 0
}

// osFile is an *os.File with the extra operations that the log needs.
type osFile struct {
	*os.File
	syncEach bool // every write must be followed by a sync: the descriptor does not do it
	direct   bool // its writes bypass the page cache
}

func openFile(path string, flags int) (File, error) {
	f, err := os.OpenFile(path, flags, fileMode)
	if errors.Is(err, unix.ENOSPC) && lacksInodes(filepath.Dir(path)) {
		err = fmt.Errorf("%w: %w", ErrNoInodes, err)
	}
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

// lacksInodes reports whether dir has space but can have no more files. XFS also counts no free inodes when it merely
// lacks the space to make them, and btrfs counts none at all.
func lacksInodes(dir string) bool {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return false
	}
	free, _ := spaceOf(&st)
	return st.Files > 0 && st.Ffree == 0 && free >= inodeSpaceBytes
}

func (f *osFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err != nil {
		err = readError(err, f.Name(), off)
	}
	return n, err
}

func (f *osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if err == nil && f.syncEach {
		err = f.Sync()
	}
	return n, err
}

func (f *osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

// Map maps the whole file, read-only. The mapping outlives Close.
func (f *osFile) Map() ([]byte, error) {
	size, err := f.Size()
	if err != nil || size == 0 {
		return nil, err
	}
	return unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ, unix.MAP_SHARED)
}

// Unmap gives back what Map returned.
func (f *osFile) Unmap(b []byte) error { return unix.Munmap(b) }

// MayOverlap reports whether each of several synced writes to a file gets its own result. Through the page cache, the
// system reports a failure to whichever write asks first, so the one that has failed could pass for durable.
func MayOverlap(f File) bool {
	file, isOS := f.(*osFile)
	return !isOS || file.direct
}

// WithoutSync implements unsyncedWriter. Writes through the page cache would all be left for the next synced write to
// wait for, so it is only for direct ones.
func (f *osFile) WithoutSync(path string) File {
	if !f.direct {
		return nil
	}
	other, err := openBlocks(path, os.O_RDWR, false)
	if err != nil {
		return nil
	}
	if !MayOverlap(other) || f.CheckName(path) != nil {
		_ = other.Close() // it was not written
		return nil
	}
	return other
}

// Descriptor is the descriptor of a file that OS has opened.
func Descriptor(f File) int { return int(f.(*osFile).Fd()) }
