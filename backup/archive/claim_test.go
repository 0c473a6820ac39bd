package archive_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/test/testkit"
)

func successor(dir string) archive.Successor {
	nothing := func() error { return nil }
	return archive.Successor{
		FS: aof.OS(), Dir: dir, Logger: slog.New(slog.DiscardHandler), Progress: noProgress,
		Open: nothing, Close: nothing,
	}
}

// The old server uploads once more while the new one restores, and is then restarted.
func TestATakeOverHasTheLastUploadOfTheOldServer(t *testing.T) {
	t.Parallel()
	r, dir := newRig(t), t.TempDir()
	r.write(100)
	r.round()
	stale := filepath.Join(dir, "cleaner.json")
	testkit.Must(t, os.WriteFile(stale, []byte("[]"), 0o600))
	var said strings.Builder
	upload := sync.OnceFunc(func() {
		r.write(100)
		r.round()
	})
	s := successor(dir)
	s.Logger, s.Progress = slog.New(slog.NewTextHandler(&said, nil)), func(int64, int64) { upload() }
	got, err := r.archive(r.store).TakeOver(t.Context(), s)
	if err != nil || got.Index != r.index() || !strings.Contains(said.String(), "another server still backs up") {
		t.Fatalf("%+v, %v: %s", got, err, &said)
	}
	if _, err := os.Stat(stale); err == nil {
		t.Error("the progress of another log's compaction is kept")
	}
	saved := r.index()
	r.write(100)
	r.refused("has restored it and taken over")
	r.said.Reset()
	r.restart()
	r.refused("has restored it and taken over")
	if _, index := r.restored(r.store, backup.Target{}); index != saved {
		t.Errorf("index %d, want %d", index, saved)
	}
}
