package objstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"

	"ayder/aof"
	"ayder/internal/atomicfile"
)

// directory is a Store of files. Like a bucket it is never created, so a disk that is not mounted does not pass for an
// empty backup.
type directory struct {
	fs      aof.FS
	root    string
	files   func(own aof.FS, root string) aof.FS // see WithFS
	workers workers
	mounted *atomic.Bool // root has been seen to be a mount point
}

// WithFS returns a store that writes and removes its files on the file system that files returns for the store's
// own and its directory. It is asked anew for each object. A bucket is returned as it is.
func WithFS(s Store, files func(own aof.FS, dir string) aof.FS) Store {
	if d, ok := s.(directory); ok {
		return directory{d.fs, d.root, files, d.workers, d.mounted}
	}
	return s
}

// tmpSuffix marks an object that is being written. One that a crash has left is listed, so that its owner removes it.
const tmpSuffix = ".tmp"

// namesAtOnce bounds the memory of a listing: a month has a quarter of a million objects.
const namesAtOnce = 1024

func (d directory) path(name string) string { return filepath.Join(d.root, name) }

// explainMissing explains why a file or folder does not exist. It returns otherwise if the directory itself is there.
func (d directory) explainMissing(otherwise error) error {
	return cmp.Or(d.checkRoot(), otherwise)
}

// checkRoot also refuses the empty directory that unmounting leaves. What is written there would be hidden by the next
// mount, and what is not found there has not been deleted.
func (d directory) checkRoot() error {
	root, err := d.fs.Stat(d.root)
	if err != nil {
		return fmt.Errorf("the directory must exist: %w", err)
	}
	if _, hasDevice := root.Sys().(*syscall.Stat_t); !hasDevice {
		return nil
	}
	inside, insideErr := d.fs.Stat(d.root + "/.") // unlike the bare name, this has an automounter mount it
	above, aboveErr := d.fs.Stat(d.root + "/..")
	if insideErr == nil && aboveErr == nil && deviceOf(inside) != deviceOf(above) {
		d.mounted.Store(true)
	} else if d.mounted.Load() {
		return unavailable(cmp.Or(insideErr, aboveErr, fmt.Errorf("%s is no longer mounted", d.root)))
	}
	return nil
}

func deviceOf(info fs.FileInfo) uint64 { return uint64(info.Sys().(*syscall.Stat_t).Dev) }

// transientErrors are what a network mount reports while its server is away, and a machine that is short of something.
// EIO is not among them, because it also stands for a bad block.
var transientErrors = []syscall.Errno{
	syscall.ETIMEDOUT, syscall.ESTALE, syscall.ENOTCONN, syscall.ECONNABORTED, syscall.ECONNREFUSED, syscall.ECONNRESET,
	syscall.EHOSTDOWN, syscall.EHOSTUNREACH, syscall.ENETDOWN, syscall.ENETUNREACH, syscall.ENETRESET,
	syscall.EAGAIN, syscall.EINTR, syscall.EBUSY, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
}

func markTransient(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok && slices.Contains(transientErrors, errno) {
		return unavailable(err)
	}
	return err
}

// call runs work that sends so many bytes, and leaves it behind if it hangs.
func (d directory) call(ctx context.Context, sends int, work func(*watchdog) ([]byte, error)) ([]byte, error) {
	w := watch(ctx, sends)
	defer w.stop()
	data, err := await(d.workers, w, d.root, func() ([]byte, error) { return work(w) })
	return data, markTransient(err)
}

func (d directory) Put(ctx context.Context, name string, data []byte, once bool) error {
	data = bytes.Clone(data) // the write may outlast the call
	_, err := d.call(ctx, len(data), func(w *watchdog) ([]byte, error) { return nil, d.put(w.ctx, name, data, once) })
	return err
}

func (d directory) put(ctx context.Context, name string, data []byte, once bool) error {
	path := d.path(name)
	tmp := path + "." + rand.Text() + tmpSuffix // two servers may write the same object
	// Other programs read such a folder whole, but for the names that begin with a dot.
	if isNested(name) {
		tmp = filepath.Join(filepath.Dir(tmp), "."+filepath.Base(tmp))
	}
	for try := 1; ; try++ {
		err := d.makeFolder(name)
		if err != nil {
			err = d.explainMissing(err)
		} else {
			err = atomicfile.Write(guardedRenameFS{aof.AtomicFS{FS: d.files(d.fs, d.root)}, ctx, once}, path, tmp, data)
		}
		if !isNested(name) || !errors.Is(err, fs.ErrNotExist) || try == tries { // a Delete may have removed the folder
			return err
		}
	}
}

// makeFolder makes the folder of an object.
func (d directory) makeFolder(name string) error {
	if isNested(name) {
		return d.makeFolders(filepath.Dir(name))
	}
	path := filepath.Dir(d.path(name))
	if _, err := d.fs.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.checkRoot(); err != nil {
		return err
	}
	if err := d.fs.MakeDir(path); err != nil {
		return err
	}
	return d.fs.SyncDir(d.root)
}

// guardedRenameFS is a file system whose Rename does nothing for a call that has been given up. With once, it returns
// ErrExists instead of replacing a file.
type guardedRenameFS struct {
	aof.AtomicFS
	call context.Context
	once bool
}

func (p guardedRenameFS) Rename(from, to string) error {
	if err := p.call.Err(); err != nil {
		return err
	} else if !p.once {
		return p.FS.Rename(from, to)
	}
	err := p.RenameNew(from, to)
	if errors.Is(err, fs.ErrExist) {
		return errors.Join(ErrExists, p.SyncDir(filepath.Dir(to))) // its writer may have died before the sync
	}
	return err
}

func (d directory) Get(ctx context.Context, name string) ([]byte, error) {
	return d.call(ctx, 0, func(w *watchdog) ([]byte, error) {
		f, err := aof.OpenReader(d.fs, d.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, d.explainMissing(ErrNotFound)
		} else if err != nil {
			return nil, err
		}
		defer f.Close()
		size := int64(0) // only a hint, because the name may be gone or another file's by now
		if info, err := d.fs.Stat(d.path(name)); err == nil {
			size = info.Size()
		}
		return readAll(w, f, size)
	})
}

func skip(r io.Reader, bytes int64) (err error) {
	if s, ok := r.(io.Seeker); ok && bytes > 0 { // a pipe has the method, but cannot seek
		_, err = s.Seek(bytes, io.SeekStart)
	} else {
		_, err = io.Copy(io.Discard, io.LimitReader(r, bytes))
	}
	return err
}

func (d directory) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	return visitBatches(ctx, d, func(name string) error {
		if name <= after {
			return nil
		}
		return visit(Entry{Name: name})
	}, func(send func([]string) error) error { return d.readNames(folder, send) })
}

// visitBatches runs read on a worker, which is left behind if it hangs, and visits what it sends.
func visitBatches[T any](
	ctx context.Context, d directory, visit func(T) error, read func(send func([]T) error) error,
) error {
	w := watch(ctx, 0)
	defer w.stop()
	batches := make(chan []T)
	done := d.workers.start(w, func() error {
		return read(func(batch []T) error {
			select {
			case batches <- batch:
				return nil
			case <-w.ctx.Done():
				return w.ctx.Err()
			}
		})
	})
	for {
		select {
		case batch := <-batches:
			w.timer.Stop() // the visitor's time is not the file system's
			for _, item := range batch {
				if err := visit(item); err != nil {
					return err
				}
			}
			w.progress()
		case err := <-done:
			return cmp.Or(w.ended(d.root), markTransient(err))
		case <-w.ctx.Done():
			return w.ended(d.root)
		}
	}
}

func (d directory) readNames(folder string, send func([]string) error) error {
	err := d.fs.ListInParts(d.path(folder), namesAtOnce, send)
	if errors.Is(err, fs.ErrNotExist) {
		return d.explainMissing(nil)
	}
	return err
}

func (d directory) Delete(ctx context.Context, name string) error {
	_, err := d.call(ctx, 0, func(*watchdog) ([]byte, error) {
		err := d.files(d.fs, d.root).Remove(d.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			err = d.explainMissing(nil)
		}
		if err != nil || !isNested(name) {
			return nil, err
		}
		return nil, d.removeEmptyFolders(filepath.Dir(name))
	})
	return err
}
