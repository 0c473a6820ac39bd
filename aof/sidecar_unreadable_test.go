package aof_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// mappingFS maps real copies of its files. Emptying a copy makes its mapping raise SIGBUS, as a bad block does.
type mappingFS struct {
	aof.FS
	t      *testing.T
	bad    bool // new mappings cannot be read
	copies []string
}

type mappingFile struct {
	aof.File
	disk.Mapper
	fs   *mappingFS
	path string
}

func (m *mappingFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := m.FS.Open(path, mode)
	if err != nil || mode != aof.ReadOnly || !strings.HasSuffix(path, ".idx") {
		return f, err
	}
	return &mappingFile{File: f, fs: m, path: path}, nil
}

func (f *mappingFile) Map() ([]byte, error) {
	m := f.fs
	b, err := aof.ReadFile(m.FS, f.path)
	testkit.Must(m.t, err)
	path := filepath.Join(m.t.TempDir(), "copy")
	testkit.Must(m.t, os.WriteFile(path, b, 0o600))
	file, err := aof.OS().Open(path, aof.ReadOnly)
	testkit.Must(m.t, err)
	defer file.Close()
	f.Mapper, m.copies = file.(disk.Mapper), append(m.copies, path)
	if m.bad {
		defer m.fail()
	}
	return f.Mapper.Map()
}

// fail makes all mappings unreadable, also those to come.
func (m *mappingFS) fail() {
	m.bad = true
	for _, path := range m.copies {
		testkit.Must(m.t, os.Truncate(path, 0))
	}
}

func mappingRig(t *testing.T) (*rig, *mappingFS) {
	proc.NotEmulated(t, "its SIGBUS has no address")
	m := &mappingFS{t: t}
	r := newRig(t, func(o *aof.Options) {
		m.FS = o.FS
		o.FS = m
		o.TailBytes = 1
	})
	r.fill(4, 5000)
	return r, m
}

func TestASidecarThatGoesBadWhileItIsMappedIsRebuilt(t *testing.T) {
	for name, use := range map[string]func(r *rig) error{
		"messages": func(r *rig) error { r.read(one, 5); return nil },
		"an entry": func(r *rig) error { _, _, err := r.log.Entry(3, nil); return err },
		"a refill": func(r *rig) error { _, err := r.log.Excerpt(3, 4); return err },
	} {
		r, m := mappingRig(t)
		sound, _ := r.fs.Get(r.sidecar(1))
		r.edit(r.sidecar(1), flip(len(sound)-1)) // Only a rebuild takes this back.
		m.fail()
		err := use(r)
		if now, _ := r.fs.Get(r.sidecar(1)); err != nil || string(now) != string(sound) {
			t.Errorf("%s: the sidecar was not rebuilt: %v", name, err)
		}
	}
}

func TestNoUseOfABadMappingEndsTheProcess(t *testing.T) {
	r, m := mappingRig(t)
	c, err := format.ReadSidecar(m, r.sidecar(1))
	testkit.Must(t, err)
	defer c.Close()
	m.fail()
	_, err = c.Runs()
	mustBe(t, err, format.ErrSidecar)
	mustEqual(t, c.Run(one) == nil && !c.NoneAhead(), true)

	r.fill(5, 5000)
	r.reopen()
	r.read(one, r.next[one])
}
