// Package permission says why a process may not use a directory, and how to fix that. A container often has no shell
// in which to find out.
package permission

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
)

// Explain adds the cause and a fix to an error that denies access to one of the directories, or says that its file
// system is read-only. It returns any other error unchanged, so that it never advises giving away some other directory.
func Explain(err error, dirs ...string) error {
	readOnly := errors.Is(err, syscall.EROFS)
	if !readOnly && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	denied := deniedPath(err)
	for _, dir := range dirs {
		abs := absolute(dir)
		switch {
		case dir == "" || denied == "" || (!within(denied, abs) && !within(abs, denied)):
		case readOnly:
			return fmt.Errorf("%w; mount a volume that can be written at %s, or choose another directory", err, abs)
		default:
			return fmt.Errorf("%w; %s", err, advise(abs, denied, os.Geteuid(), os.Getegid()))
		}
	}
	return err
}

// deniedPath is the absolute path that the system has refused, or "".
func deniedPath(err error) string {
	if e, is := errors.AsType[*fs.PathError](err); is {
		return absolute(e.Path)
	}
	if e, is := errors.AsType[*os.LinkError](err); is {
		return absolute(e.New)
	}
	return ""
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

func within(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

func advise(dir, denied string, uid, gid int) string {
	if !within(denied, dir) {
		denied = dir
	}
	path, info, blocked := nearest(denied)
	if info == nil {
		return fmt.Sprintf("this process runs as user %d", uid)
	}
	owner, user := int(info.Sys().(*syscall.Stat_t).Uid), fmt.Sprintf("%d:%d", uid, gid)
	facts := fmt.Sprintf("this process runs as user %d, and %s belongs to user %d with mode %04o: ",
		uid, path, owner, info.Mode().Perm())
	needed := fs.FileMode(0o600)
	if info.IsDir() {
		needed = 0o700
	}
	switch {
	case !within(path, dir) && blocked:
		return facts + "let this user enter it, or choose another directory"
	case !within(path, dir):
		return facts + fmt.Sprintf("run mkdir -p %s && chown %s %[1]s as root, or mount a volume there",
			quote(dir), user)
	case owner != uid:
		chown := "chown"
		if path != dir { // what is in it belongs to another user too
			chown += " -R"
		}
		if owner != 0 {
			facts += "run it as that user, or, "
		}
		return facts + fmt.Sprintf("if only Ayder uses it, run %s %s %s as root", chown, user, quote(dir)) +
			" (for a container, on the host's directory)"
	case info.Mode()&needed != needed:
		return facts + "run chmod -R u+rwX " + quote(dir)
	}
	return facts + "that should do, so check the directory's owner, its attributes (lsattr) and SELinux, " +
		"for which a container's mount needs :Z"
}

// nearest describes path, or else the closest directory above it that can be seen. blocked says that this directory
// may not be entered.
func nearest(path string) (found string, info fs.FileInfo, blocked bool) {
	for {
		info, err := os.Stat(path)
		if err == nil || path == filepath.Dir(path) {
			return path, info, blocked
		}
		path, blocked = filepath.Dir(path), errors.Is(err, fs.ErrPermission)
	}
}

var plainPath = regexp.MustCompile(`^[\w./-]+$`)

// quote keeps a shell from splitting a path, and so from applying a command to a part of it.
func quote(path string) string {
	if plainPath.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
