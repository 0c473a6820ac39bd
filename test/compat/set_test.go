package compat

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/klauspost/compress/zstd"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) {
	testkit.RunAtOnce(8)
	os.Exit(proc.Main(m))
}

// set is the files of one release.
type set struct {
	Written      time.Time `json:"written"`
	Args         []string  `json:"args"`
	EarlierIndex uint64    `json:"earlier_index"`

	dir string
}

func setOf(t *testing.T, r *proc.Release) *set {
	s := &set{dir: filepath.Join("testdata", r.Version)}
	s.decode(t, "set.json", s)
	return s
}

// eachSet runs a test for every release, side by side.
func eachSet(t *testing.T, test func(*testing.T, *set)) {
	t.Parallel()
	for _, r := range proc.Releases {
		t.Run(r.Version, func(t *testing.T) {
			t.Parallel()
			test(t, setOf(t, r))
		})
	}
}

func (s *set) has(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name))
	return err == nil
}

// read returns a file's content, decompressed.
func (s *set) read(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(s.dir, name))
	if err == nil && path.Ext(name) == ".zst" {
		content, err = zstd.DecodeTo(nil, content)
	}
	testkit.Must(t, err)
	return content
}

func (s *set) decode(t *testing.T, name string, to any) {
	t.Helper()
	testkit.Must(t, json.Unmarshal(s.read(t, name), to))
}

func (s *set) questions(t *testing.T, name string) (all []question) {
	t.Helper()
	s.decode(t, name, &all)
	return all
}

// archive returns the files of a tar archive.
func (s *set) archive(t *testing.T, name string) fs.FS {
	t.Helper()
	files := fstest.MapFS{}
	for r := tar.NewReader(bytes.NewReader(s.read(t, name))); ; {
		h, err := r.Next()
		if err == io.EOF {
			return files
		}
		testkit.Must(t, err)
		if h.Typeflag == tar.TypeReg {
			content := make([]byte, h.Size)
			_, err = io.ReadFull(r, content)
			testkit.Must(t, err)
			files[path.Clean(h.Name)] = &fstest.MapFile{Data: content}
		}
	}
}

// unpack puts an archive into a new directory.
func (s *set) unpack(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	testkit.Must(t, os.CopyFS(dir, s.archive(t, name)))
	return dir
}

// ayder runs a command of this version's program.
func ayder(t *testing.T, args ...string) (output string, err error) {
	cmd := exec.CommandContext(t.Context(), proc.Binary(t), args...)
	cmd.Env = proc.Environment()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func mustAyder(t *testing.T, args ...string) string {
	t.Helper()
	out, err := ayder(t, args...)
	if err != nil {
		t.Fatalf("ayder %v: %v\n%s", args, err, out)
	}
	return out
}
