package disk

import (
	"errors"
	"io"

	"ayder/internal/atomicfile"
)

const writeBytesMax = 1 << 20 // of one call in WriteSynced

// TmpSuffix marks a file that is still being written.
const TmpSuffix = ".tmp"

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
	return atomicfile.Write(AtomicFS{fsys}, path, path+TmpSuffix, parts...)
}

// AtomicFS makes an atomicfile.FS of an FS.
type AtomicFS struct{ FS }

// WriteSynced implements atomicfile.FS.
func (a AtomicFS) WriteSynced(path string, parts ...[]byte) error {
	return WriteSynced(a.FS, path, parts...)
}

// WriteSynced creates a file and syncs it. The caller syncs the directory.
func WriteSynced(fsys FS, path string, parts ...[]byte) (err error) {
	f, err := fsys.Open(path, Create)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	off := int64(0)
	for _, p := range parts {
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
	}
	return f.Sync()
}
