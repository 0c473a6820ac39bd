package objstore

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
)

// mountFS shows the folder above any other as being on another device, unless it is unmounted.
type mountFS struct {
	aof.FS
	unmounted atomic.Bool
}

func (m *mountFS) Stat(path string) (fs.FileInfo, error) {
	info, err := m.FS.Stat(path)
	if err == nil && strings.HasSuffix(path, "/..") && !m.unmounted.Load() {
		info.Sys().(*syscall.Stat_t).Dev++
	}
	return info, err
}

func TestAnUnmountedDirectoryIsUnavailable(t *testing.T) {
	const name = "topic/folder/file"
	ctx, dir := t.Context(), t.TempDir()
	mount := &mountFS{FS: aof.OS()}
	s, err := Open(mount, Location{URL: dir})
	testkit.Must(t, err)
	testkit.Must(t, s.Put(ctx, name, []byte("first"), true))

	testkit.Must(t, os.RemoveAll(dir+"/topic"))
	mount.unmounted.Store(true)
	errs := everyCall(ctx, s)
	errs["nested put"], errs["walk"] = s.Put(ctx, name, nil, true), s.Walk(ctx, "topic/folder", nil)
	_, _, errs["tail"] = GetTail(ctx, s, name, 1)
	for call, err := range errs {
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "no longer mounted") {
			t.Errorf("%s: %v", call, err)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the mount point has %v, %v", left, err)
	}

	mount.unmounted.Store(false)
	testkit.Must(t, s.Put(ctx, name, []byte("second"), true))
}
