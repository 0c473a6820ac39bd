package raftlog

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"testing/iotest"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/testkit"
)

// A fetch continues where it broke off, but not on bytes that a power cut or a failed sync may have lost.
func TestAFetchTrustsOnlyWhatItKnows(t *testing.T) {
	whole := bytes.Repeat([]byte("segment "), 8<<10)
	file := offerFile{Name: "1.aof", Size: int64(len(whole))}
	path := filepath.Join("data", installDir, file.Name)
	half := len(whole) / 2
	for name, c := range map[string]struct {
		arrives int // bytes of the first attempt
		before  func(*aoftest.MemFS)
		after   func(*aoftest.MemFS)
		resumes int // where the second attempt must begin
	}{
		"broken connection": {arrives: half, resumes: half},
		"failed sync":       {arrives: len(whole), before: func(disk *aoftest.MemFS) { disk.FailSync(1) }},
		"power cut": {arrives: half, after: func(disk *aoftest.MemFS) {
			testkit.Must(t, disk.SyncDir("data"))
			disk.Crash()
			_, err := FinishInstall(disk, "data")
			testkit.Must(t, err)
		}},
	} {
		disk, end, began := aoftest.NewMemFS(1), c.arrives, -1
		in := &incoming{o: &Options{FS: disk}}
		in.pull = func(_ context.Context, _ Peer, _ string, offset int64) (io.ReadCloser, int64, error) {
			began = int(offset)
			broken := iotest.ErrReader(errors.New("connection reset"))
			return io.NopCloser(io.MultiReader(bytes.NewReader(whole[offset:end]), broken)), file.Size, nil
		}
		if c.before != nil {
			c.before(disk)
		}
		if in.fetchFile(path, Peer{}, file) == nil {
			t.Fatalf("%s: the first attempt succeeded", name)
		}
		if c.after != nil {
			c.after(disk)
		}
		end, began = len(whole), -1
		testkit.Must(t, errors.Join(in.fetchFile(path, Peer{}, file), disk.SyncDir("data")))
		disk.Crash()
		if got, err := aof.ReadFile(disk, path); !bytes.Equal(got, whole) || began != c.resumes {
			t.Errorf("%s: resumed at %d, want %d; whole: %v, %v", name, began, c.resumes, bytes.Equal(got, whole), err)
		}
		if began = -1; in.fetchFile(path, Peer{}, file) != nil || began != -1 {
			t.Errorf("%s: a whole file was fetched again", name)
		}
	}
}
