// Package disk is the log's access to files: the FS interface, its implementation for the operating system, and durable
// writes on top of it. It knows nothing about the files' contents.
package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// FS is a file system as the log and its backups need it. All calls block, and all may be made from several goroutines.
type FS interface {
	// Lock makes dir where it is missing and takes it for this process until the Closer is closed;
	// the error wraps ErrLocked when another process has it.
	Lock(dir string) (io.Closer, error)
	// LockDir locks a directory that exists, without writing to it and independently of Lock. A shared lock waits
	// for an exclusive one to end. An exclusive one does not wait: its error then wraps ErrLocked.
	LockDir(dir string, shared bool) (io.Closer, error)
	// List returns the names in dir, in any order.
	List(dir string) ([]string, error)
	// ListInParts is List for a directory of any size. It gives visit up to n names at a time, until that fails.
	ListInParts(dir string, n int, visit func(names []string) error) error
	// Stat describes a file or a directory, and follows links.
	Stat(path string) (fs.FileInfo, error)
	// Open opens a file; the error wraps fs.ErrNotExist when a mode that does not create finds none.
	Open(path string, mode Mode) (File, error)
	// Rename gives a file another name, replacing what was there. Durable after SyncDir. Until then, a crash may
	// leave neither file under that name, unless KeepLinked protects the old one.
	Rename(from, to string) error
	// RenameNew is Rename that replaces nothing: the error wraps fs.ErrExist if the name is taken. A crash may leave
	// the file with both names.
	RenameNew(from, to string) error
	// Link gives a file another name, which must be free. Some file systems cannot.
	Link(from, to string) error
	// Remove deletes a file or an empty directory. Durable after SyncDir. Until then, a crash may keep any of several
	// removals.
	Remove(path string) error
	// RemoveAll deletes a file, or a directory with all that is in it, if there is one. It follows no link.
	RemoveAll(path string) error
	// MakeDir makes a directory where there is none. Durable after SyncDir of its parent.
	MakeDir(path string) error
	// Space returns the bytes that an unprivileged user may still write in dir, and the size of its file system, or
	// zeros if they are unknown.
	Space(dir string) (free, size uint64)
	// SyncDir makes the names in dir durable.
	SyncDir(dir string) error
}

// Mode says how a file is to be used.
type Mode uint8

// The ways to open a file.
const (
	// ReadOnly reads through the system's cache.
	ReadOnly Mode = iota
	// Create makes an empty file or empties an old one; data is durable after Sync.
	Create
	// CreateBlocks is Create for files written in whole blocks from page-aligned memory only, so
	// that they may bypass the cache.
	CreateBlocks
	// WriteThrough writes an existing file in whole blocks from page-aligned memory; each write is
	// durable when it returns, provided that whatever was written to its blocks before has been synced. Linux may take
	// it for a plain overwrite, and leave the metadata of that earlier write in memory.
	WriteThrough
	// Extend is Create, except that an old file keeps its content.
	Extend
)

// File is an open file. The caller keeps the slices; they are free again when the call returns.
type File interface {
	// ReadAt fills p from off; a short count comes with an error, io.EOF at the end of the file, a *Damage if the disk
	// cannot return what was written.
	ReadAt(p []byte, off int64) (int, error)
	// WriteAt writes p at off. A short count without an error is possible.
	WriteAt(p []byte, off int64) (int, error)
	// Sync makes everything written durable. After an error, the state of the written data is unknown.
	Sync() error
	// Size is the file's length in bytes.
	Size() (int64, error)
	// Close gives the file back. It syncs nothing.
	Close() error
}

// Checker is a lock that can tell whether it still guards the directory of its name. Check blocks. Its error wraps
// ErrGone if the answer is no; any other means that there was no answer.
type Checker interface{ Check() error }

type nameChecker interface{ CheckName(path string) error }

// CheckName is like Checker.Check, for whether path still leads to f. It returns nil if f cannot tell.
func CheckName(f File, path string) error {
	if c, ok := as[nameChecker](f); ok {
		return c.CheckName(path)
	}
	return nil
}

// Wrapper is a File that stands for another. The functions of this package look through it.
type Wrapper interface{ Unwrap() File }

// as returns the optional interface of a file, or of the one that it wraps.
func as[T any](f File) (T, bool) {
	if w, ok := f.(Wrapper); ok {
		f = w.Unwrap()
	}
	t, ok := f.(T)
	return t, ok
}

// Holder is an FS that can keep a file's space while the file loses its name.
type Holder interface {
	// Hold opens a file that exists.
	Hold(path string) (Held, error)
}

// Held is a file that is about to go. Close frees what is left of it, unless somebody else has it.
type Held interface {
	File
	// Alone reports whether the file has no name, and no other descriptor or mapping in any process. After an error
	// that cannot be told.
	Alone() (bool, error)
	truncater
}

type truncater interface{ Truncate(size int64) error }

// Truncate shortens a file, where that is possible.
func Truncate(f File, size int64) error {
	if t, ok := as[truncater](f); ok {
		return t.Truncate(size)
	}
	return nil
}

// owners is an FS whose files belong to users.
type owners interface {
	GiveToOwner(dir string, match func(name string) bool) error
}

// GiveToOwner gives the matching files that root has made in dir to the owner of dir, where there are owners.
func GiveToOwner(fsys FS, dir string, match func(name string) bool) error {
	if o, ok := fsys.(owners); ok {
		return o.GiveToOwner(dir, match)
	}
	return nil
}

// backWriter is a File whose changes can be sent from the system's cache to the disk.
type backWriter interface{ WriteBack() error }

// WriteBack sends what was written to the disk and waits for that, so that Sync has little left to do. It makes nothing
// durable. An error counts as one of Sync.
func WriteBack(f File) error {
	if w, ok := as[backWriter](f); ok {
		return w.WriteBack()
	}
	return nil
}

// Mapper is a File that can be mapped into memory, read-only. Touch a mapping only in ReadMapped.
type Mapper interface {
	Map() ([]byte, error)
	Unmap([]byte) error
}

// Prefetcher is an FS with a cache. Prefetch reads a part of a file into it, if it can, and blocks meanwhile. It asks
// the disk for all of that part at once, and for nothing else.
type Prefetcher interface {
	Prefetch(path string, from, to int64)
}

// HugePageBytes is the size and alignment of the parts that cost a Prefetcher the least CPU time.
const HugePageBytes = 2 << 20

// cachedReader is a File that can be read without waiting for the disk.
type cachedReader interface {
	ReadCached(p []byte, off int64) (cached, known bool)
}

// ReadCached fills p if the system's cache has all of it. known is false if the file system cannot tell.
func ReadCached(f File, p []byte, off int64) (cached, known bool) {
	if r, ok := f.(cachedReader); ok {
		return r.ReadCached(p, off)
	}
	return false, false
}

// cacheDropper is a File whose pages in the system's cache can be given up, before a position or, with 0, all.
type cacheDropper interface{ DropCache(before int64) }

// writeAwaiter is an FS on which a killed process's writes may still be in flight. AwaitWrites waits for them.
type writeAwaiter interface{ AwaitWrites(path string) error }

// AwaitWrites ensures that the file's contents will not change after they are read. An io_uring write that was in
// flight when its process was killed completes on its own, after the process and its lock are gone. If the file were
// read too early, the log would end before a frame that then appears.
func AwaitWrites(fsys FS, path string) error {
	s, ok := fsys.(writeAwaiter)
	if !ok {
		return nil
	}
	if err := s.AwaitWrites(path); err != nil {
		return fmt.Errorf("wait for the writes to %s: %w", path, err)
	}
	return nil
}

// OpenDurable opens a file for reading and makes all of it durable. Data from such a late write is in the file before
// it is synced, and recovery is about to count it as part of the log.
func OpenDurable(fsys FS, path string) (File, error) {
	if err := AwaitWrites(fsys, path); err != nil {
		return nil, err
	}
	f, err := fsys.Open(path, ReadOnly)
	if err != nil {
		return nil, err
	}
	if err := f.Sync(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// DropCache gives up what the system's cache holds of f, where that is possible.
func DropCache(f File) { DropCacheBefore(f, 0) }

// DropCacheBefore is DropCache for the part before a position other than 0.
func DropCacheBefore(f File, pos int64) {
	if c, ok := as[cacheDropper](f); ok {
		c.DropCache(pos)
	}
}

// aheadReader is a File of which the system reads more than it is asked for.
type aheadReader interface{ SetReadAhead(on bool) }

// SetReadAhead says whether the system may read more than is asked for through f, where that can be said. At first it
// may.
func SetReadAhead(f File, on bool) {
	if r, ok := as[aheadReader](f); ok {
		r.SetReadAhead(on)
	}
}

// NoReadAhead has the system read only what is asked for through f.
func NoReadAhead(f File) { SetReadAhead(f, false) }

// preallocator is a File that can allocate its full size up front, so a full disk is detected before megabytes are
// written.
type preallocator interface{ Reserve(off, size int64) error }

// Preallocate takes the space for f, where that can be done ahead.
func Preallocate(f File, off, size int64) error {
	if r, ok := as[preallocator](f); ok {
		return r.Reserve(off, size)
	}
	return nil
}

// holeFinder is a File that knows which of its blocks have never been written.
type holeFinder interface{ Unwritten(from int64) int64 }

// Unwritten returns the first block from a position on that is merely allocated. It is only a hint, and 0 or the
// file's size if there is none.
func Unwritten(f File, from int64) int64 {
	if h, ok := as[holeFinder](f); ok {
		return BlockUp(h.Unwritten(from))
	}
	return 0
}

// unsyncedWriter is a WriteThrough file that can be opened a second time, for writes that are not synced.
type unsyncedWriter interface{ WithoutSync(path string) File }

// WithoutSync opens f, whose name is path, for writes that are durable only after Sync. It returns nil if that is not
// possible. Until that Sync, writes through f to the same blocks are not durable either: see WriteThrough.
func WithoutSync(f File, path string) File {
	if u, ok := as[unsyncedWriter](f); ok {
		return u.WithoutSync(path)
	}
	return nil
}
