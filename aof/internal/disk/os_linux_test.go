package disk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"ayder/test/testkit"
)

// Cutting a file short would take data from whoever else has it, and end a process that has mapped it.
func TestAHeldFileIsAloneOnlyWithoutOtherUsers(t *testing.T) {
	t.Run("plain", func(t *testing.T) { testAlone(t, t.TempDir()) })
	t.Run("overlay", func(t *testing.T) { testAlone(t, mountOverlay(t)) })
}

// mountOverlay returns a directory like a container's own. Only the calling goroutine sees it.
func mountOverlay(t *testing.T) string {
	runtime.LockOSThread() // for good, so that the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Skip("no mount namespace: ", err)
	}
	dir, layers := t.TempDir(), fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", t.TempDir(), t.TempDir(), t.TempDir())
	err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	if err == nil {
		err = unix.Mount("overlay", dir, "overlay", 0, layers)
	}
	if err != nil {
		t.Skip("no overlay: ", err)
	}
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

func testAlone(t *testing.T, dir string) {
	for name, use := range map[string]func(path string) (end func() error){
		"its name": func(path string) func() error {
			testkit.Must(t, os.Link(path, path+".copy"))
			return func() error { return os.Remove(path + ".copy") }
		},
		"a reader": func(path string) func() error {
			f, err := os.Open(path)
			testkit.Must(t, err)
			return f.Close
		},
		"a mapping": func(path string) func() error {
			f, err := OS().Open(path, ReadOnly)
			testkit.Must(t, err)
			defer f.Close()
			mapped, err := f.(Mapper).Map()
			testkit.Must(t, err)
			return func() error { return f.(Mapper).Unmap(mapped) }
		},
	} {
		path := filepath.Join(dir, "f")
		testkit.Must(t, os.WriteFile(path, []byte("data"), 0o600))
		end := use(path)
		held, err := OS().(Holder).Hold(path)
		testkit.Must(t, err)
		defer held.Close()
		testkit.Must(t, os.Remove(path))
		if alone, _ := held.Alone(); alone {
			t.Errorf("it is alone in spite of %s", name)
		}
		testkit.Must(t, end())
		if alone, err := held.Alone(); err != nil {
			t.Log("this file system cannot tell: ", err)
		} else if !alone {
			t.Errorf("it is not alone after the end of %s", name)
		}
	}
}

func TestALinkIsNotHeld(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	testkit.Must(t, os.WriteFile(path, []byte("data"), 0o600))
	testkit.Must(t, os.Symlink(path, path+".link"))
	if _, err := OS().(Holder).Hold(path + ".link"); err == nil {
		t.Error("the file at its other end is held")
	}
}

func TestSpaceIsCountedInFragments(t *testing.T) {
	for name, st := range map[string]unix.Statfs_t{
		"virtiofs":         {Bsize: 1 << 20, Frsize: 4096, Blocks: 65536, Bavail: 32768},
		"without the unit": {Bsize: 4096, Blocks: 65536, Bavail: 32768},
	} {
		if free, size := spaceOf(&st); free != 128<<20 || size != 256<<20 {
			t.Errorf("%s: %d of %d bytes are free", name, free, size)
		}
	}
}

func TestALockOnAnOverlayNoticesAMount(t *testing.T) {
	dir := mountOverlay(t) + "/data"
	lock, err := OS().Lock(dir)
	testkit.Must(t, err)
	defer lock.Close()
	testkit.Must(t, lock.(Checker).Check())
	testkit.Must(t, unix.Mount("over", dir, "tmpfs", 0, ""))
	defer func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) }()
	if err := lock.(Checker).Check(); !errors.Is(err, ErrGone) {
		t.Errorf("the check says %v", err)
	}
}

func TestAHugePageIsPrefetchedWhole(t *testing.T) {
	path, data := filepath.Join(t.TempDir(), "file"), bytes.Repeat([]byte("0123456789abcdef"), HugePageBytes*5/32)
	testkit.Must(t, WriteSynced(OS(), path, data))
	f, err := OS().Open(path, ReadOnly)
	testkit.Must(t, err)
	defer f.Close()
	if _, known := ReadCached(f, make([]byte, 1), 0); !known {
		t.Skip("the file system cannot tell what is cached")
	}
	for _, from := range []int64{HugePageBytes, 2 * HugePageBytes} { // the file ends within the second
		want := data[from:min(from+HugePageBytes, int64(len(data)))]
		testkit.Eventually(t, "the part is cached", func() bool {
			DropCache(f)
			osFS{}.Prefetch(path, from, from+HugePageBytes)
			p := make([]byte, len(want))
			cached, _ := ReadCached(f, p, from)
			return cached && bytes.Equal(p, want)
		})
	}
}

func TestWhatWasPrefetchedIsReadFromTheCache(t *testing.T) {
	path, data := filepath.Join(t.TempDir(), "file"), bytes.Repeat([]byte("0123456789abcdef"), 4*BlockBytes)
	testkit.Must(t, WriteSynced(OS(), path, data))
	f, err := OS().Open(path, ReadOnly)
	testkit.Must(t, err)
	defer f.Close()
	p := make([]byte, 20*BlockBytes)
	if _, known := ReadCached(f, p[:1], 0); !known {
		t.Skip("the file system cannot tell what is cached")
	}
	testkit.Eventually(t, "the part is cached", func() bool { // the system may evict it again at any time
		DropCache(f)
		osFS{}.Prefetch(path, 8*BlockBytes, 28*BlockBytes)
		cached, _ := ReadCached(f, p, 8*BlockBytes)
		return cached && bytes.Equal(p, data[8*BlockBytes:28*BlockBytes])
	})
	if cached, _ := ReadCached(f, p, int64(len(data)-1)); cached {
		t.Error("a short read passes for a whole one")
	}
}
