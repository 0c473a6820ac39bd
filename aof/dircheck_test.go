package aof_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func newestSegment(t *testing.T, dir string) (path string) {
	testkit.Eventually(t, "a segment has its name", func() bool {
		path = filepath.Join(dir, "00000000000000000001.aof")
		_, err := os.Stat(path)
		return err == nil
	})
	return path
}

func commit(t *testing.T, l *aof.Log, thread *aof.Thread) {
	t.Helper()
	testkit.Must(t, thread.Append([]*record.Batch{raftEntry("x")}))
	thread.WaitDurable(l.LastIndex()) // the callers look at the log's failure
}

func replaceFile(path string) error {
	return errors.Join(os.WriteFile(path+".new", nil, 0o644), os.Rename(path+".new", path))
}

func TestTheLogStopsWhenItsFilesHaveGone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		do   func(dir, segment string) error
		want string
	}{
		"directory renamed": {func(dir, _ string) error { return os.Rename(dir, dir+".old") }, "data has been deleted"},
		"directory replaced": {
			func(dir, _ string) error { return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o755)) },
			"data has been ",
		},
		"lock removed":     {func(dir, _ string) error { return os.Remove(dir + "/LOCK") }, "LOCK has been deleted"},
		"lock replaced":    {func(dir, _ string) error { return replaceFile(dir + "/LOCK") }, "LOCK has been replaced"},
		"segment removed":  {func(_, segment string) error { return os.Remove(segment) }, ".aof has been deleted"},
		"segment replaced": {func(_, segment string) error { return replaceFile(segment) }, ".aof has been replaced"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := sysOptions(filepath.Join(t.TempDir(), "data"))
			l := mustOpen(t, o)
			defer mustCloseLog(t, l)
			commit(t, l, l.NewThread(aof.ThreadOptions{}))
			testkit.Must(t, c.do(o.Dir, newestSegment(t, o.Dir)))
			// The last checkpoint of a server must not land in what is now another's directory.
			mustBe(t, l.WriteCheckpoint(1, []byte("state")), aof.ErrDirectoryLost)
			mustBe(t, l.Err(), aof.ErrFailed)
			if !strings.Contains(l.Err().Error(), c.want) {
				t.Errorf("the log has stopped with %q, want %q", l.Err(), c.want)
			}
		})
	}
}

// checkedFS has a lock whose checks are the test's.
type checkedFS struct {
	aof.FS
	io.Closer
	check func() error
}

func (c *checkedFS) Check() error { return c.check() }

func (c *checkedFS) Lock(dir string) (_ io.Closer, err error) {
	c.Closer, err = c.FS.Lock(dir)
	return c, err
}

func openChecked(t *testing.T, check func() error) (*aof.Log, *aof.Thread) {
	o := sysOptions(t.TempDir())
	o.FS = &checkedFS{FS: aof.OS(), check: check}
	l := mustOpen(t, o)
	t.Cleanup(func() { mustCloseLog(t, l) })
	return l, l.NewThread(aof.ThreadOptions{})
}

func TestTheLastCommitIsFollowedByACheck(t *testing.T) {
	t.Parallel()
	var checks atomic.Int32
	l, thread := openChecked(t, func() error {
		if checks.Add(1) > 1 {
			return disk.ErrGone
		}
		return nil
	})
	commit(t, l, thread)
	testkit.Eventually(t, "the first check", func() bool { return checks.Load() == 1 })
	commit(t, l, thread)
	testkit.Eventually(t, "the log stops", func() bool { return errors.Is(l.Err(), aof.ErrDirectoryLost) })
}

func TestACheckWithoutAClearAnswerStopsNothing(t *testing.T) {
	t.Parallel()
	answers, hang := make(chan error, 4), make(chan struct{})
	for _, err := range []error{syscall.EIO, syscall.ESTALE, disk.ErrGone, nil} {
		answers <- err
	}
	var hangs atomic.Bool
	t.Cleanup(func() { close(hang) }) // after the log has closed
	l, thread := openChecked(t, func() error {
		select {
		case err := <-answers:
			return err
		default:
			hangs.Store(true)
			<-hang
			return fs.ErrClosed
		}
	})
	testkit.Eventually(t, "a check hangs", func() bool {
		l.CheckDirectory()
		return hangs.Load()
	})
	commit(t, l, thread)
	testkit.Must(t, l.Err())
}

func TestTheLogsOwnRenamesDoNotStopIt(t *testing.T) {
	t.Parallel()
	o := sysOptions(t.TempDir())
	fsys := &slowRenames{FS: aof.OS()}
	o.FS = fsys
	l := mustOpen(t, o)
	defer mustCloseLog(t, l)
	fsys.log.Store(l)
	commit(t, l, l.NewThread(aof.ThreadOptions{}))
	testkit.Eventually(t, "a check during a rename", fsys.checked.Load)
	testkit.Must(t, l.WriteCheckpoint(1, []byte("state")))
	testkit.Must(t, l.Err())
}

// slowRenames has the log checked when a segment has its new name, and the log does not know yet.
type slowRenames struct {
	aof.FS
	log     atomic.Pointer[aof.Log]
	checked atomic.Bool
}

func (s *slowRenames) Rename(from, to string) error {
	err := s.FS.Rename(from, to)
	if l := s.log.Load(); l != nil && strings.HasSuffix(to, ".aof") {
		l.CheckDirectory()
		s.checked.Store(true)
	}
	return err
}

func TestADirectoryStaysLockedWithoutItsLockFile(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux marks the directory")
	}
	t.Parallel()
	dir := t.TempDir()
	lock, err := aof.OS().Lock(dir)
	testkit.Must(t, err)
	testkit.Must(t, os.Remove(dir+"/LOCK"))
	_, err = aof.OS().Lock(dir)
	mustBe(t, err, aof.ErrLocked)
	testkit.Must(t, lock.Close())
	lock, err = aof.OS().Lock(dir)
	testkit.Must(t, err)
	testkit.Must(t, lock.Close())
}
