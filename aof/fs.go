package aof

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"ayder/aof/internal/disk"
)

// The log accesses files only through these interfaces. Besides OS there is aoftest.MemFS, which loses unsynced data.
type (
	// FS is a file system as the log and its backups need it.
	FS = disk.FS
	// File is an open file.
	File = disk.File
	// Held is a file that is about to lose its name.
	Held = disk.Held
	// Mode says how a file is to be used.
	Mode = disk.Mode
)

// The ways to open a file.
const (
	ReadOnly     = disk.ReadOnly
	Create       = disk.Create
	CreateBlocks = disk.CreateBlocks
	WriteThrough = disk.WriteThrough
	Extend       = disk.Extend
)

// OS is the operating system's file system.
func OS() FS { return disk.OS() }

// ReadFile reads a whole file.
func ReadFile(fsys FS, path string) ([]byte, error) { return disk.ReadFile(fsys, path) }

// OpenReader opens a file to be read once from its start. Unlike ReadFile it can read a pipe, and its errors are the
// system's own, so a bad block is no Damage.
func OpenReader(fsys FS, path string) (io.ReadCloser, error) {
	f, err := fsys.Open(path, ReadOnly)
	if err != nil {
		return nil, err
	}
	if r, ok := f.(io.ReadCloser); ok {
		return r, nil
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, 0, math.MaxInt64), f}, nil
}

// ReadUpTo reads a file or a pipe through OpenReader, and stops after so many bytes.
func ReadUpTo(fsys FS, path string, bytes int64) ([]byte, error) {
	r, err := OpenReader(fsys, path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, bytes))
}

// Truncate sets the length of a file, where that is possible.
func Truncate(f File, size int64) error { return disk.Truncate(f, size) }

// MakeDirs durably makes a directory, and those above it that are missing.
func MakeDirs(fsys FS, dir string) error { return disk.MakeDirs(fsys, dir) }

// GiveToOwner gives the matching files that root has made in dir to the owner of dir, where there are owners.
func GiveToOwner(fsys FS, dir string, match func(name string) bool) error {
	return disk.GiveToOwner(fsys, dir, match)
}

// Overwrite makes b, which is whole blocks, the durable content of a small file. A file that has that size already is
// written in place, so this works on a full disk. A crash meanwhile leaves any mix of old and new. A file that another
// process has written must have been synced since: see WriteThrough.
func Overwrite(fsys FS, path string, b []byte) error {
	blocks, free, err := disk.AnonBlocks(len(b) / BlockBytes)
	if err != nil {
		return err
	}
	defer free()
	copy(blocks, b)
	f, err := fsys.Open(path, WriteThrough)
	if errors.Is(err, fs.ErrNotExist) {
		return createWith(fsys, path, blocks)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size != int64(len(b)) {
		return createWith(fsys, path, blocks)
	}
	return disk.WriteBlocks(f, blocks, 0)
}

// createWith makes the name durable first, so a file that has its full size never needs a directory sync, wherever a
// process was killed.
func createWith(fsys FS, path string, blocks []byte) error {
	f, err := fsys.Open(path, CreateBlocks)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := fsys.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := disk.WriteBlocks(f, blocks, 0); err != nil {
		return err
	}
	return f.Sync()
}

// WriteSynced writes a small file that is no part of a log, and syncs it. The caller syncs the directory.
func WriteSynced(fsys FS, path string, b []byte) error { return disk.WriteSynced(fsys, path, b) }

// WriteAtomically durably replaces a small file: a crash leaves the old content or the new one, and perhaps a file
// path.tmp, which the next call replaces. A path must have one writer at a time. Unlike Overwrite, it needs free space.
func WriteAtomically(fsys FS, path string, b []byte) error {
	return disk.WriteAtomically(fsys, path, b)
}

// AtomicFS makes an atomicfile.FS of an FS, for a writer that needs its own temporary names.
type AtomicFS = disk.AtomicFS

// DirUsage counts the files of a directory that may be in use, and adds up their sizes. A missing directory is empty.
// With an error, the result is what could be seen.
func DirUsage(fsys FS, dir string) (files int, bytes int64, err error) {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, 0, nil
	}
	for _, name := range names {
		size, sizeErr := FileSize(fsys, filepath.Join(dir, name))
		if errors.Is(sizeErr, fs.ErrNotExist) {
			continue // removed just now
		}
		files++
		bytes += size
		err = errors.Join(err, sizeErr)
	}
	return files, bytes, err
}

// FileSize is the length of a file in bytes.
func FileSize(fsys FS, path string) (int64, error) {
	f, err := fsys.Open(path, ReadOnly)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}
