package aof_test

import (
	"path/filepath"
	"syscall"
	"testing"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/internal/record"
	"ayder/internal/uring"
	"ayder/test/testkit"
)

// overlapInRing returns a log on the real disk whose first write waits for the test, and whose next ones have ended.
func overlapInRing(t *testing.T, o aof.ThreadOptions, later uint64) (*threaded, aof.ThreadWrite) {
	if err := uring.Probe(); err != nil {
		t.Skip(err)
	}
	x := &threaded{t: t, o: aof.Options{
		Dir: filepath.Join(t.TempDir(), "log"), FS: aof.OS(), SegmentBytes: 1 << 20, FrameBytesMax: rigFrame,
		InFlightMax: 8,
	}}
	x.o.Manual()
	o.OpenMax, o.Ring = 1, true
	x.open(o)
	x.log.Step()
	for range 1 + later {
		x.append(x.batch(512))
	}
	first, _ := x.thread.Take()
	if !disk.MayOverlap(first.File) {
		first.End(syscall.EIO)
		x.thread.Close()
		x.log.Abandon()
		t.Skip("the temporary directory takes no direct writes")
	}
	testkit.Eventually(t, "the ring's writes", func() bool { return x.log.Stats().Commits.Load() == later })
	if durable := x.log.Durable(); durable != 0 || x.log.LastIndex() != 1+later {
		t.Fatalf("index %d of %d is durable before the first write", durable, x.log.LastIndex())
	}
	return x, first
}

func TestWritesInTheRingWaitForTheOneBefore(t *testing.T) {
	x, first := overlapInRing(t, aof.ThreadOptions{}, 5)
	_, err := first.File.WriteAt(first.Bytes, first.Off)
	first.End(err)
	mustEqual(t, x.log.Durable(), 6)
	within(t, "Close", x.close)

	frames := 0
	log, err := aof.Open(x.o, func(record.Frame) error { frames++; return nil })
	testkit.Must(t, err)
	mustEqual(t, frames, 6)
	testkit.Must(t, log.Close())
}

// The later frames are on the disk, behind a hole. Nothing was acknowledged, so that is no damage.
func TestAFailedWriteEndsTheRing(t *testing.T) {
	failed := make(chan error, 1)
	x, first := overlapInRing(t, aof.ThreadOptions{OnFail: func(err error) { failed <- err }}, 5)
	first.End(syscall.EIO)
	within(t, "OnFail", func() { <-failed })
	within(t, "Close", x.thread.Close)
	_ = x.log.Close() // It repeats the failure.

	log, err := aof.Open(x.o, nil)
	testkit.Must(t, err)
	mustEqual(t, log.LastIndex(), 0)
	testkit.Must(t, log.Close())
}
