package aof_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
)

// fillDisk leaves no disk space for another spare and appends until Admit refuses.
func fillDisk(t *testing.T, r *rig) {
	t.Helper()
	r.fs.SetSpace(rigSegment / 2)
	for range 100 {
		if err := r.loops[0].w.Admit(); err != nil {
			r.log.Step()
			mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
			return
		}
		r.put(5000)
		r.log.Step()
	}
	t.Fatal("the disk never filled up")
}

func TestFullDiskRefusesAndRecovers(t *testing.T) {
	r := newRig(t)
	r.put(5000)
	fillDisk(t, r)
	last := r.log.LastIndex()
	if r.log.Err() != nil || r.log.Durable() != last {
		t.Fatal("a full disk must not stop the log:", r.log.Err())
	}
	r.read(one, r.next[one])
	r.log.Step()
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
	wakes := r.loops[0].wakes
	r.fs.SetSpace(4 * rigSegment)
	r.log.Step()
	mustEqual(t, r.loops[0].wakes, wakes+1)
	r.put(5000)
	mustEqual(t, r.log.LastIndex(), last+1)
	r.reopen()
	mustEqual(t, r.log.LastIndex(), last+1)
}

func TestBusyWhileTheSpareIsMade(t *testing.T) {
	r := newRig(t)
	for range 100 {
		if err := r.loops[0].w.Admit(); err != nil {
			mustBe(t, err, aof.ErrBusy)
			wakes := r.loops[0].wakes
			r.log.Step()
			mustEqual(t, r.loops[0].wakes, wakes+1)
			if err := r.loops[0].w.Admit(); err != nil {
				t.Fatal(err)
			}
			mustEqual(t, r.log.Stats().Refused.Load(), 1)
			return
		}
		r.put(7000)
	}
	t.Fatal("never busy")
}

// No descriptor left is no reason to stop the log.
func TestAllocatorTriesAgainWithoutDescriptors(t *testing.T) {
	r := newRig(t)
	r.put(7000)
	r.fs.FailOpens(syscall.EMFILE)
	for r.loops[0].w.Admit() == nil {
		r.put(7000)
		r.log.Step()
	}
	mustBe(t, r.loops[0].w.Admit(), aof.ErrBusy)
	if r.log.Err() != nil {
		t.Fatal(r.log.Err())
	}
	r.fs.FailOpens(nil)
	r.log.Step()
	r.put(7000)
	r.reopen()
}

// A failed attempt leaves nothing that fills the disk.
func TestHalfMadeSpareIsRemoved(t *testing.T) {
	r := newRig(t)
	before := len(r.fs.Paths())
	fillDisk(t, r)
	for _, p := range r.fs.Paths() {
		if len(p) > 4 && p[len(p)-4:] == ".tmp" {
			t.Errorf("%s is left", p)
		}
	}
	if before == 0 {
		t.Error("no files")
	}
}

// poorFS has no descriptor left when a spare that is complete is to be opened, or a new name that ends so to be made
// durable.
type poorFS struct {
	aof.FS
	noOpen  bool
	noSync  string
	renamed string
}

func (f *poorFS) Open(path string, mode aof.Mode) (aof.File, error) {
	if f.noOpen && mode == aof.WriteThrough {
		return nil, syscall.EMFILE
	}
	return f.FS.Open(path, mode)
}

func (f *poorFS) Rename(from, to string) error {
	f.renamed = to
	return f.FS.Rename(from, to)
}

func (f *poorFS) SyncDir(dir string) error {
	if f.noSync != "" && strings.HasSuffix(f.renamed, f.noSync) {
		return syscall.EMFILE
	}
	return f.FS.SyncDir(dir)
}

// The allocator tries again for as long as descriptors are short: what it made in vain must not stay.
func TestSpareThatCannotBeUsedIsRemoved(t *testing.T) {
	for what, poor := range map[string]poorFS{"not opened": {noOpen: true}, "not named durably": {noSync: ".ready"}} {
		t.Run(what, func(t *testing.T) {
			fs := &poorFS{}
			r := newRig(t, func(o *aof.Options) { fs.FS, o.FS = o.FS, fs })
			fs.noOpen, fs.noSync = poor.noOpen, poor.noSync
			for r.loops[0].w.Admit() == nil {
				r.put(7000)
				r.log.Step()
			}
			for range 5 {
				r.log.Step()
			}
			mustEqual(t, countFiles(r.fs, ".ready"), r.log.SparesReady())
			fs.noOpen, fs.noSync = false, ""
			r.log.Step()
			r.put(7000)
			r.reopen()
		})
	}
}

func TestOpenOnAFullDiskServesReads(t *testing.T) {
	r := newRig(t)
	r.fill(3, 5000)
	end := r.next[one]
	if err := r.log.Close(); err != nil {
		t.Fatal(err)
	}
	for _, p := range r.fs.Paths() {
		if len(p) > 6 && p[len(p)-6:] == ".ready" {
			r.fs.Delete(p)
		}
	}
	r.fs.SetSpace(0)
	r.mustOpen()
	r.read(one, end)
	for r.loops[0].w.Admit() == nil {
		r.put(5000)
	}
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
}

func TestEmptyLogOnAFullDisk(t *testing.T) {
	m := aoftest.NewMemFS(1)
	m.SetSpace(100)
	l, err := aof.Open(aof.Options{Dir: rigDir, FS: m, SegmentBytes: rigSegment, FrameBytesMax: rigFrame}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	woken := make(chan bool, 10)
	w := l.NewWriter(&aoftest.Submitter{}, func() { woken <- true })
	mustBe(t, w.Admit(), aof.ErrNoSpace)
	m.SetSpace(-1) // the allocator finds out by itself
	select {
	case <-woken:
	case <-time.After(time.Minute):
		t.Fatal("not woken")
	}
	if err := w.Admit(); err != nil && !errors.Is(err, aof.ErrBusy) {
		t.Fatal(err)
	}
}

// A sidecar that finds no disk space lives in memory until the next start makes it again.
func TestSidecarOnAFullDisk(t *testing.T) {
	r := cooled(t)
	r.put(5000)
	r.log.Step() // a spare for later
	r.fs.SetSpace(0)
	for r.loops[0].w.Admit() == nil {
		r.put(5000)
		r.log.Step()
	}
	r.log.Step() // the image goes after the sidecar was made
	for _, p := range r.fs.Paths() {
		if strings.HasSuffix(p, ".idx") || strings.HasSuffix(p, ".tmp") {
			t.Errorf("%s was written without disk space", p)
		}
	}
	if cold := r.read(one, r.next[one]); cold == 0 {
		t.Error("nothing was cold: the test shows nothing")
	}
	r.fs.SetSpace(-1)
	r.reopen()
	r.path("01.idx", 0)
	r.read(one, r.next[one])
}
