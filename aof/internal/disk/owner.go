//go:build unix

package disk

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// GiveToOwner implements owners. The owner can plant links in dir, so symbolic links are not followed, and a file with
// more than one name is left alone.
func (osFS) GiveToOwner(dir string, match func(name string) bool) error {
	info, err := os.Stat(dir)
	if os.Geteuid() != 0 || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || statOf(info).Uid == 0 {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), ".")
	for _, e := range entries {
		if match(e.Name()) && (e.IsDir() || e.Type().IsRegular()) {
			err = errors.Join(err, chown(root, e.Name(), statOf(info)))
		}
	}
	return err
}

func chown(root *os.Root, name string, to *syscall.Stat_t) error {
	f, err := root.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || statOf(info).Uid != 0 || (!info.IsDir() && statOf(info).Nlink > 1) {
		return err
	}
	err = f.Chown(int(to.Uid), int(to.Gid))
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) {
		return nil // a container's root may lack the right, or not know the user; the log is sound all the same
	}
	return err
}

func statOf(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }
