package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/tenant"
)

// A disk that runs full is not a failure. Writes are refused with 507 until there is room again, reads continue, and
// what was acknowledged is there, whatever happens in between. These tests need root, to have small disks of their own:
// in memory, where direct writes do not exist, and on loop devices.

const (
	diskBytes  = 64 << 20
	pieceBytes = 200_000
)

// diskKind makes and mounts a file system below dir.
type diskKind func(dir string, bytes int64) (*proc.Disk, error)

// mount makes a disk that is removed when the test ends. It skips the test if that, or one of the tools, is not to be
// had.
func mount(t *testing.T, kind diskKind, bytes int64, tools ...string) *proc.Disk {
	t.Helper()
	if err := proc.DiskTools(tools...); err != nil {
		t.Skip("no disk of its own here: ", err)
	}
	d, err := kind(t.TempDir(), bytes)
	if err != nil && (slices.Contains(tools, "mkfs.btrfs") || slices.Contains(tools, "mkfs.xfs")) {
		t.Skip("the kernel may lack the file system: ", err)
	}
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, d.Remove()) })
	return d
}

func memoryDisk(t *testing.T, bytes int64) *proc.Disk {
	t.Helper()
	return mount(t, proc.NewMemoryDisk, bytes)
}

// eachDisk runs a test on tmpfs and ext4, with every backend.
func eachDisk(t *testing.T, test func(t *testing.T, d *proc.Disk, o proc.Options)) {
	t.Helper()
	for name, kind := range map[string]diskKind{"tmpfs": proc.NewMemoryDisk, "ext4": proc.NewDisk} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachBackend(t, func(t *testing.T, o proc.Options) {
				d := mount(t, kind, diskBytes)
				o.Dir = filepath.Join(d.Mount, "data")
				test(t, d, o)
			})
		})
	}
}

// putBallast takes room that removing the file gives back.
func putBallast(t *testing.T, d *proc.Disk, bytes int) (path string) {
	t.Helper()
	path = filepath.Join(d.Mount, "ballast")
	testkit.Must(t, os.WriteFile(path, make([]byte, bytes), 0o600))
	return path
}

// takeTheRest is another program that fills the disk to its last block.
func takeTheRest(d *proc.Disk) (path string) {
	path = filepath.Join(d.Mount, "rest")
	f, err := os.Create(path)
	if err != nil {
		return path // there is no rest
	}
	defer f.Close()
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
	return path
}

// pieces is the topic "fill" of a server on a small disk.
type pieces struct {
	tenant.Tenant
	count int
}

func piecesOf(t *testing.T, s *proc.Server) *pieces {
	return &pieces{Tenant: tenant.Tenant{TB: t, Addr: s.Addr}}
}

// add produces the next piece, and reports whether there was room.
func (p *pieces) add() bool {
	p.TB.Helper()
	if !p.Write("/broker/topics/fill/produce?partition=0", testkit.Counted(p.count, pieceBytes)) {
		return false
	}
	p.count++
	if p.count*pieceBytes > 2*diskBytes {
		p.TB.Fatalf("%d messages in %d bytes", p.count, diskBytes)
	}
	return true
}

func (p *pieces) fill() {
	p.TB.Helper()
	for p.add() {
	}
}

// mustHold reads everything back, and finds nothing more.
func (p *pieces) mustHold() {
	p.TB.Helper()
	c := testkit.Connect(p.TB, p.Addr)
	defer c.Close()
	for i := range p.count {
		c.MustFind(p.TB, "fill", 0, uint64(i), testkit.Counted(i, pieceBytes))
	}
	if page, err := c.Consume("fill", 0, uint64(p.count), ""); err != nil || page.Count != 0 ||
		page.Next != uint64(p.count) {
		p.TB.Errorf("after the last message: %d more, up to %d, %v", page.Count, page.Next, err)
	}
}

func TestFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachDisk(t, func(t *testing.T, d *proc.Disk, o proc.Options) {
		ballast := putBallast(t, d, 16<<20)
		s := proc.Run(t, o)
		p := piecesOf(t, s)
		p.fill()
		p.mustHold()
		if status, err := s.Ready(); err != nil || (status != 200 && status != 503) {
			t.Errorf("/ready while the disk is full: %d, %v", status, err)
		}
		p.fill() // a few more may fit, and the refusal stays the same
		testkit.Must(t, os.Remove(ballast))
		testkit.Eventually(t, "a message is taken", p.add)
		resumed := p.count
		p.fill()
		if p.count == resumed {
			t.Error("only one message was taken although space was freed")
		}
		testkit.Must(t, s.Kill())
		s = s.Again(t) // while the disk is full
		p.mustHold()
		p.fill()
		testkit.Must(t, s.Stop())
		mustExit(t, 0, "ok", "check", o.Dir)
	})
}

// A server that is started on a full disk serves what is there, and takes writes when there is room.
func TestStartOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachDisk(t, func(t *testing.T, d *proc.Disk, o proc.Options) {
		s := proc.Run(t, o)
		p := piecesOf(t, s)
		for range 10 {
			testkit.Eventually(t, "a message is taken", p.add)
		}
		testkit.Must(t, s.Kill())
		rest := takeTheRest(d)
		s = s.Again(t)
		p.mustHold()
		p.fill()
		testkit.Must(t, os.Remove(rest))
		testkit.Eventually(t, "a message is taken", p.add)
		p.mustHold()
		testkit.Must(t, s.Kill())
		s.Again(t)
		p.mustHold()
	})
}

// Deleting leads out of a full disk on each file system. The brief form takes one of the ways, since test/integration
// takes them all.
func TestWayOutOfAFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, k := range []struct {
		name, backend, loops string
		kind                 diskKind
		tools                []string
	}{
		{"tmpfs", "auto", "4", proc.NewMemoryDisk, nil},
		{"ext4", "evio", "1", proc.NewDisk, nil},
		{"btrfs", "auto", "1", proc.NewBtrfsDisk, []string{"mkfs.btrfs"}},
		{"xfs", "auto", "1", proc.NewXFSDisk, []string{"mkfs.xfs"}},
	} {
		t.Run(k.name, func(t *testing.T) {
			t.Parallel()
			bytes := int64(96 << 20)
			if k.name == "xfs" {
				testkit.LongOnly(t)
				bytes = 300 << 20 // the least that it takes
			}
			d := mount(t, k.kind, bytes, k.tools...)
			s := proc.Run(t, proc.Options{
				Dir: filepath.Join(d.Mount, "data"), Backend: k.backend,
				Args: []string{"--loops", k.loops, "--shards", k.loops},
			})
			u := &tenant.Tenant{TB: t, Addr: s.Addr, AwaitReclaim: func() { time.Sleep(1250 * time.Millisecond) }}
			u.FillTopic("a")
			u.MustBeUnready(s.Addr)
			takeTheRest(d)
			u.Commit(func() string { return s.Addr }, 4<<20) // more than the log of one loop has room for
			testkit.Must(t, s.Kill())
			s = s.Again(t)
			u.DeleteTopic()
			if testkit.Long() {
				u.OtherWaysOut()
			}
			testkit.Must(t, s.Kill())
			c := s.Again(t).Connect(t)
			for i, want := range u.Kept {
				c.MustFind(t, "kept", 0, uint64(i), want)
			}
		})
	}
}
