package objstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"ayder/aof"
	"ayder/internal/atomicfile"
)

// directory is a Store of files. Like a bucket it is never created, so a disk that is not mounted does not pass for an
// empty backup.
type directory struct {
	root  string
	files func(root string) aof.FS // see Through
}

// Through returns a store that writes and removes its files on the file system that files returns for its directory,
// which is asked anew for each object. A bucket is returned as it is.
func Through(s Store, files func(dir string) aof.FS) Store {
	if d, ok := s.(directory); ok {
		return directory{d.root, files}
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
	if _, err := os.Stat(d.root); err != nil {
		return fmt.Errorf("the directory must exist: %w", err)
	}
	return otherwise
}

func (d directory) Put(_ context.Context, name string, data []byte, once bool) error {
	path := d.path(name)
	tmp := path + "." + rand.Text() + tmpSuffix // two servers may write the same object
	err := os.Mkdir(filepath.Dir(path), 0o755)
	if err == nil {
		err = aof.OS().SyncDir(d.root)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return d.explainMissing(err)
	}
	files := aof.AtomicFS{FS: d.files(d.root)}
	if once {
		return atomicfile.Write(noReplace{files}, path, tmp, data)
	}
	return atomicfile.Write(files, path, tmp, data)
}

// noReplace is a file system whose Rename returns ErrExists instead of replacing a file.
type noReplace struct{ atomicfile.FS }

func (n noReplace) Rename(from, to string) error {
	if os.Link(from, to) == nil {
		_ = os.Remove(from) // if it stays, it is like one that a crash has left
		return nil
	}
	if _, err := os.Stat(to); err == nil {
		return errors.Join(ErrExists, n.SyncDir(filepath.Dir(to))) // its writer may have died before the sync
	}
	return n.FS.Rename(from, to) // FAT and some network file systems have no links
}

func (d directory) Get(_ context.Context, name string) ([]byte, error) {
	data, err := os.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		err = d.explainMissing(ErrNotFound)
	}
	return data, err
}

func (d directory) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	f, err := os.Open(d.path(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return d.explainMissing(nil)
	} else if err != nil {
		return err
	}
	defer f.Close()
	for {
		names, err := f.Readdirnames(namesAtOnce)
		for i := 0; err == nil && i < len(names); i++ {
			if names[i] > after {
				err = visit(Entry{Name: names[i]})
			}
		}
		if err = cmp.Or(err, ctx.Err()); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (d directory) Delete(_ context.Context, name string) error {
	if err := d.files(d.root).Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
