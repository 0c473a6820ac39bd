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
	"ayder/test/testkit"
)

// A fetch continues where it broke off, but not on bytes that a power cut may have lost.
func TestAFetchTrustsOnlyWhatItKnows(t *testing.T) {
	whole := bytes.Repeat([]byte("segment "), 8<<10)
	file := aof.FileInfo{Name: "1.aof", Size: int64(len(whole))}
	path := filepath.Join("data", InstallDir, file.Name+partSuffix)
	half := len(whole) / 2
	for powerCut, resumes := range map[bool]int{false: half, true: 0} {
		disk := aoftest.NewMemFS(1)
		end := half
		began := -1
		in := new(incoming)
		in.pull = func(_ context.Context, _ Peer, _ string, offset int64) (io.ReadCloser, int64, error) {
			began = int(offset)
			broken := iotest.ErrReader(errors.New("connection reset"))
			return io.NopCloser(io.MultiReader(bytes.NewReader(whole[offset:end]), broken)), file.Size, nil
		}
		if in.fetchFile(disk, path, Peer{}, file) == nil {
			t.Fatal("the first attempt succeeded")
		}
		if powerCut {
			testkit.Must(t, disk.SyncDir("data"))
			disk.Crash()
			_, err := FinishInstall(disk, "data")
			testkit.Must(t, err)
		}
		end = len(whole)
		testkit.Must(t, in.fetchFile(disk, path, Peer{}, file))
		if got, err := aof.ReadFile(disk, path); !bytes.Equal(got, whole) || began != resumes {
			t.Errorf("resumed at %d, want %d; whole: %v, %v", began, resumes, bytes.Equal(got, whole), err)
		}
	}
}
