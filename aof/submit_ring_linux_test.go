package aof

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ayder/internal/uring"
)

// The kernel's refusal is played: a real limit of threads would hit the Go runtime as well.
func TestWriteWithoutAWorkerIsRepeated(t *testing.T) {
	if err := uring.Probe(); err != nil {
		t.Skip(err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	ring, err := uring.New(uring.Config{Entries: 8})
	if err != nil {
		t.Fatal(err)
	}
	defer ring.Close()
	f, err := os.Create(filepath.Join(t.TempDir(), "segment"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var results []error
	s := NewRingSubmitter(ring)
	s.Start(func(_ uint64, _ int, err error) { results = append(results, err) })
	s.pending[7] = ringWrite{fd: int(f.Fd()), p: []byte("frame")}
	began := time.Now()
	for s.handle(7, -int32(unix.ECANCELED), 0); len(results) == 0; ring.Dispatch() {
		if err := ring.Wait(time.Second); err != nil || time.Since(began) > time.Minute {
			t.Fatal("no completion: ", err)
		}
	}
	took := time.Since(began)
	if got, _ := os.ReadFile(f.Name()); results[0] != nil || string(got) != "frame" ||
		int64(took) < workerPause.Nano() {
		t.Errorf("%v after %v, the file holds %q", results[0], took, got)
	}
	s.handle(7, -int32(unix.EIO), 0)
	if len(results) != 2 || !errors.Is(results[1], unix.EIO) {
		t.Errorf("a write that failed is not reported: %v", results)
	}
}
