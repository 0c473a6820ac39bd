package disk

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"

	"ayder/internal/atomicfile"
)

const writeBytesMax = 1 << 20 // of one call in WriteAll

// TmpSuffix marks a file that is still being written.
const TmpSuffix = ".tmp"

// ReplacedSuffix, followed by TmpSuffix, marks the second name that KeepLinked gives to a file.
const ReplacedSuffix = ".old"

// ReadFile reads a whole file.
func ReadFile(fsys FS, path string) ([]byte, error) {
	f, err := fsys.Open(path, ReadOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	if _, err = f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b, nil
}

// WriteAtomically is atomicfile.Write under a name that ends in TmpSuffix. A path must have one writer at a time.
func WriteAtomically(fsys FS, path string, parts ...[]byte) error {
	return FillAtomically(fsys, path, func(f File) error { return writeParts(f, parts) })
}

// FillAtomically is WriteAtomically for a file that fill writes.
func FillAtomically(fsys FS, path string, fill func(File) error) error {
	release := KeepLinked(fsys, path)
	err := atomicfile.Publish(AtomicFS{fsys}, path, path+TmpSuffix, func(tmp string) error {
		return fillSynced(fsys, tmp, fill)
	})
	if Failed(err) { // perhaps in the sync of the directory
		return err
	}
	return errors.Join(err, release())
}

// KeepLinked gives a file that is about to be replaced a second name, where that is possible. release takes it away
// again, and must follow the sync of the directory.
//
// Without a journal, ext4 may write a deleted inode before its directory, along with a neighbour that is synced. After
// a power cut, fsck would then clear the entry, and leave the new file under its temporary name.
func KeepLinked(fsys FS, path string) (release func() error) {
	second := path + ReplacedSuffix + TmpSuffix
	err := fsys.Link(path, second)
	if errors.Is(err, fs.ErrExist) && fsys.Remove(second) == nil { // a crash has left it
		err = fsys.Link(path, second)
	}
	if err != nil {
		return func() error { return nil }
	}
	return func() error {
		if err := fsys.Remove(second); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
}

// Replace durably renames a file that has been synced, in the place of another in the same directory.
func Replace(fsys FS, from, to string) error {
	release := KeepLinked(fsys, to)
	if err := fsys.Rename(from, to); err != nil {
		return errors.Join(err, release())
	}
	if err := fsys.SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	return release()
}

// MakeDirs durably makes a directory, and those above it that are missing.
func MakeDirs(fsys FS, dir string) error {
	dir = filepath.Clean(dir)
	parent := filepath.Dir(dir)
	if info, err := fsys.Stat(dir); err == nil && !info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	} else if err == nil || parent == dir {
		return err
	}
	if err := MakeDirs(fsys, parent); err != nil {
		return err
	}
	if err := fsys.MakeDir(dir); err != nil {
		return err
	}
	if err := fsys.SyncDir(parent); !errors.Is(err, fs.ErrPermission) { // one may write to it, but not read it
		return err
	}
	return nil
}

// AtomicFS makes an atomicfile.FS of an FS.
type AtomicFS struct{ FS }

// WriteSynced implements atomicfile.FS.
func (a AtomicFS) WriteSynced(path string, parts ...[]byte) error {
	return WriteSynced(a.FS, path, parts...)
}

// WriteSynced creates a file and syncs it. The caller syncs the directory.
func WriteSynced(fsys FS, path string, parts ...[]byte) error {
	return fillSynced(fsys, path, func(f File) error { return writeParts(f, parts) })
}

func fillSynced(fsys FS, path string, fill func(File) error) (err error) {
	f, err := fsys.Open(path, Create)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := fill(f); err != nil {
		return err
	}
	return f.Sync()
}

func writeParts(f File, parts [][]byte) error {
	off := int64(0)
	for _, p := range parts {
		if err := WriteAll(f, p, off); err != nil {
			return err
		}
		off += int64(len(p))
	}
	return nil
}

// WriteAll writes p at off, and goes on after a short count.
func WriteAll(f File, p []byte, off int64) error {
	for len(p) > 0 {
		n, err := f.WriteAt(p[:min(len(p), writeBytesMax)], off)
		if err != nil {
			return err
		}
		if n == 0 {
			return ErrShortWrite
		}
		p, off = p[n:], off+int64(n)
	}
	return nil
}
