package atomicfile_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/test/testkit"
)

// The tests reach Write through aof.WriteAtomically, so that they cover the steps inside WriteSynced too.

const path = "/d/file"

// Both have many sectors, each of which a power cut may keep or lose.
var oldText, newText = bytes.Repeat([]byte("old"), 2000), bytes.Repeat([]byte("NEW"), 3000)

var errStep = errors.New("this step fails")

// steppedFS calls before ahead of each step that changes the disk. An error takes the place of the step.
type steppedFS struct {
	aof.FS
	before func(step string) error
}

func (s steppedFS) do(name string, step func() error) error {
	if err := s.before(name); err != nil {
		return err
	}
	return step()
}

func (s steppedFS) Open(path string, mode aof.Mode) (aof.File, error) {
	if err := s.before("create"); err != nil {
		return nil, err
	}
	f, err := s.FS.Open(path, mode)
	return steppedFile{f, s}, err
}

func (s steppedFS) Rename(from, to string) error {
	return s.do("rename", func() error { return s.FS.Rename(from, to) })
}

func (s steppedFS) SyncDir(dir string) error {
	return s.do("sync "+dir, func() error { return s.FS.SyncDir(dir) })
}

type steppedFile struct {
	aof.File
	fs steppedFS
}

func (f steppedFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.fs.before("write"); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f steppedFile) Sync() error { return f.fs.do("sync", f.File.Sync) }

var steps = []string{"create", "write", "sync", "rename", "sync /d"}

func diskWith(seed uint64, text []byte) *aoftest.MemFS {
	disk := aoftest.NewMemFS(seed)
	if text != nil {
		disk.Put(path, text)
	}
	return disk
}

// holds reports whether the file has that text or, for nil, does not exist.
func holds(disk *aoftest.MemFS, text []byte) bool {
	got, exists := disk.Get(path)
	return exists == (text != nil) && bytes.Equal(got, text)
}

func TestAPowerCutAtAnyStepLeavesTheOldFileOrTheNew(t *testing.T) {
	for _, old := range [][]byte{nil, oldText} {
		for seed := range uint64(32) {
			disk := diskWith(seed, old)
			var seen []string
			cutCopy := func(step string) error {
				seen = append(seen, step)
				cut := disk.Clone()
				cut.Crash()
				if !holds(cut, old) && !holds(cut, newText) {
					t.Fatalf("seed %d: a power cut before %q left a torn file", seed, step)
				}
				testkit.Must(t, aof.WriteAtomically(cut, path, []byte("next")))
				if !holds(cut, []byte("next")) || len(cut.Paths()) != 1 {
					t.Fatalf("seed %d: the write after a power cut before %q left %v", seed, step, cut.Paths())
				}
				return nil
			}
			testkit.Must(t, aof.WriteAtomically(steppedFS{disk, cutCopy}, path, newText))
			if !slices.Equal(seen, steps) {
				t.Fatalf("steps %q, want %q", seen, steps)
			}
			disk.Crash()
			if !holds(disk, newText) {
				t.Fatalf("seed %d: a power cut has undone a finished write", seed)
			}
		}
	}
}

func TestAFailedStepIsReportedAndLeavesNoTemporaryFile(t *testing.T) {
	for _, failing := range steps {
		disk := diskWith(1, oldText)
		err := aof.WriteAtomically(steppedFS{disk, func(step string) error {
			if step == failing {
				return errStep
			}
			return nil
		}}, path, newText)
		want := oldText
		if failing == "sync /d" {
			want = newText
		}
		if !errors.Is(err, errStep) || !holds(disk, want) || len(disk.Paths()) != 1 {
			t.Errorf("%q fails: error %v, files %v, right content: %t", failing, err, disk.Paths(), holds(disk, want))
		}
	}
}

func TestAFullDiskKeepsTheOldFileAndItsFreeSpace(t *testing.T) {
	disk := diskWith(1, oldText)
	disk.SetSpace(int64(len(newText)) / 2)
	err := aof.WriteAtomically(disk, path, newText)
	if !aof.NoSpace(err) || !holds(disk, oldText) || len(disk.Paths()) != 1 {
		t.Errorf("error %v, files %v, old content: %t", err, disk.Paths(), holds(disk, oldText))
	}
}
