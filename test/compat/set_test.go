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

// newest is the only release whose names, exports and libraries are promised.
var newest = proc.Releases[len(proc.Releases)-1]

// set is a data directory of a release, with the files that belong to it.
type set struct {
	Written time.Time `json:"written"`
	// Args are the server's flags, and Files what they name, by name. In both, {files} stands for the directory of
	// those files, {port} for the server's port, {raft} for a free one, and {receiver} for that of a receiver. The
	// tokens and keys protect nothing.
	Args         []string          `json:"args"`
	Files        map[string]string `json:"files"`
	VaultKey     string            `json:"vault_key"` // with which the continuous backup is encrypted
	EarlierIndex uint64            `json:"earlier_index"`
	Holds        map[string]string `json:"holds"` // for the reader: the formats that the directory has

	name string // its path below testdata
}

// setsWith returns the sets of all releases that have a file. There must be some.
func setsWith(t *testing.T, file string) (sets []*set) {
	t.Helper()
	for _, r := range proc.Releases {
		further, err := fs.Glob(os.DirFS("testdata"), r.Version+"/*/set.json")
		testkit.Must(t, err)
		for _, description := range append([]string{r.Version + "/set.json"}, further...) {
			s := &set{name: path.Dir(description)}
			s.decode(t, "set.json", s)
			if s.has(t, file) {
				sets = append(sets, s)
			}
		}
	}
	if len(sets) == 0 {
		t.Fatalf("no set has %s", file)
	}
	return sets
}

// eachSet runs a test for every set that has a file, side by side.
func eachSet(t *testing.T, file string, test func(*testing.T, *set)) {
	t.Parallel()
	for _, s := range setsWith(t, file) {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			test(t, s)
		})
	}
}

// path is the absolute path of one of the set's files.
func (s *set) path(t *testing.T, name string) string {
	file, err := filepath.Abs(filepath.Join("testdata", s.name, name))
	testkit.Must(t, err)
	return file
}

func (s *set) has(t *testing.T, name string) bool {
	_, err := os.Stat(s.path(t, name))
	return err == nil
}

// read returns a file's content, decompressed.
func (s *set) read(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(s.path(t, name))
	if err == nil && path.Ext(name) == ".zst" {
		content, err = zstd.DecodeTo(nil, content)
	}
	testkit.Must(t, err)
	return content
}

func (s *set) decode(t *testing.T, name string, to any) {
	t.Helper()
	testkit.Must(t, unmarshalStrictly(s.read(t, name), to))
}

// unmarshalStrictly refuses unknown members, so that no option in a file goes unchecked.
func unmarshalStrictly(text []byte, to any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(to)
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

// newStore unpacks the set's tier store, if it has one, and returns the flag that names it. A server writes to its
// store and deletes from it, so each needs its own.
func (s *set) newStore(t *testing.T) (flag []string) {
	t.Helper()
	if !s.has(t, "store.tar.zst") {
		return nil
	}
	return []string{"--tier-to=" + s.unpack(t, "store.tar.zst")}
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
