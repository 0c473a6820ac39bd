// Package atomicfile replaces small files so that a crash leaves the old content or the new one, never a mix.
//
// Users of the log's file system call aof.WriteAtomically, which chooses the temporary name that recovery knows.
package atomicfile

import (
	"fmt"
	"path/filepath"
)

// FS is what Write needs of a file system. All calls block.
type FS interface {
	// WriteSynced creates a file of the parts, one after the other, and syncs it.
	WriteSynced(path string, parts ...[]byte) error
	// Rename gives a file its final name, in one step.
	Rename(from, to string) error
	Remove(path string) error
	// SyncDir makes the names in dir durable.
	SyncDir(dir string) error
}

// Write makes parts the content of path, durably once it returns nil. It writes and syncs tmp, which is in the same
// directory, renames it, and syncs the directory. After an error path has the old content or, if only that last sync
// failed, the new one.
//
// A failed write removes tmp, because it may be what fills the disk. A crash can leave it behind, so the directory's
// owner must ignore or remove it.
func Write(fsys FS, path, tmp string, parts ...[]byte) error {
	return Publish(fsys, path, tmp, func(tmp string) error { return fsys.WriteSynced(tmp, parts...) })
}

// Publish is Write for a file that write creates and syncs.
func Publish(fsys FS, path, tmp string, write func(tmp string) error) error {
	err := write(tmp)
	if err == nil {
		err = fsys.Rename(tmp, path)
	}
	if err != nil {
		_ = fsys.Remove(tmp) // it may not exist
		return fmt.Errorf("%s: %w", path, err)
	}
	return fsys.SyncDir(filepath.Dir(path))
}
