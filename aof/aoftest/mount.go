package aoftest

import (
	"io"
	"io/fs"
	"syscall"

	"ayder/aof"
)

// Mount returns the file system as a machine sees it until its next crash or kill: from then on every call answers
// ErrCrashed.
func (m *MemFS) Mount() aof.FS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &mount{m, m.life}
}

// everyLife is the life of a mount that survives crashes.
const everyLife = -1

// mount is a MemFS between two crashes. It implements aof.FS, and AwaitWrites.
//
// Some tests cut the power to one of several machines while its goroutines keep running. Its disk must then take time,
// so that power can fail in the middle of a write, and those goroutines must not affect the next boot. Files know the
// boot in which they were opened; a mount extends that to operations on names. A MemFS used directly as an aof.FS is a
// mount of its current boot.
type mount struct {
	m    *MemFS
	life int
}

// lock takes the file system's lock, or refuses because the machine is gone. The caller unlocks if the error is nil.
func (o *mount) lock() error {
	o.m.mu.Lock()
	if o.life != everyLife && o.life != o.m.life {
		o.m.mu.Unlock()
		return ErrCrashed
	}
	return nil
}

func (o *mount) Open(path string, mode aof.Mode) (aof.File, error) {
	if err := o.lock(); err != nil {
		return nil, err
	}
	m := o.m
	defer m.mu.Unlock()
	n := m.names[path]
	create := mode == aof.Create || mode == aof.CreateBlocks
	switch {
	case m.failOpen != nil:
		return nil, &fs.PathError{Op: "open", Path: path, Err: m.failOpen}
	case n == nil && !create && mode != aof.Extend:
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	case n == nil:
		n = &inode{}
		m.change(nameChange{to: path, node: n})
	case create:
		n.data = content{}
		n.disk = content{}
		n.dirty = nil
		n.unwritten = nil
		n.cached = nil
	case mode == aof.WriteThrough:
		m.land(n)
	}
	if create {
		m.touch(n)
	}
	m.opened[n]++
	return &memFile{m: m, n: n, path: path, mode: mode, life: m.life}, nil
}

func (o *mount) Rename(from, to string) error { return o.rename(from, to, true) }

func (o *mount) RenameNew(from, to string) error { return o.rename(from, to, false) }

func (o *mount) rename(from, to string, replace bool) error {
	if err := o.lock(); err != nil {
		return err
	}
	m := o.m
	defer m.mu.Unlock()
	n := m.names[from]
	if n == nil {
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	}
	if !replace && m.names[to] != nil {
		return &fs.PathError{Op: "rename", Path: to, Err: fs.ErrExist}
	}
	m.change(nameChange{from: from, to: to, node: n})
	return nil
}

func (o *mount) Link(from, to string) error {
	if err := o.lock(); err != nil {
		return err
	}
	m := o.m
	defer m.mu.Unlock()
	if m.names[from] == nil {
		return &fs.PathError{Op: "link", Path: from, Err: fs.ErrNotExist}
	}
	if m.names[to] != nil {
		return &fs.PathError{Op: "link", Path: to, Err: fs.ErrExist}
	}
	m.change(nameChange{to: to, node: m.names[from]})
	return nil
}

func (o *mount) Remove(path string) error {
	if err := o.lock(); err != nil {
		return err
	}
	defer o.m.mu.Unlock()
	return o.m.remove(path)
}

func (m *MemFS) remove(path string) error {
	if m.names[path] == nil {
		return m.removeDir(path)
	}
	if path == m.busy {
		return &fs.PathError{Op: "remove", Path: path, Err: syscall.EBUSY}
	}
	m.change(nameChange{from: path})
	return nil
}

func (o *mount) Space(string) (free, size uint64) {
	o.m.mu.Lock()
	defer o.m.mu.Unlock()
	return uint64(max(o.m.capacity-o.m.used(), 0)), uint64(o.m.capacity)
}

func (o *mount) SyncDir(string) error {
	o.m.callPace(0)
	if err := o.lock(); err != nil {
		return err
	}
	m := o.m
	defer m.mu.Unlock()
	if err := m.operate(0); err != nil {
		return err
	}
	if m.syncFails() {
		return &fs.PathError{Op: "sync", Path: "directory", Err: syscall.EIO}
	}
	for _, c := range m.changes {
		c.apply(m.durable)
	}
	m.changes = nil
	return nil
}

// AwaitWrites waits until no write of an earlier life is in flight to the file.
func (o *mount) AwaitWrites(path string) error {
	if err := o.lock(); err != nil {
		return err
	}
	defer o.m.mu.Unlock()
	if n := o.m.names[path]; n != nil {
		o.m.land(n)
	}
	return nil
}

// The methods of a MemFS as an aof.FS.

func (m *MemFS) always() *mount { return &mount{m, everyLife} }

// Lock implements aof.FS.
func (m *MemFS) Lock(dir string) (io.Closer, error) { return m.always().Lock(dir) }

// LockDir implements aof.FS.
func (m *MemFS) LockDir(dir string, shared bool) (io.Closer, error) {
	return m.always().LockDir(dir, shared)
}

// ListInParts implements aof.FS.
func (m *MemFS) ListInParts(dir string, n int, visit func(names []string) error) error {
	return m.always().ListInParts(dir, n, visit)
}

// Stat implements aof.FS.
func (m *MemFS) Stat(path string) (fs.FileInfo, error) { return m.always().Stat(path) }

// List implements aof.FS.
func (m *MemFS) List(dir string) ([]string, error) { return m.always().List(dir) }

// Open implements aof.FS.
func (m *MemFS) Open(path string, mode aof.Mode) (aof.File, error) {
	return m.always().Open(path, mode)
}

// Hold opens a file that keeps its space until it is closed.
func (m *MemFS) Hold(path string) (aof.Held, error) { return m.always().Hold(path) }

// Rename implements aof.FS.
func (m *MemFS) Rename(from, to string) error { return m.always().Rename(from, to) }

// RenameNew implements aof.FS.
func (m *MemFS) RenameNew(from, to string) error { return m.always().RenameNew(from, to) }

// Link implements aof.FS.
func (m *MemFS) Link(from, to string) error { return m.always().Link(from, to) }

// RemoveAll implements aof.FS.
func (m *MemFS) RemoveAll(path string) error { return m.always().RemoveAll(path) }

// Remove implements aof.FS.
func (m *MemFS) Remove(path string) error { return m.always().Remove(path) }

// MakeDir implements aof.FS.
func (m *MemFS) MakeDir(path string) error { return m.always().MakeDir(path) }

// Space implements aof.FS.
func (m *MemFS) Space(dir string) (free, size uint64) { return m.always().Space(dir) }

// SyncDir implements aof.FS.
func (m *MemFS) SyncDir(dir string) error { return m.always().SyncDir(dir) }

// AwaitWrites waits until no write of an earlier life is in flight to the file.
func (m *MemFS) AwaitWrites(path string) error { return m.always().AwaitWrites(path) }
