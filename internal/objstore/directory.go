package objstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"ayder/aof"
)

// directory is a Store of files. Like a bucket it is never created, so a disk that is not mounted does not pass for an
// empty backup.
type directory string

// tmpSuffix marks an object that is being written. One that a crash has left is listed, so that its owner removes it.
const tmpSuffix = ".tmp"

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

// absent explains why a file or folder does not exist. It returns otherwise if the directory itself is there.
func (d directory) absent(otherwise error) error {
	if _, err := os.Stat(string(d)); err != nil {
		return fmt.Errorf("the directory must exist: %w", err)
	}
	return otherwise
}

func (d directory) Put(_ context.Context, name string, data []byte, once bool) error {
	path := d.path(name)
	folder, tmp := filepath.Dir(path), path+"."+rand.Text()+tmpSuffix
	err := os.Mkdir(folder, 0o755)
	if err == nil {
		err = aof.OS().SyncDir(string(d))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return d.absent(err)
	}
	defer os.Remove(tmp)
	if err := aof.WriteSynced(aof.OS(), tmp, data); err != nil {
		return err
	}
	publish := os.Rename
	if once {
		publish = os.Link
	}
	if err = publish(tmp, path); errors.Is(err, fs.ErrExist) {
		return ErrExists
	}
	return errors.Join(err, aof.OS().SyncDir(folder))
}

func (d directory) Get(_ context.Context, name string) ([]byte, error) {
	data, err := os.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		err = d.absent(ErrNotFound)
	}
	return data, err
}

func (d directory) List(_ context.Context, folder, after string, visit func(string) error) error {
	entries, err := os.ReadDir(d.path(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return d.absent(nil)
	}
	for i := 0; err == nil && i < len(entries); i++ {
		if name := entries[i].Name(); name > after {
			err = visit(name)
		}
	}
	return err
}

func (d directory) Delete(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
