package objstore

import (
	"errors"
	"io/fs"
	"path"
	"strings"
)

// isNested tells the names of tiered files from those of a backup. A backup has a few folders that stay, and deletes
// too many objects to sync after each.
func isNested(name string) bool { return strings.Count(name, "/") > 1 }

// makeFolders makes a folder and those above it. It syncs even those that exist, because whoever made them may have
// died before the sync.
func (d directory) makeFolders(folder string) error {
	if folder == path.Dir(folder) {
		return d.checkRoot()
	}
	if err := d.makeFolders(path.Dir(folder)); err != nil {
		return err
	}
	if err := d.fs.MakeDir(d.path(folder)); err != nil {
		return err
	}
	return d.fs.SyncDir(d.path(path.Dir(folder)))
}

// removeEmptyFolders removes a folder and those above it while they are empty, and makes all removals durable.
func (d directory) removeEmptyFolders(folder string) error {
	for ; folder != path.Dir(folder); folder = path.Dir(folder) {
		// With the slash, a link to a folder is not removed. A folder that stays, for any reason, does no harm.
		if err := d.fs.Remove(d.path(folder) + "/"); err == nil || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := d.fs.SyncDir(d.path(folder)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return d.fs.SyncDir(d.root)
}
