package aof_test

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

// refusingFS fails the renaming of segments, or writes of zeros, while an error is set.
type refusingFS struct {
	aof.FS
	nameErr, zerosErr error
}

func (s *refusingFS) wrap(o *aof.Options) { s.FS, o.FS = o.FS, s }

func (s *refusingFS) Rename(from, to string) error {
	if s.nameErr != nil && strings.HasSuffix(from, ".ready") {
		return s.nameErr
	}
	return s.FS.Rename(from, to)
}

func (s *refusingFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := s.FS.Open(path, mode)
	if err != nil || s.zerosErr == nil {
		return f, err
	}
	return refusingFile{f, s}, nil
}

type refusingFile struct {
	aof.File
	fs *refusingFS
}

func (f refusingFile) Reserve(off, size int64) error { return disk.Preallocate(f.File, off, size) }

func (f refusingFile) WriteAt(p []byte, off int64) (int, error) {
	if off > 0 && f.fs.zerosErr != nil {
		return 0, f.fs.zerosErr
	}
	return f.File.WriteAt(p, off)
}

// With copy-on-write, allocating reserves nothing, and the free space does not show a quota.
func TestZerosOverAQuotaDoNotStopTheLog(t *testing.T) {
	var fs refusingFS
	r := newRig(t, byCommitSize, fs.wrap)
	r.put(smallFrame)
	runSteps(r.log)
	mustEqual(t, r.log.Roll(), true)
	fs.zerosErr = syscall.EDQUOT
	runSteps(r.log)
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
	fs.zerosErr = nil
	runSteps(r.log)
	testkit.Must(t, r.loops[0].w.Admit())
}

func TestNoSpaceForANameIsAFullDisk(t *testing.T) {
	var fs refusingFS
	r := newRig(t, lowMemory, fs.wrap)
	r.fill(2, 3000)
	fs.nameErr = syscall.ENOSPC
	for r.loops[0].w.Admit() == nil && r.log.Segments() < 10 {
		r.put(3000)
		r.log.Step()
	}
	r.fs.SetSpace(0)
	runSteps(r.log)
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
}

func TestASegmentIsIndexedAlthoughTheNextHasNoName(t *testing.T) {
	var fs refusingFS
	sealed := 0
	r := newRig(t, fs.wrap, func(o *aof.Options) { o.OnSealed = func(uint64) { sealed++ } })
	r.fill(1, 3000)
	fs.nameErr = syscall.ENOSPC
	mustEqual(t, r.log.Roll(), true)
	runSteps(r.log)
	mustEqual(t, sealed, 1)
}

func TestASpareDoesNotWaitForALargeFileThatRestsAgain(t *testing.T) {
	tasks := map[string]slow.Task{
		"a rewrite": slow.Rewrite, "a compression": slow.Compression, "a checkpoint": slow.Checkpoint,
	}
	for what, work := range largeWrites {
		t.Run(what, func(t *testing.T) {
			r := shortRig(t, 3*shortSegment/2)
			r.stepDuring(work, func() {
				time.Sleep(100 * time.Millisecond) // the allocator begins to wait
				r.fs.SetSpace(100 * shortSegment)
				for range 100 {
					if r.log.SparesReady() > 0 || r.log.Urgent(tasks[what]) {
						return
					}
					time.Sleep(10 * time.Millisecond)
				}
				t.Error("the allocator waits for throttled work")
			})
		})
	}
}

func TestASmallVolumeGetsItsZeros(t *testing.T) {
	for _, free := range []int64{4 * zerosSegment, 7 * zerosSegment / 4} {
		r := newRig(t, byCommitSize)
		r.put(smallFrame)
		runSteps(r.log)
		mustEqual(t, r.log.Roll(), true)
		r.fs.SetSpace(free)
		if zerosDuring(r, func() { runSteps(r.log) }) != 1 {
			t.Errorf("no zeros with %d bytes free", free)
		}
	}
}
