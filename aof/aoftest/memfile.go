package aoftest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"syscall"
	"unsafe"

	"ayder/aof"
)

// ErrCrashed is what a file of an earlier life answers.
var ErrCrashed = errors.New("file of a life before the crash")

// memFile is an open file of a MemFS.
//
// A file has two copies of its content: as programs see it, and as the disk has it. Buffered writes change the first
// and mark sectors dirty; Sync copies those to the second. A durable write has a beginning and an end, so that several
// can be in flight: only its end changes anything, and a crash before that keeps any of its sectors.
type memFile struct {
	m      *MemFS
	n      *inode
	path   string
	mode   aof.Mode
	life   int
	closed bool
	unsent int64 // bytes that it has written, and not yet sent to the disk
}

// lock takes the file system's lock, or refuses because the file is dead. The caller unlocks if the error is nil.
func (f *memFile) lock() error {
	f.m.mu.Lock()
	if f.life != f.m.life {
		f.m.mu.Unlock()
		return ErrCrashed
	}
	return nil
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.lock(); err != nil {
		return 0, err
	}
	defer f.m.mu.Unlock()
	if err := f.m.load(f.n, off, off+int64(len(p))); err != nil {
		return 0, err
	}
	n := f.n.data.read(p, off)
	f.m.traffic.ReadBytes += int64(n)
	if n < len(p) || off >= f.n.data.size {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	if f.mode == aof.WriteThrough {
		w, err := f.Begin(p, off)
		if err != nil {
			return 0, err
		}
		f.m.callPace(len(p))
		if err := w.await(); err != nil {
			return 0, err
		}
		return w.Finish()
	}
	if err := f.lock(); err != nil {
		return 0, err
	}
	defer f.m.mu.Unlock()
	if err := f.writable(p, off); err != nil {
		return 0, err
	}
	f.n.buffer(p, off)
	f.unsent += int64(len(p))
	if f.mode == aof.CreateBlocks {
		f.n.cached.drop(off, off+int64(len(p)))
		if err := f.send(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// send is the operation that takes what was written to the disk. Under the lock.
func (f *memFile) send() error {
	bytes := f.unsent
	f.unsent = 0
	f.m.traffic.BackgroundBytes += bytes
	return f.m.operate(bytes)
}

// WriteBack is sync_file_range(2), which makes nothing durable.
func (f *memFile) WriteBack() error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	if f.unsent == 0 {
		return nil
	}
	return f.send()
}

// writable checks mode, alignment and space, and counts the write. Under the lock.
func (f *memFile) writable(p []byte, off int64) error {
	if f.mode == aof.ReadOnly {
		return &fs.PathError{Op: "write", Path: f.path, Err: syscall.EBADF}
	}
	if f.mode != aof.Create && f.mode != aof.Extend && !aligned(p, off) {
		return &fs.PathError{Op: "write", Path: f.path, Err: syscall.EINVAL}
	}
	if err := f.mayGrow(off + int64(len(p))); err != nil {
		return err
	}
	f.m.traffic.WrittenBytes += int64(len(p))
	f.m.touch(f.n)
	return nil
}

func (f *memFile) mayGrow(end int64) error {
	if more := end - f.n.data.size; more > 0 && f.m.capacity < unlimited && f.m.used()+more > f.m.capacity {
		return &fs.PathError{Op: "write", Path: f.path, Err: syscall.ENOSPC}
	}
	return nil
}

// Truncate is ftruncate(2).
func (f *memFile) Truncate(size int64) error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	if err := f.mayGrow(size); err != nil {
		return err
	}
	f.m.traffic.BackgroundBytes += max(0, f.n.data.size-size)
	f.n.truncate(size)
	f.m.touch(f.n)
	return nil
}

// Reserve is fallocate(2).
func (f *memFile) Reserve(off, size int64) error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	if f.mode == aof.WriteThrough {
		if err := f.m.awaitJournal(); err != nil {
			return err
		}
	}
	err := f.mayGrow(off + size)
	if err == nil {
		f.n.allocate(off + size)
	}
	return err
}

// WithoutSync opens the file again without O_DSYNC.
func (f *memFile) WithoutSync(string) aof.File {
	if f.lock() != nil {
		return nil
	}
	defer f.m.mu.Unlock()
	f.m.opened[f.n]++
	return &memFile{m: f.m, n: f.n, path: f.path, mode: aof.CreateBlocks, life: f.life}
}

// Unwritten is lseek(2) with SEEK_HOLE.
func (f *memFile) Unwritten(from int64) int64 {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	for from < f.n.data.size && (!f.n.unwritten[from/pageBytes] || f.n.unmapped(from/pageBytes)) {
		from += pageBytes - from%pageBytes
	}
	return from
}

// aligned reports whether a direct write would be taken by a disk with 4 KiB blocks.
func aligned(p []byte, off int64) bool {
	return off%aof.BlockBytes == 0 && len(p)%aof.BlockBytes == 0 &&
		uintptr(unsafe.Pointer(unsafe.SliceData(p)))%aof.BlockBytes == 0
}

func (f *memFile) Sync() error {
	f.m.callPace(0)
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	if err := f.send(); err != nil {
		return err
	}
	if err := f.m.awaitJournal(); err != nil {
		return err
	}
	if f.m.syncFails() {
		f.n.dirty = nil // after a failure the kernel forgets, too
		return &fs.PathError{Op: "sync", Path: f.path, Err: syscall.EIO}
	}
	f.n.sync()
	return nil
}

func (f *memFile) Size() (int64, error) {
	if err := f.lock(); err != nil {
		return 0, err
	}
	defer f.m.mu.Unlock()
	return f.n.data.size, nil
}

func (f *memFile) Close() error {
	if f.lock() != nil {
		return nil
	}
	defer f.m.mu.Unlock()
	if !f.closed {
		f.m.opened[f.n]--
	}
	f.closed = true
	if f.m.opened[f.n] == 0 {
		delete(f.m.opened, f.n)
	}
	return nil
}

// Pending is a durable write in flight: begun, not finished. A crash keeps any of its sectors.
type Pending struct {
	f    *memFile
	p    []byte // the caller's memory
	shot []byte // what it held at the start
	off  int64
}

// Begin starts a durable write. Two in flight must not overlap: a disk may do them in either order.
func (f *memFile) Begin(p []byte, off int64) (*Pending, error) {
	if err := f.lock(); err != nil {
		return nil, err
	}
	defer f.m.mu.Unlock()
	if err := f.writable(p, off); err != nil {
		return nil, err
	}
	for _, o := range f.n.pending {
		if off < o.off+int64(len(o.shot)) && o.off < off+int64(len(p)) {
			panic(fmt.Sprintf("bug: write of %d bytes at %d overlaps one of %d at %d in flight",
				len(p), off, len(o.shot), o.off))
		}
	}
	w := &Pending{f: f, p: p, shot: slices.Clone(p), off: off}
	f.n.pending = append(f.n.pending, w)
	f.m.begin()
	return w, nil
}

// await lets the write take its time.
func (w *Pending) await() error {
	if err := w.f.lock(); err != nil {
		return err
	}
	defer w.f.m.mu.Unlock()
	bytes, unwritten := int64(len(w.shot)), w.f.n.unwritten
	err := w.f.m.await(bytes)
	if err == nil && (unwritten[w.off/pageBytes] || unwritten[(w.off+bytes-1)/pageBytes]) {
		err = w.f.m.awaitJournal()
	}
	return err
}

// Finish completes the write: durable, short, or failed. The memory must not have changed meanwhile, because
// the disk may have read it at any moment.
func (w *Pending) Finish() (int, error) {
	f := w.f
	if err := f.lock(); err != nil {
		return 0, err
	}
	defer f.m.mu.Unlock()
	if !bytes.Equal(w.p, w.shot) {
		panic(fmt.Sprintf("bug: memory of the write at %d changed in flight", w.off))
	}
	f.n.pending = slices.DeleteFunc(f.n.pending, func(o *Pending) bool { return o == w })
	f.m.inFlight--
	f.n.cached.drop(w.off, w.off+int64(len(w.shot)))
	n, err := f.m.outcome(w.shot)
	w.store(0, n)
	for at := 0; err != nil && at < len(w.shot); at += SectorBytes {
		if f.m.rng.IntN(2) == 0 {
			w.store(at, at+SectorBytes)
		}
	}
	if err != nil {
		return 0, &fs.PathError{Op: "write", Path: f.path, Err: err}
	}
	f.m.traffic.DurableWrites++
	return n, nil
}

// store puts a part of the write on the disk.
func (w *Pending) store(from, to int) {
	for n := w.f.n; from < to; from += pageBytes {
		part, at := w.shot[from:min(from+pageBytes, to)], w.off+int64(from)
		if n.unmapped(at / pageBytes) {
			n.buffer(part, at)
		} else {
			n.persist(part, at)
			n.data.write(part, at)
		}
	}
}

// outcome decides how a durable write ends. Under the lock.
func (m *MemFS) outcome(p []byte) (int, error) {
	n := len(p)
	if m.failWrite > 0 && (m.failZeros || bytes.Count(p, []byte{0}) < n) {
		m.failWrite--
		if m.failWrite == 0 {
			return 0, syscall.EIO
		}
	}
	if blocks := n / aof.BlockBytes; m.shortOneIn > 0 && blocks > 1 && m.rng.IntN(m.shortOneIn) == 0 {
		return (1 + m.rng.IntN(blocks-1)) * aof.BlockBytes, nil
	}
	return n, nil
}
