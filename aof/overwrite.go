package aof

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// Overwrite makes b, which is whole blocks, the durable content of a small file. A file that has that size already is written in
// place, so this works on a full disk. A crash meanwhile leaves any mix of old and new.
func Overwrite(fsys FS, path string, b []byte) error {
	blocks, free, err := anonBlocks(len(b) / BlockBytes)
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
	return writeAll(f, blocks, 0)
}

// createWith makes the name durable first: a file that has its full size needs no sync of the directory, whenever a process was killed.
func createWith(fsys FS, path string, blocks []byte) error {
	f, err := fsys.Open(path, CreateBlocks)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := fsys.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := writeAll(f, blocks, 0); err != nil {
		return err
	}
	return f.Sync()
}
