package aoftest

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// makeDir makes a directory and those above it. Under the lock.
func (m *MemFS) makeDir(dir string) {
	for dir = filepath.Clean(dir); !m.dirs[dir]; dir = filepath.Dir(dir) {
		m.dirs[dir] = true
	}
}

func (o *mount) MakeDir(path string) error {
	if err := o.lock(); err != nil {
		return err
	}
	defer o.m.mu.Unlock()
	o.m.makeDir(path)
	return nil
}

// entries returns the sorted names of the files and directories in dir. Under the lock.
func (m *MemFS) entries(dir string) (names []string, err error) {
	if dir = filepath.Clean(dir); !m.dirs[dir] {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: fs.ErrNotExist}
	}
	for _, path := range slices.AppendSeq(slices.Collect(maps.Keys(m.names)), maps.Keys(m.dirs)) {
		if path != dir && filepath.Dir(path) == dir {
			names = append(names, filepath.Base(path))
		}
	}
	slices.Sort(names)
	return names, nil
}

func (o *mount) List(dir string) ([]string, error) {
	if err := o.lock(); err != nil {
		return nil, err
	}
	defer o.m.mu.Unlock()
	return o.m.entries(dir)
}

func (o *mount) ListInParts(dir string, n int, visit func(names []string) error) error {
	names, err := o.List(dir)
	for part := range slices.Chunk(names, n) {
		if err := visit(part); err != nil {
			return err
		}
	}
	return err
}

// removeDir removes an empty directory. Under the lock.
func (m *MemFS) removeDir(dir string) error {
	switch names, err := m.entries(dir); {
	case err != nil:
		return &fs.PathError{Op: "remove", Path: dir, Err: fs.ErrNotExist}
	case len(names) > 0:
		return &fs.PathError{Op: "remove", Path: dir, Err: syscall.ENOTEMPTY}
	}
	delete(m.dirs, filepath.Clean(dir))
	return nil
}

func (o *mount) RemoveAll(path string) error {
	if err := o.lock(); err != nil {
		return err
	}
	defer o.m.mu.Unlock()
	return o.m.removeAll(path)
}

func (m *MemFS) removeAll(path string) error {
	names, missing := m.entries(path)
	if missing != nil && m.names[path] == nil {
		return nil
	}
	for _, name := range names {
		if err := m.removeAll(filepath.Join(path, name)); err != nil {
			return err
		}
	}
	return m.remove(path)
}

// touch gives a file a time of change that no other change has. It reads no clock. Under the lock.
func (m *MemFS) touch(n *inode) {
	m.touches++
	n.changed = time.Unix(0, m.touches)
}

func (o *mount) Stat(path string) (fs.FileInfo, error) {
	if err := o.lock(); err != nil {
		return nil, err
	}
	defer o.m.mu.Unlock()
	if n := o.m.names[path]; n != nil {
		return fileInfo{path: path, size: n.data.size, changed: n.changed}, nil
	}
	if o.m.dirs[filepath.Clean(path)] {
		return fileInfo{path: path, mode: fs.ModeDir}, nil
	}
	return nil, &fs.PathError{Op: "stat", Path: path, Err: fs.ErrNotExist}
}

// fileInfo implements fs.FileInfo.
type fileInfo struct {
	path    string
	size    int64
	mode    fs.FileMode
	changed time.Time
}

func (i fileInfo) Name() string       { return filepath.Base(i.path) }
func (i fileInfo) Size() int64        { return i.size }
func (i fileInfo) Mode() fs.FileMode  { return i.mode }
func (i fileInfo) ModTime() time.Time { return i.changed }
func (i fileInfo) IsDir() bool        { return i.mode.IsDir() }
func (i fileInfo) Sys() any           { return nil }
