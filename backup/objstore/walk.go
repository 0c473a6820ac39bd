package objstore

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Object is what Walk finds.
type Object struct {
	Name     string // below the folder, with slashes
	Size     int64  // in bytes
	Archived bool   // as for an Entry
}

func (b *bucket) Walk(ctx context.Context, folder string, visit func(Object) error) error {
	prefix := b.folderKey(folder)
	return b.list(ctx, prefix, "", 0, func(o listed) error {
		if strings.HasSuffix(o.Key, "/") { // some tools mark a folder with an empty object
			return nil
		}
		return visit(Object{o.Key[len(prefix):], o.Size, b.endpoint.archives(o.StorageClass)})
	})
}

func (d directory) Walk(ctx context.Context, folder string, visit func(Object) error) error {
	return visitBatches(ctx, d, visit, func(send func([]Object) error) error {
		if err := d.checkRoot(); err != nil { // so that the mount is known before the first write
			return err
		}
		return d.walk(folder, "", send)
	})
}

// snapshotFolders are at the top of a volume, and have copies of all the rest.
var snapshotFolders = []string{".snapshot", ".snapshots", ".zfs", "#snapshot", "#recycle"}

// walk skips what is deleted meanwhile. Links that form a cycle end in an error of Stat.
func (d directory) walk(folder, below string, send func([]Object) error) error {
	return d.readNames(path.Join(folder, below), func(names []string) error {
		for _, name := range names {
			name = path.Join(below, name)
			if folder == "" && slices.Contains(snapshotFolders, name) {
				continue
			}
			info, err := d.fs.Stat(d.path(path.Join(folder, name)))
			switch {
			case errors.Is(err, fs.ErrNotExist):
				err = d.explainMissing(nil)
			case err != nil:
			case info.IsDir():
				err = d.walk(folder, name, send)
				if folder == "" && below == "" && errors.Is(err, fs.ErrPermission) { // such as lost+found
					err = nil
				}
			default:
				err = send([]Object{{Name: name, Size: info.Size()}})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
