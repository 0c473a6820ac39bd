package objstore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/test/testkit"
)

func TestDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "backup")
	s := mustOpen(t, Location{URL: dir})
	for call, err := range everyCall(t.Context(), s) {
		mustSay(t, err, "must exist")
		if errors.Is(err, ErrUnavailable) {
			t.Errorf("%s: %v", call, err)
		}
	}
	testkit.Must(t, os.Mkdir(dir, 0o755))
	keepsTheContract(t, s)
}

func TestADirectoryThatHangsHoldsFewThreads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hanging atomic.Int32
		back := make(chan struct{})
		s := WithFS(mustOpen(t, Location{URL: t.TempDir()}), func(aof.FS, string) aof.FS {
			hanging.Add(1)
			<-back
			return aof.OS()
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Delete(ctx, "f/1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		for range 2 * workersMax {
			if err := s.Put(t.Context(), "f/1", []byte("late"), false); !errors.Is(err, ErrUnavailable) {
				t.Error(err)
			}
		}
		for call, err := range everyCall(t.Context(), s) {
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("%s: %v", call, err)
			}
		}
		if hanging.Load() != workersMax {
			t.Errorf("%d calls hang", hanging.Load())
		}
		close(back)
		synctest.Wait()
		if got, err := entriesOf(t.Context(), s); err != nil || len(got) > 0 {
			t.Errorf("writes that were given up have left %v, %v", got, err)
		}
	})
}

// Opening a named pipe blocks in the kernel, like a mount whose server is gone.
func TestReadsOfADirectoryEndWithTheirContext(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, pipe := mustOpen(t, Location{URL: dir}), filepath.Join(dir, "f")
	testkit.Must(t, syscall.Mkfifo(pipe, 0o600))
	for _, read := range []func(context.Context) error{
		func(ctx context.Context) error { return s.List(ctx, "f", "", nil) },
		func(ctx context.Context) error {
			_, err := s.Get(ctx, "f")
			return err
		},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := read(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	}
	other, err := os.OpenFile(pipe, os.O_RDWR, 0) // lets them go
	testkit.Must(t, err)
	testkit.Must(t, other.Close())
}

func TestAVisitorMayTakeItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, Location{URL: t.TempDir()})
		testkit.Must(t, s.Put(t.Context(), "f/1", nil, false))
		testkit.Must(t, s.List(t.Context(), "f", "", func(e Entry) error {
			time.Sleep(2 * stallMax)
			return s.Delete(t.Context(), "f/"+e.Name)
		}))
	})
}

type failingFS struct {
	aof.FS
	err error
}

func (f failingFS) Remove(path string) error {
	return &fs.PathError{Op: "remove", Path: path, Err: f.err}
}

func TestWhichFailuresOfADirectoryAreTransient(t *testing.T) {
	for errno, transient := range map[syscall.Errno]bool{
		syscall.ESTALE: true, syscall.ETIMEDOUT: true, syscall.EIO: false, syscall.EACCES: false, syscall.EROFS: false,
	} {
		s, err := Open(failingFS{err: errno}, Location{URL: "backup"})
		testkit.Must(t, err)
		if err := s.Delete(t.Context(), "f/1"); !errors.Is(err, errno) || errors.Is(err, ErrUnavailable) != transient {
			t.Error(err)
		}
	}
}
