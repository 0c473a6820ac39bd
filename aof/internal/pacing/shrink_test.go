package pacing_test

import (
	"fmt"
	"testing"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/pacing"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

const fileBytes = 20 * piece

var content = testkit.Counted(7, fileBytes)

// bothWays runs a test for each way in which the file d/f can lose its name.
func bothWays(t *testing.T, test func(t *testing.T, r *rig, unlink func())) {
	for name, unlink := range map[string]func(disk.FS) error{
		"removed":  func(fsys disk.FS) error { return fsys.Remove("d/f") },
		"replaced": func(fsys disk.FS) error { return fsys.Rename("d/empty", "d/f") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.fs.Put("d/f", content)
			r.fs.Put("d/empty", nil)
			test(t, r, func() { testkit.Must(t, unlink(r.FS())) })
		})
	}
}

func TestSpaceComesBackInSteps(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig, unlink func()) {
		r.startProducer()
		used := int64(fileBytes)
		r.fs.Pace(func(int) {
			now := r.fs.UsedBytes()
			if used-now > pacing.ShrinkFactor*piece {
				t.Errorf("%d bytes were freed at once", used-now)
			}
			used = now
		})
		unlink()
		r.AwaitFreed()
		if used != 0 || r.Freeing() != 0 || r.Usage()[slow.Delete].Bytes != fileBytes || r.rested == 0 {
			t.Errorf("%d bytes are left, %d are being freed; %v of rest", used, r.Freeing(), r.rested)
		}
	})
}

func TestNoNameComesBackForAFileThatWasCutShort(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig, unlink func()) {
		r.fs.Pace(func(int) {
			for range 8 {
				after := r.fs.Clone()
				after.Crash()
				if got, _ := after.Get("d/f"); len(got) != 0 && len(got) != fileBytes {
					t.Errorf("%d of %d bytes after a power cut", len(got), fileBytes)
				}
			}
		})
		unlink()
		r.AwaitFreed()
	})
}

func TestAReaderKeepsItsFileWhole(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig, unlink func()) {
		f, err := r.FS().Open("d/f", disk.ReadOnly)
		testkit.Must(t, err)
		unlink()
		r.AwaitFreed()
		got := make([]byte, fileBytes)
		if _, err := f.ReadAt(got, 0); err != nil || string(got) != string(content) || r.Freeing() != fileBytes {
			t.Errorf("%v; %d bytes are being freed", err, r.Freeing())
		}
		testkit.Must(t, f.Close())
		testkit.Eventually(t, "its space", func() bool { return r.fs.UsedBytes() == 0 })
		if freed := r.Usage()[slow.Delete].Bytes; freed == 0 {
			t.Error("it was freed at once")
		}
	})
}

func TestSpaceThatIsShortComesBackAtOnce(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig, unlink func()) {
		r.short.Store(true)
		unlink()
		if used := r.fs.UsedBytes(); used != 0 {
			t.Errorf("%d bytes are left", used)
		}
	})
}

func TestShrinkingEndsWhenSpaceGetsShort(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig, unlink func()) {
		r.startProducer()
		r.fs.Pace(func(int) { r.short.Store(r.fs.UsedBytes() < fileBytes) })
		unlink()
		r.AwaitFreed()
		if steps := r.Usage()[slow.Delete].Bytes / (pacing.ShrinkFactor * piece); steps != 1 || r.fs.UsedBytes() != 0 {
			t.Errorf("%d steps, and %d bytes are left", steps, r.fs.UsedBytes())
		}
	})
}

func TestAFailedRemovalLeavesTheFile(t *testing.T) {
	r := newRig(t)
	r.fs.Put("d/f", content)
	r.fs.FailRemove("d/f")
	if r.FS().Remove("d/f") == nil || r.FS().Rename("d/none", "d/f") == nil {
		t.Fatal("no error")
	}
	r.AwaitFreed()
	if got, _ := r.fs.Get("d/f"); len(got) != fileBytes || r.Freeing() != 0 {
		t.Errorf("it has %d bytes, and %d are being freed", len(got), r.Freeing())
	}
}

func TestFilesThatWaitAreBoundedAndEndWithTheBudget(t *testing.T) {
	r := newRig(t)
	for i := range pacing.FilesMax + 5 {
		path := fmt.Sprint("d/", i)
		r.fs.Put(path, make([]byte, piece))
		_, err := r.fs.Open(path, disk.ReadOnly)
		testkit.Must(t, err)
		testkit.Must(t, r.FS().Remove(path))
	}
	if got := r.fs.UsedBytes(); got != pacing.FilesMax*piece {
		t.Errorf("%d files are held", got/piece)
	}
	began := time.Now()
	r.Close()
	if r.fs.UsedBytes() != 0 || time.Since(began) >= time.Minute {
		t.Errorf("%d bytes are left after %v", r.fs.UsedBytes(), time.Since(began))
	}
}
