package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// A disk that runs full is not a failure: writes are refused with 507 until there is room again, reads go on,
// and what was acknowledged is there, whatever happens in between. It needs root, to have a small disk of its
// own: once in memory, where direct writes do not exist, and once as ext4.

const (
	diskBytes    = 96 << 20
	ballastBytes = 32 << 20
	pieceBytes   = 200_000
)

// diskKind makes and mounts a file system below dir.
type diskKind func(dir string, bytes int64) (*proc.Disk, error)

// mount makes a disk that is removed when the test ends.
func mount(t *testing.T, kind diskKind, bytes int64) *proc.Disk {
	t.Helper()
	d, err := kind(t.TempDir(), bytes)
	must(t, err)
	t.Cleanup(func() { must(t, d.Remove()) })
	return d
}

// eachDisk runs a test on every small disk with every backend.
func eachDisk(t *testing.T, test func(t *testing.T, d *proc.Disk, o proc.Options)) {
	t.Helper()
	if err := proc.DiskTools(); err != nil {
		t.Skip("no disk to fill here: ", err)
	}
	for kind, make := range map[string]diskKind{"tmpfs": proc.NewMemoryDisk, "ext4": proc.NewDisk} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			eachBackendAtOnce(t, func(t *testing.T, o proc.Options) {
				d := mount(t, make, diskBytes)
				o.Dir = filepath.Join(d.Mount, "data")
				o.Args = smallSegments
				test(t, d, o)
			})
		})
	}
}

// putBallast takes room that removing the file gives back.
func putBallast(t *testing.T, d *proc.Disk, bytes int) (path string) {
	t.Helper()
	path = filepath.Join(d.Mount, "ballast")
	must(t, os.WriteFile(path, make([]byte, bytes), 0o600))
	return path
}

// fill produces until the disk is full and returns how many messages are stored.
func fill(t *testing.T, c *testkit.Client, from int) (count int) {
	t.Helper()
	for count = from; ; count++ {
		r, err := c.Post("/broker/topics/fill/produce?partition=0", counted(count, pieceBytes))
		must(t, err)
		switch {
		case r.Status == 507:
			mustBeDiskFull(t, &r)
			return count
		case r.Status != 200:
			t.Fatalf("message %d: %s", count, r.String())
		case (count-from)*pieceBytes > 2*diskBytes:
			t.Fatalf("%d messages in %d bytes", count, diskBytes)
		}
	}
}

func mustBeDiskFull(t *testing.T, r *testkit.Response) {
	t.Helper()
	if r.ErrorCode() != "disk_full" || r.Header.Get("Retry-After") == "" {
		t.Errorf("%s, Retry-After %q", r.String(), r.Header.Get("Retry-After"))
	}
}

// resume produces until a message is taken: the next one.
func resume(t *testing.T, c *testkit.Client, number int) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		r, err := c.Post("/broker/topics/fill/produce?partition=0", counted(number, pieceBytes))
		must(t, err)
		if r.Status == 200 {
			if !strings.Contains(string(r.Body), fmt.Sprintf(`"offset":%d,`, number)) {
				t.Fatalf("message %d: %s", number, r.String())
			}
			return
		}
		if r.Status != 507 || time.Since(began) > testkit.HangGuard {
			t.Fatalf("after space was freed: %s", r.String())
		}
	}
}

// mustHold reads everything back.
func mustHold(t *testing.T, c *testkit.Client, count int) {
	t.Helper()
	for i := range count {
		mustFind(t, c, "fill", 0, uint64(i), counted(i, pieceBytes))
	}
	p, err := c.Consume("fill", 0, uint64(count), "")
	if err != nil || p.Count != 0 || p.Next != uint64(count) {
		t.Errorf("behind the last message: %+v, %v", p, err)
	}
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	eachDisk(t, func(t *testing.T, d *proc.Disk, o proc.Options) {
		s := proc.Run(t, o)
		c := s.Connect(t)
		ballast := putBallast(t, d, ballastBytes)
		count := fill(t, c, 0)
		mustHold(t, c, count)
		if status, err := s.Ready(); err != nil || status != 200 && status != 503 {
			t.Errorf("/ready while the disk is full: %d, %v", status, err)
		}
		again := fill(t, c, count) // at most a few small ones more, and it stays an answer
		t.Logf("%d messages of %d bytes on %d MiB, %d after the first refusal",
			again, pieceBytes, (diskBytes-ballastBytes)>>20, again-count)
		must(t, os.Remove(ballast))
		resume(t, c, again)
		more := fill(t, c, again+1)
		if more == again+1 {
			t.Error("only one message was taken although space was freed")
		}
		mustKill(t, s)
		s = s.Again(t) // while the disk is full
		c = s.Connect(t)
		mustHold(t, c, more)
		fill(t, c, more)
		c.Close() // a stop waits for clients that do not
		mustStop(t, s)
		if out, code := ayder(t, nil, "check", o.Dir); code != 0 {
			t.Errorf("check: exit status %d: %s", code, out)
		}
	})
}

// A server that is started on a full disk serves what is there, and takes writes when there is room.
func TestStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	eachDisk(t, func(t *testing.T, d *proc.Disk, o proc.Options) {
		s := proc.Run(t, o)
		c := s.Connect(t)
		for i := range 10 {
			mustProduce(t, c, "fill", 0, counted(i, pieceBytes))
		}
		mustKill(t, s)
		ballast := filepath.Join(d.Mount, "ballast")
		f, err := os.Create(ballast)
		must(t, err)
		for zeros := make([]byte, 64<<10); err == nil; {
			_, err = f.Write(zeros)
		}
		if err := f.Close(); err != nil {
			t.Logf("closing the ballast: %v", err) // ext4 may tell of the full disk once more
		}
		s = s.Again(t)
		c = s.Connect(t)
		mustHold(t, c, 10)
		count := fill(t, c, 10)
		must(t, os.Remove(ballast))
		resume(t, c, count)
		mustHold(t, c, count+1)
		mustKill(t, s)
		mustHold(t, s.Again(t).Connect(t), count+1)
	})
}
