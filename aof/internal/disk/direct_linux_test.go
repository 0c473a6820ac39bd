package disk

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"ayder/test/testkit"
)

// trialDisk is a directory with one file, on which trials of direct writes have the result that the test sets.
type trialDisk struct {
	directWrites
	t      *testing.T
	dir    string
	result error
	trials int
}

func newTrialDisk(t *testing.T, result error) *trialDisk {
	d := &trialDisk{t: t, dir: t.TempDir(), result: result}
	d.write = func(File, []byte, int64) (int, error) {
		d.trials++
		return 0, d.result
	}
	testkit.Must(t, os.WriteFile(filepath.Join(d.dir, "old"), []byte("data"), 0o600))
	f, err := os.OpenFile(filepath.Join(d.dir, "old"), unix.O_DIRECT, 0)
	if err != nil {
		t.Skip("no O_DIRECT in the temporary directory: ", err)
	}
	testkit.Must(t, f.Close())
	return d
}

// mustOpen checks whether a file is opened for direct writes, and how many trials there have been by then.
func (d *trialDisk) mustOpen(name string, flags int, direct bool, trials int) {
	d.t.Helper()
	f, err := d.open(filepath.Join(d.dir, name), flags|os.O_RDWR|unix.O_DSYNC)
	testkit.Must(d.t, err)
	defer f.Close()
	got, err := unix.FcntlInt(uintptr(Descriptor(f)), unix.F_GETFL, 0)
	testkit.Must(d.t, err)
	if (got&unix.O_DIRECT != 0) != direct || got&unix.O_DSYNC == 0 || d.trials != trials {
		d.t.Errorf("%s has the flags %#o after %d trials, want direct %v after %d", name, got, d.trials, direct, trials)
	}
}

func TestAnExistingFileGetsDirectWritesOnlyIfOneHasWorked(t *testing.T) {
	for _, result := range []error{nil, unix.EINVAL} {
		d := newTrialDisk(t, result)
		testkit.Must(t, os.WriteFile(filepath.Join(d.dir, trialName), []byte("left by a crash"), 0o600))
		d.mustOpen("old", 0, result == nil, 1)
		d.mustOpen("old", 0, result == nil, 1)
		names, err := OS().List(d.dir)
		testkit.Must(t, err)
		if data, _ := os.ReadFile(filepath.Join(d.dir, "old")); len(names) != 1 || string(data) != "data" {
			t.Errorf("the trial has left %v, and %q in the file", names, data)
		}
	}
}

func TestOneRefusalEndsDirectWrites(t *testing.T) {
	d := newTrialDisk(t, nil)
	d.mustOpen("first", os.O_CREATE|os.O_TRUNC, true, 1)
	d.mustOpen("first", 0, true, 1)
	d.result = unix.EINVAL
	d.mustOpen("second", os.O_CREATE|os.O_TRUNC, false, 2)
	d.result = nil
	d.mustOpen("third", os.O_CREATE|os.O_TRUNC, false, 3)
	d.mustOpen("second", 0, false, 3)
}

func TestATrialOnAFullDiskIsRepeated(t *testing.T) {
	d := newTrialDisk(t, unix.ENOSPC)
	d.mustOpen("old", 0, false, 1)
	d.result = nil
	d.mustOpen("old", 0, true, 2)
}

func TestOnlyDirectWritesMayOverlap(t *testing.T) {
	refusing := directWrites{write: func(File, []byte, int64) (int, error) { return 0, unix.EINVAL }}
	f, err := refusing.open(filepath.Join(t.TempDir(), "segment"), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if MayOverlap(f) {
		t.Error("writes through the page cache may overlap")
	}
}

func TestOnlyDirectWritesGoWithoutSync(t *testing.T) {
	for _, result := range []error{nil, unix.EINVAL} {
		d := directWrites{write: func(_ File, p []byte, _ int64) (int, error) { return len(p), result }}
		path := filepath.Join(t.TempDir(), "spare")
		f, err := d.open(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC|unix.O_DSYNC)
		testkit.Must(t, err)
		for _, replaced := range []bool{false, true} {
			other := WithoutSync(f, path)
			if (other == nil) != (replaced || !MayOverlap(f)) {
				t.Errorf("direct %t, replaced %t: opened %t", MayOverlap(f), replaced, other != nil)
			}
			if other != nil {
				flags, err := unix.FcntlInt(uintptr(Descriptor(other)), unix.F_GETFL, 0)
				if err != nil || flags&unix.O_DSYNC != 0 {
					t.Errorf("flags %x, %v", flags, err)
				}
				testkit.Must(t, other.Close())
			}
			testkit.Must(t, os.Remove(path))
			testkit.Must(t, os.WriteFile(path, nil, 0o600))
		}
		testkit.Must(t, f.Close())
	}
}
